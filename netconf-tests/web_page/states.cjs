// Work that must survive, and views that must not mislead. device.py refuses one MTU, and fails for another.

const assert = require("node:assert/strict");

const DEVICE = "/page-test:device";
const FORM = `configuration${DEVICE}`;

const label = (operator) => operator.restconf("GET", `/data${DEVICE}/label`);
const store = (operator, data, query = "") => operator.restconf("PATCH", `/data${DEVICE}${query}`, { "page-test:device": data });
const routes = (length) => ({ "page-test:device": { route: Array.from({ length }, (_, id) => ({ id })) } });

async function commitLabel(operator, text, button = "Commit now") {
  await operator.open(FORM);
  await operator.enter("label", text);
  await operator.open("changes");
  await operator.press(button);
}

const committing = (operator) => ({
  async "a veto keeps the edits, and a failed hook is reported"() {
    for (const [mtu, outcome] of [
      ["666", "this size is forbidden"],
      ["777", "Committed, but not applied by device"],
    ]) {
      await operator.open(FORM);
      await operator.enter("mtu", mtu);
      await operator.open("changes");
      await operator.sees("Pending (1)");
      await operator.press("Commit now");
      await operator.sees(outcome);
    }
    assert.equal(await operator.restconf("GET", `/data${DEVICE}/mtu`), 777);
  },

  async "a tab on another member has the countdown, and the notice of its rollback stays"(page) {
    await commitLabel(operator, "risky", "Commit for 60 seconds");
    await operator.sees("It will be undone in");
    await commitLabel(operator, "next");
    await operator.sees("Keep or undo the pending commit first");

    const other = await operator.pageAt(process.env.OTHER_URL);
    await other.getByRole("button", { name: "Undo changes" }).click();
    await operator.sees("The commit was undone. Your changes are pending again.");
    await other.close();
    await page.reload();
    await operator.sees("The commit was undone.");
    await operator.press("Dismiss");
    await operator.commit();
    assert.equal(await label(operator), "next");
  },

  async "a password that is edited again during a countdown is no conflict"() {
    const user = "/ietf-system:system/authentication/user=paul";
    await operator.restconf("PUT", `/data${user}`, { "ietf-system:user": [{ name: "paul" }] });
    await operator.open(`configuration${user}`);
    await operator.enter("password", "the first secret");
    await operator.open("changes");
    await operator.press("Commit for 60 seconds");
    await operator.sees("It will be undone in");
    await operator.open(`configuration${user}`);
    await operator.enter("password", "the second secret");
    await operator.idle();
    await operator.press("Undo changes");
    await operator.sees("Your changes are pending again");
    await operator.commit();
    await operator.restconf("DELETE", `/data${user}`);
  },
});

const offering = (operator) => ({
  async "a previewed import and the chosen member survive a reload"(page) {
    await operator.field("Member").selectOption("node-1");
    await operator.open("changes");
    await operator.press("Import");
    const buffer = Buffer.from(JSON.stringify({ "page-test:device": { label: "grüß" } }));
    await page.getByLabel("File with").setInputFiles({ name: "label.json", mimeType: "text/plain", buffer });
    await page.getByLabel("Effect").selectOption("merge");
    await operator.press("Preview");
    await operator.sees("label grüß");
    await page.reload();
    await operator.commit();
    assert.equal(await label(operator), "grüß");
    await page.reload();
    await operator.sees("This tab shows and edits the data of node-1");
  },

  async "the newest commit can be undone from the history"(page) {
    await store(operator, { label: "bad" }, "?comment=the-bad-one");
    await operator.open("history");
    await page.getByText("the-bad-one").first().click();
    await operator.press("Undo this commit");
    await operator.sees("Rollback to revision");
    await operator.commit();
    assert.equal(await label(operator), "first");
  },

  async "a user who may only read gets no control that changes data"(page) {
    await store(operator, { resolver: ["a", "b"], tracing: {} }, "?comment=for-the-guest");
    await operator.asGuest(async () => {
      for (const view of [FORM, `${FORM}/resolver`, `${FORM}/tracing`, "changes", "history"]) {
        await operator.open(view);
        if (view === "history") await page.getByText("for-the-guest").first().click();
        await operator.idle();
        const buttons = page.getByRole("button", { name: /^(Add|Delete|Move|Create|Import|Roll back|Undo|Password)/ });
        assert.equal(await buttons.or(page.locator(".field input, .field select")).count(), 0, view);
      }
      await operator.open("configuration/ietf-netconf-acm:nacm/rule-list");
      await operator.sees("You may not read these entries.");
      await operator.checkAccessibility();
    });
  },
});

