// The scenarios of web_page.rs. Each begins on a reloaded page, with the same configuration and no pending changes.
// The regular expression in PAGE_SCENARIOS selects some of them.

const assert = require("node:assert/strict");
const { Operator } = require("./operator.cjs");

const DEVICE = "/page-test:device";
const FORM = `configuration${DEVICE}`;
const operator = new Operator();
const stored = (path) => operator.restconf("GET", `/data${DEVICE}/${path}`);
const store = (data, query = "") => operator.restconf("PATCH", `/data${DEVICE}${query}`, { "page-test:device": data });

async function editLabel(text) {
  await operator.open(FORM);
  await operator.enter("label", text);
  await operator.open("changes");
  await operator.sees(`label ${text}`);
}

const scenarios = {
  async "a user of the file is not offered to change the password"(page) {
    await operator.idle();
    assert.equal(await page.getByRole("button", { name: "Password" }).count(), 0);
  },

  async "a wrong password is refused after signing out"(page) {
    await operator.press("Sign out");
    await operator.sees("Sign in to");
    await page.reload();
    await operator.signIn("wrong");
    await operator.sees("the password is wrong");
    await operator.checkAccessibility();
    await operator.signIn();
    await operator.sees("Topology");
  },

  async "a change of leader appears"(page) {
    await operator.sees("3 of 3");
    const leader = await operator.restconf("GET", "/data/quorate-cluster:cluster-state/leader");
    const to = leader === "node-1" ? "node-2" : "node-1";
    await operator.press(`Make leader: ${to}`);
    await operator.press("Make leader");
    await page.getByRole("img", { name: `${to} leads the cluster` }).waitFor();
    await page.getByRole("row", { name: "node-0 Follower 0 entries" }).waitFor();
    await operator.checkAccessibility();
  },

  async "a pair shows its active card, and whether a failover is possible"(page) {
    let pair = { role: "standby", active: "node-1", "failover-possible": true };
    const name = "quorate-cluster:cluster-state";
    const state = await operator.restconf("GET", `/data/${name}`);
    const isState = (url) => url.pathname.endsWith("cluster-state");
    await page.route(isState, (route) => route.fulfill({ json: { [name]: { ...state, leader: pair.active, pair } } }));
    try {
      await page.getByRole("row", { name: "node-1 Active" }).waitFor();
      await operator.sees("Either card can go on alone");
      pair = { ...pair, "failover-possible": false, obstacle: "node-0 has no fence" };
      await operator.sees("Because node-0 has no fence");
    } finally {
      await page.unroute(isState);
    }
  },

  async "a wrong value is explained"() {
    await operator.open(FORM);
    await operator.enter("mtu", "10");
    await operator.sees("Allowed: 68..9000");
    await operator.enter("site", "A1");
    await operator.sees("A site has only small letters.");
    await operator.checkAccessibility();
    await operator.open("changes");
    await operator.sees("No pending changes");
  },

  async "an unconfirmed commit is undone, and can be repeated and kept"(page) {
    await editLabel("risky");
    await page.getByLabel("Countdown").selectOption("10");
    await operator.press("Commit for 10 seconds");
    await operator.sees("It will be undone in");
    assert.equal(await stored("label"), "risky");
    await page.reload();
    await operator.sees("No pending changes");
    await operator.checkAccessibility();
    await operator.sees("The commit was undone. Your changes are pending again.");
    assert.equal(await stored("label"), "first");
    await operator.press("Commit for 60 seconds");
    await operator.press("Undo changes");
    await operator.press("Commit for 60 seconds");
    await operator.press("Keep changes");
    await operator.sees("The changes were kept.");
    assert.equal(await stored("label"), "risky");
  },

  async "the change of another user is not overwritten unseen"() {
    await editLabel("mine");
    await store({ label: "theirs" });
    await operator.press("Commit now");
    await operator.press("Compare with the current values");
    await operator.sees("label theirs");
    await operator.commit();
    assert.equal(await stored("label"), "mine");
  },

  async "the history shows a difference and rolls back"(page) {
    await operator.open("history");
    await store({ label: "good" }, "?comment=known-good");
    await store({ label: "bad" });
    await page.getByText("known-good").click();
    await operator.sees("label good");
    await operator.checkAccessibility();
    await operator.press("Roll back to this revision");
    await operator.sees("label bad");
    await store({ label: "worse" });
    await operator.press("Commit for 60 seconds");
    await operator.press("Compare with the current values");
    await operator.sees("label worse");
    assert.equal(await stored("label"), "worse");

    await operator.press("Commit for 60 seconds");
    await operator.press("Undo changes");
    await operator.sees("Rollback to revision");
    assert.equal(await stored("label"), "worse");
    await operator.press("Commit for 60 seconds");
    await operator.press("Keep changes");
    await operator.sees("The changes were kept.");
    assert.equal(await stored("label"), "good");
  },

  async "markup in keys and descriptions stays text"(page) {
    const name = "<em>1/2, 100% ü</em>";
    const seesAsText = async (text) => {
      await operator.sees(text);
      assert.equal(await page.locator("em").count(), 0);
    };
    await operator.open(`${FORM}/port`);
    await operator.press("Add entry");
    await page.locator("dialog input:focus").waitFor();
    await operator.enter("name", name);
    await operator.field("enabled").selectOption("true");
    await seesAsText(name);
    await operator.open(FORM);
    await seesAsText("<em>description</em>");
    await operator.field("uplink").focus();
    assert.equal(await page.locator("datalist option").getAttribute("value"), name);
    await operator.open("changes");
    await seesAsText(name);
    await operator.commit();
    assert.deepEqual(await stored("port?content=config"), [{ name, config: { name, enabled: true } }]);
    await operator.open(`${FORM}/port`);
    await seesAsText(name);
    await operator.checkAccessibility();
  },

  async "nodes are found, created, moved and deleted"(page) {
    await store({ resolver: ["a", "b", "c"] });
    await operator.open(`${FORM}/resolver`);
    await operator.press("Delete b");
    await operator.press("Move up c");
    await operator.field("Search values and names").fill("verb");
    await page.getByRole("link", { name: "verbose" }).click();
    await operator.press("Create");
    await operator.field("verbose").selectOption("present");
    await operator.commit();
    assert.deepEqual(await stored("resolver"), ["c", "a"]);
    assert.deepEqual(await stored("tracing"), { verbose: [null] });
  },

  async "a long list loads one page only"(page) {
    await store({ route: Array.from({ length: 5000 }, (_, id) => ({ id })) });
    await operator.open(FORM);
    await page.locator(".tile", { hasText: "route" }).click();
    await operator.sees("1–100 of 5,000");
    await operator.press("Next");
    await operator.sees("101–200 of 5,000");
    assert.equal(await page.locator("tbody tr").count(), 100);
    await operator.press("Find by key");
    await operator.enter("id", "4321");
    await operator.sees("route 4321");
    const replies = await page.evaluate(() => performance.getEntriesByType("resource").map((entry) => entry.toJSON()));
    const bytes = replies.filter(({ name }) => name.includes(`/data${DEVICE}`)).reduce((sum, reply) => sum + reply.decodedBodySize, 0);
    assert(bytes > 0 && bytes < 5000, `${bytes} bytes were read`);
  },

  ...require("./tasks.cjs")(operator),
  ...require("./conflicts.cjs")(operator),
  ...require("./states.cjs")(operator),
  ...require("./secrets.cjs")(operator),
  ...require("./product.cjs")(operator),

  // This one is the last, because it kills a member.
  async "a draft stays with its member when another one answers"(page) {
    const labels = async () => [await stored("label?member=node-0"), await stored("label?member=node-1")];
    await operator.restconf("POST", "/operations/quorate-cluster:set-layout", { "quorate-cluster:input": { local: [DEVICE] } });
    await store({ route: [{ id: 4711 }] }, "?comment=before-the-failure");
    await page.reload();
    await editLabel("on trial");
    await operator.press("Commit for 60 seconds");
    await operator.sees("It will be undone in");
    await editLabel("down");

    const direct = await operator.pageAt(process.env.PAGE_URL);
    operator.failOver();
    assert.equal(await direct.getByRole("link", { name: "Open node-1" }).getAttribute("href"), `${process.env.OTHER_URL}/`);
    await direct.close();
    await operator.sees("the data of node-0. Cluster and Events come from node-1");

    // This member has another address, so its page knows nothing of the first tab.
    const other = await operator.pageAt(process.env.OTHER_URL);
    await other.getByRole("button", { name: "Keep changes" }).click();
    await operator.sees("The changes were kept.");
    await other.close();
    assert.deepEqual(await labels(), ["on trial", "first"]);

    await page.reload();
    await operator.sees("Pending (1) for node-0");
    await operator.open(`${FORM}/route`);
    await operator.sees("4711");
    await operator.commit();
    assert.deepEqual(await labels(), ["down", "first"]);

    await operator.open("history");
    await page.getByText("before-the-failure").click();
    await operator.sees("only node-0");
    await operator.field("Member").selectOption("node-1");
    await page.getByText("before-the-failure").click();
    await operator.press("Roll back to this revision");
    await operator.sees("differs only in the node-local data of node-0");
    await operator.field("Member").selectOption("node-0");
    await page.getByText("before-the-failure").click();
    await operator.press("Roll back to this revision");
    await operator.sees("label down");
    await operator.commit();
    assert.deepEqual(await labels(), ["first", "first"]);
  },
};

async function check(name, scenario) {
  const { page } = operator;
  await operator.restconf("PUT", `/data${DEVICE}`, { "page-test:device": { label: "first" } });
  await page.evaluate(() => sessionStorage.clear());
  await page.goto("/");
  await operator.sees("Topology");
  try {
    await scenario(page);
    assert.deepEqual(operator.faults.splice(0), []);
    console.log(`ok: ${name}`);
  } catch (error) {
    console.error(`FAILED: ${name}\n${error.stack}\n${await page.locator("body").innerText()}`);
    process.exitCode = 1;
  }
}

async function main() {
  await operator.start();
  await operator.open("cluster");
  await operator.signIn();
  await operator.sees("Topology");
  const chosen = Object.entries(scenarios).filter(([name]) => name.match(process.env.PAGE_SCENARIOS ?? ""));
  for (const [name, scenario] of chosen) await check(name, scenario);
}

main().finally(() => operator.browser?.close());
