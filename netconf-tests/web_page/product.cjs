// The name of the product, and its operations that take time. vault.py serves them.

const assert = require("node:assert/strict");

const NAME = "Acme <em>Vault</em>";

const release = (operator, member) => operator.restconf("POST", `/operations/page-vault:release?member=${member}`);
const cancellations = (operator, member) => operator.restconf("GET", `/data/page-vault:audits/cancelled?member=${member}`);

/** Starts an audit on a member, and waits for its text. */
async function audit(operator, member, input) {
  await operator.field("Member").selectOption(member);
  await operator.open("operations");
  await operator.press("Run audit");
  for (const [name, text] of Object.entries(input)) await operator.field(name).fill(text);
  await operator.press("Run");
  await operator.page.getByRole("log").getByText(input.text).waitFor();
}

/** Checks that the application on a member learns of a cancellation when the user does `stop`. */
async function checkCancels(operator, member, stop) {
  const before = await cancellations(operator, member);
  await audit(operator, member, { text: "checking" });
  await stop();

  const deadline = Date.now() + 30_000;
  while ((await cancellations(operator, member)) === before) assert(Date.now() < deadline, "the operation still runs");
}

const naming = (operator) => ({
  async "the product has its own name, version and logo"(page) {
    await page.locator("header", { hasText: `${NAME}2.1` }).waitFor();
    assert.equal(await page.title(), `Cluster · ${NAME}`);
    await page.waitForFunction(() => document.querySelector("header img").width === 4 * 28);
    await operator.checkAccessibility();

    await operator.press("Sign out");
    await operator.sees(`Sign in to ${NAME}`);
    await page.reload();
    await operator.sees("Version 2.1");
    assert.equal(await page.title(), NAME);
    assert.equal(await page.locator("em").count(), 0);
    assert.doesNotMatch(await page.locator("body").innerText(), /quorate/i);
    await operator.checkAccessibility();
    await operator.signIn();
    await operator.sees("Topology");
  },

  async "the operations of the device come first"(page) {
    await operator.open("operations");
    await operator.sees("page-vault");
    const titles = await page.locator(".card h2").allInnerTexts();
    assert(titles.indexOf("page-vault") < titles.indexOf("Cluster and management"), titles.join());
  },
});

const running = (operator) => ({
  async "the text of an operation shows before its end, and only once"(page) {
    for (const member of ["node-0", "node-1"]) {
      await audit(operator, member, { text: "<em>ü</em> checked", repeat: "2" });
      await operator.sees("audit is running");
      await operator.checkAccessibility();
      await release(operator, member);
      await operator.sees("audit has succeeded");

      const texts = await page.locator("dialog pre").allTextContents();
      assert.deepEqual(texts, ["<em>ü</em> checked\n".repeat(2), "findings\n  first\n  second"]);
      assert.equal(await page.getByRole("button", { name: "Stop" }).count(), 0);
      await operator.press("Close");
    }
  },

  async "an error after the text is shown with it"(page) {
    await audit(operator, "node-0", { text: "checking", failure: "the door is open" });
    await release(operator, "node-0");
    await page.getByRole("alert").getByText("the door is open").waitFor();
    assert.equal(await page.getByRole("log").textContent(), "checking\n");
  },

  async "only the end of a long text stays"(page) {
    await audit(operator, "node-0", { text: "0123456789".repeat(10), repeat: "1200" });
    await operator.sees("earlier text is left out");
    assert((await page.getByRole("log").textContent()).length < 101_000);
    await release(operator, "node-0");
    await operator.sees("audit has succeeded");
    assert.equal(await page.locator("dialog pre:visible").count(), 1);
  },

  async "the button, closing the dialog and leaving the view stop an operation"(page) {
    for (const member of ["node-0", "node-1"]) {
      await checkCancels(operator, member, () => operator.press("Stop"));
      await operator.sees("audit was stopped");
      await operator.press("Close");
    }
    await checkCancels(operator, "node-0", () => page.keyboard.press("Escape"));
    await checkCancels(operator, "node-1", () => operator.open("history"));
  },

  async "a restricted user watches and stops an operation, but is not offered a protected one"(page) {
    await operator.asGuest(async () => {
      await checkCancels(operator, "node-1", () => operator.press("Stop"));
      await operator.press("Close");
      assert.equal(await page.getByRole("button", { name: "Run wipe", exact: true }).count(), 0);
    });
  },
});

module.exports = (operator) => ({ ...naming(operator), ...running(operator) });
