// Drives the page as an operator does, and reaches the agent as a second client.

const assert = require("node:assert/strict");
const { execSync } = require("node:child_process");
const axe = require("axe-core");
const net = require("node:net");
const { chromium } = require("playwright-core");

const { PAGE_URL, PAGE_PASSWORD, PAGE_PROCESS, OTHER_URL, CHROMIUM } = process.env;

/** Runs in the page. Throws whenever a table appears in which a row and the head differ in their number of cells. */
function watchTables() {
  const check = () => {
    for (const table of document.querySelectorAll("table")) {
      const [head, ...rows] = table.rows;
      const odd = rows.find((row) => row.cells.length !== head.cells.length);
      if (odd) throw new Error(`${odd.cells.length} cells below ${head.cells.length} headers: ${head.innerText}`);
    }
  };
  new MutationObserver(check).observe(document, { childList: true, subtree: true });
}

/** Runs in the page. Counts the requests whose replies are not read yet. */
function countRequests() {
  const original = window.fetch;
  window.openRequests = 0;
  window.fetch = async (url, options) => {
    if (options?.onProgress) return original(url, options);
    window.openRequests += 1;
    try {
      const response = await original(url, options);
      const text = await response.text();
      return Object.assign(response, { text: async () => text });
    } finally {
      setTimeout(() => (window.openRequests -= 1));
    }
  };
}

class Operator {
  /** Uncaught errors, uneven tables, violations of the content security policy, and requests to other hosts. */
  faults = [];

  /** The member to which the load balancer passes new connections. */
  backend = new URL(PAGE_URL);

  /** Starts a load balancer for TCP, and returns its URL. */
  async balance() {
    const server = net.createServer({ noDelay: true }, (near) => {
      const far = net.connect({ host: this.backend.hostname, port: this.backend.port, noDelay: true });
      near.on("error", () => far.destroy()).unref();
      far.on("error", () => near.destroy()).unref();
      near.pipe(far).pipe(near);
    });
    await new Promise((resolve) => server.listen(0, "127.0.0.1", resolve));
    return `https://127.0.0.1:${server.unref().address().port}`;
  }

  /** Kills the member behind the load balancer, which then uses another one. */
  failOver() {
    this.backend = new URL(OTHER_URL);
    process.kill(Number(PAGE_PROCESS), "SIGKILL");
  }

  async start() {
    const baseURL = await this.balance();
    const executablePath = CHROMIUM ?? execSync("command -v chromium", { encoding: "utf8" }).trim();
    this.browser = await chromium.launch({ executablePath, args: ["--disable-gpu", "--disable-quic"] });
    this.page = await this.browser.newPage({ baseURL, ignoreHTTPSErrors: true, locale: "en-US", permissions: ["clipboard-write"] });
    await this.page.addInitScript(watchTables);
    await this.page.addInitScript(countRequests);
    this.page.on("pageerror", (error) => this.faults.push(error.stack));
    this.page.on("console", (message) => message.text().includes("Content Security Policy") && this.faults.push(message.text()));
    this.page.on("request", (request) => request.url().startsWith(baseURL) || this.faults.push(request.url()));
  }

  /** Returns a second page that is signed in, and has learnt the addresses of the other members. */
  async pageAt(baseURL) {
    const other = new Operator();
    other.page = await this.browser.newPage({ baseURL, ignoreHTTPSErrors: true });
    await other.page.goto("/");
    const answer = other.page.waitForResponse(/https-address.member=node-1/);
    await other.signIn();
    await (await answer).finished();
    return other.page;
  }

  send(method, path, data) {
    const headers = { Authorization: `Basic ${btoa(`admin:${PAGE_PASSWORD}`)}`, "Content-Type": "application/yang-data+json" };
    return this.page.request.fetch(`/restconf${path}`, { method, headers, data: JSON.stringify(data) });
  }

  async restconf(method, path, data) {
    const response = await this.send(method, path, data);
    const text = await response.text();
    assert(response.ok(), text);
    return text && Object.values(JSON.parse(text))[0];
  }

  async signIn(password = PAGE_PASSWORD, name = "admin") {
    await this.field("User name").fill(name);
    await this.enter("Password", password);
  }

  open(view) {
    return this.page.goto(`/#${view}`);
  }

  field(label) {
    return this.page.getByLabel(label, { exact: true }).and(this.page.locator("input, select, textarea"));
  }

  async enter(label, text) {
    await this.field(label).fill(text);
    await this.field(label).press("Enter");
  }

  /** Replaces the content of a field through the clipboard, and leaves the field. */
  async paste(label, text) {
    await this.field(label).selectText();
    await this.page.evaluate((text) => navigator.clipboard.writeText(text), text);
    await this.page.keyboard.press("ControlOrMeta+V");
    await this.field(label).blur();
  }

  /** Runs a scenario as the user who may only read and call operations. */
  async asGuest(scenario) {
    await this.press("Sign out");
    await this.signIn(PAGE_PASSWORD, "guest");
    await this.sees("Sign out");
    try {
      await scenario();
    } finally {
      await this.page.keyboard.press("Escape");
      await this.press("Sign out");
      await this.signIn();
      await this.sees("Sign out");
    }
  }

  press(name) {
    return this.page.getByRole("button", { name, exact: true }).click();
  }

  sees(text) {
    return this.page.getByText(text).filter({ visible: true }).first().waitFor();
  }

  /** Waits until the page has dealt with all replies. */
  idle() {
    return this.page.evaluate(async () => {
      do await new Promise((resolve) => setTimeout(resolve, 10));
      while (window.openRequests > 0 || document.querySelector(".loading"));
    });
  }

  async commit() {
    await this.open("changes");
    await this.press("Commit now");
    await this.sees("No pending changes");
  }

  /** Runs axe on a narrow dark screen and on a wide light one. */
  async checkAccessibility() {
    if (!(await this.page.evaluate(() => "axe" in window))) await this.page.evaluate(axe.source);
    for (const [colorScheme, width] of [
      ["dark", 375],
      ["light", 1280],
    ]) {
      await this.page.setViewportSize({ width, height: 800 });
      await this.page.emulateMedia({ colorScheme });
      await this.page.locator(`[data-theme=${colorScheme}]`).waitFor();
      const violations = await this.page.evaluate(
        async () => (await window.axe.run({ preload: false, resultTypes: ["violations"] })).violations,
      );
      assert.deepEqual(
        violations.map(({ id, nodes }) => `${colorScheme}: ${id}: ${nodes[0].html}`),
        [],
      );
      assert(await this.page.evaluate(() => document.documentElement.scrollWidth <= innerWidth), "the page is wider than the screen");
    }
  }
}

module.exports = { Operator };
