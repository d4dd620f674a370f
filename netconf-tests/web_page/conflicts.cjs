// Edits that depend on each other, or meet the commits of others. The model is page-edits.yang.

const assert = require("node:assert/strict");

const FILTER = "/page-edits:filter";
const FORM = `configuration${FILTER}`;

const store = (operator, data) => operator.restconf("PUT", `/data${FILTER}`, { "page-edits:filter": data });
const merge = (operator, data) => operator.restconf("PATCH", `/data${FILTER}`, { "page-edits:filter": data });
const stored = (operator) => operator.restconf("GET", `/data${FILTER}?content=config`);

async function begin(operator, data, below = "") {
  await store(operator, data);
  await operator.open(FORM + below);
  await operator.idle();
}

async function add(operator, name, key) {
  await operator.press("Add entry");
  await operator.enter(name, key);
  await operator.idle();
}

/** Checks that the commit is refused until the user has decided to overwrite. */
async function overwrite(operator, theirs) {
  await operator.open("changes");
  await operator.sees(theirs);
  const before = await stored(operator);
  await operator.press("Commit now");
  await operator.sees("Overwrite their changes or discard yours");
  assert.deepEqual(await stored(operator), before);
  await operator.checkAccessibility();
  await operator.press("Overwrite their changes");
  await operator.commit();
}

const meetingOthers = (operator) => ({
  async "an entry that another user has deleted does not return"() {
    await begin(operator, { rule: [{ id: "a", action: 2, tcp: 1 }] }, "/rule=a");
    await operator.enter("action", "1");
    await operator.open("changes");
    await operator.sees("action 1");
    await store(operator, {});
    await operator.press("Commit now");
    await operator.press("Compare with the current values");
    await operator.sees("This entry is gone");
    await operator.press("Commit now");
    await operator.sees("Discard the edits that cannot be made");
    assert.deepEqual(await stored(operator), {});
  },

  async "the deletion of an entry that has changed is a conflict"() {
    for (const [below, button] of [
      ["/rule=a", "Delete"],
      ["/rule", "Delete a"],
    ]) {
      await begin(operator, { rule: [{ id: "a", action: 2 }] }, below);
      await merge(operator, { rule: [{ id: "a", action: 7 }] });
      await operator.press(button);
      await overwrite(operator, "action 7");
      assert.deepEqual(await stored(operator), {});
    }
  },

  async "a second edit of a leaf does not hide a conflict"(page) {
    await begin(operator, { tcp: 1 });
    await operator.enter("tcp", "2");
    await operator.idle();
    await merge(operator, { tcp: 7 });
    await page.reload();
    await operator.enter("tcp", "3");
    await overwrite(operator, "tcp 7");
    assert.deepEqual(await stored(operator), { tcp: 3 });
  },
});

const agreeingWithOthers = (operator) => ({
  async "a value that the user has seen is no conflict, nor is an edit that was taken back"(page) {
    await begin(operator, { mode: 1, limit: 1, tcp: 1 });
    for (const [name, text] of [
      ["burst", "2"],
      ["limit", "2"],
      ["limit", "1"],
    ])
      await operator.enter(name, text);
    await operator.idle();
    await merge(operator, { tcp: 7, limit: 7 });
    await page.reload();
    await operator.enter("tcp", "3");
    await operator.commit();
    assert.deepEqual(await stored(operator), { mode: 1, limit: 7, burst: 2, tcp: 3 });
  },

  async "the same change of another user is no conflict"() {
    await begin(operator, { tcp: 1 });
    await operator.enter("tcp", "2");
    await operator.enter("mode", "3");
    await operator.idle();
    await merge(operator, { tcp: 2 });
    await operator.commit();
    assert.deepEqual(await stored(operator), { mode: 3, tcp: 2 });
  },

  async "an entry that both have created can be committed"() {
    await begin(operator, {}, "/rule");
    await add(operator, "id", "a");
    await operator.enter("action", "2");
    await operator.idle();
    await merge(operator, { rule: [{ id: "a", action: 7, tcp: 1 }] });
    await overwrite(operator, "action 7");
    assert.deepEqual(await stored(operator), { rule: [{ id: "a", action: 2, tcp: 1 }] });
  },
});

const ownEdits = (operator) => ({
  async "a move stays when its neighbour is deleted"(page) {
    await begin(operator, { resolver: ["a", "b", "c", "d"] }, "/resolver");
    await operator.press("Move… d");
    await operator.enter("resolver", "a");
    await operator.press("Delete a");
    await operator.sees("Deleted");
    await operator.press("Move… b");
    assert.deepEqual(await page.locator("datalist option").evaluateAll((all) => all.map(({ value }) => value)), ["d", "c"]);
    await operator.enter("resolver", "a");
    await operator.sees("There is no such other entry");
    await operator.commit();
    assert.deepEqual(await stored(operator), { resolver: ["d", "b", "c"] });
  },

  async "an entry is deleted and added again"() {
    await begin(operator, { rule: [{ id: "a", tcp: 1 }, { id: "b" }] }, "/rule");
    await operator.press("Delete a");
    await add(operator, "id", "a");
    await operator.enter("action", "2");
    await operator.commit();
    assert.deepEqual(await stored(operator), { rule: [{ id: "b" }, { id: "a", action: 2 }] });
  },

  async "an entry below an absent container creates it"(page) {
    await begin(operator, {}, "/log/target");
    await add(operator, "target", "disk");
    await operator.open(`${FORM}/log`);
    await operator.enter("level", "1");
    assert.equal(await page.getByRole("button", { name: "Create" }).count(), 0);
    await operator.commit();
    assert.deepEqual(await stored(operator), { log: { level: 1, target: ["disk"] } });
  },

  async "the form and the difference show what a case and a condition delete"(page) {
    await begin(operator, { mode: 1, limit: 4, burst: 5, tcp: 6 });
    await operator.enter("udp", "7");
    await operator.enter("mode", "3");
    await operator.field("burst").waitFor({ state: "hidden" });
    await operator.idle();
    assert.equal(await operator.field("tcp").inputValue(), "");

    await operator.open("changes");
    await operator.idle();
    assert.deepEqual((await page.locator("del").allTextContents()).sort(), ["burst 5", "limit 4", "mode 1", "tcp 6"]);
    await operator.press(`Discard ${FILTER}/tcp`);
    await page.getByRole("dialog").getByText("udp 7").waitFor();
    await operator.press("Discard");
    await operator.sees("Pending (3)");
    await operator.commit();
    assert.deepEqual(await stored(operator), { mode: 3, tcp: 6 });
  },

  async "an edit through the search appears in its table"(page) {
    await begin(operator, { rule: [{ id: "it's (a)", action: 2 }] });
    await operator.field("Search values and names").fill("it's");
    await page.locator(".match").first().click();
    await operator.enter("action", "77");
    await operator.open(`${FORM}/rule`);
    await page.getByRole("row", { name: "it's (a) 77" }).waitFor();
  },
});

module.exports = (operator) => ({ ...meetingOthers(operator), ...agreeingWithOthers(operator), ...ownEdits(operator) });