const watching = (operator) => ({
  async "the pager follows the length of a table, which keeps its page and its focus"(page) {
    await operator.restconf("PUT", `/data${DEVICE}`, routes(5));
    await operator.open(`state${DEVICE}/route`);
    await page.getByRole("link", { name: "3", exact: true }).focus();
    await operator.restconf("PUT", `/data${DEVICE}`, routes(250));
    await operator.sees("1–100 of 250");
    assert.equal(await page.locator(":focus").textContent(), "3");

    await operator.press("Next");
    await operator.sees("101–200 of 250");
    await operator.press("Next");
    await page.getByRole("link", { name: "222", exact: true }).click();
    await operator.sees("route 222");
    await page.goBack();
    await operator.sees("201–250 of 250");
    await operator.restconf("PUT", `/data${DEVICE}`, routes(150));
    await operator.sees("101–150 of 150");
  },

  async "events are read by the clock of the device, and those of an outage follow"() {
    await store(operator, { route: [{ id: 808 }] });
    const page = await operator.pageAt(process.env.OTHER_URL);
    const sees = (text) => page.getByText(text).first().waitFor();
    await page.clock.setSystemTime(Date.now() + 86_400_000);
    await page.route(/streams/, (route) => route.abort());
    await page.getByRole("link", { name: "Events" }).click();
    await sees("The events cannot be read now");
    assert.equal(await page.getByText("No events").count(), 0);

    await store(operator, { route: [{ id: 909 }] });
    await page.unroute(/streams/);
    for (const id of [808, 909]) await sees(`admin added …/route[id='${id}']`);
    await page.close();
  },

  async "the other logins end although the session has just closed"(page) {
    await page.route(/kill-session/, (route) =>
      route.continue({ postData: JSON.stringify({ "ietf-netconf:input": { "session-id": 99999999 } }) }),
    );
    await page.route(/end-logins/, (route) => route.fulfill({ status: 204 }));
    await page
      .getByRole("button", { name: /^End session / })
      .first()
      .click();
    await page.getByLabel("Also end all other logins").check();
    const ending = page.waitForRequest(/end-logins/);
    await operator.press("End session");
    await ending;
    await page.getByRole("dialog").waitFor({ state: "detached" });
    await page.unrouteAll();
  },

  async "a double click runs an operation once, and its result is in sight"(page) {
    await page.setViewportSize({ width: 1280, height: 400 });
    await operator.open("operations");
    await operator.press("Run ping");
    await operator.field("host").fill("core");
    let calls = 0;
    await page.route(/operations.page-test:ping/, (route) => route.continue().then(() => (calls += 1)));
    await page.getByRole("button", { name: "Run", exact: true }).dblclick({ delay: 50 });
    await operator.sees("ping has succeeded");
    const { y, height } = await page.getByText("summary 3 to core").boundingBox();
    await page.setViewportSize({ width: 1280, height: 800 });
    await page.unrouteAll();
    assert(y >= 0 && y + height <= 400, `the result is at ${y}`);
    assert.equal(calls, 1);
  },
});

module.exports = (operator) => ({ ...committing(operator), ...offering(operator), ...watching(operator) });
