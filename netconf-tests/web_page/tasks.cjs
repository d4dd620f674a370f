// The everyday tasks of an operator, with standard models. device.py provides the state.

const assert = require("node:assert/strict");
const { readFileSync } = require("node:fs");
const { gunzipSync } = require("node:zlib");

const DEVICE = "/page-test:device";
const ACLS = "/ietf-access-control-list:acls";
const INTERFACES = "/ietf-interfaces:interfaces";

const rule = (name, network) => ({ name, matches: { ipv4: { "source-ipv4-network": network } }, actions: { forwarding: "accept" } });
const firstCells = (page) => page.locator(".panel tbody td:first-child").allInnerTexts();

const editing = (operator) => ({
  async "an interface gets an address, which a search finds"(page) {
    await operator.open(`configuration${INTERFACES}`);
    await operator.press("Add entry");
    await operator.enter("name", "eth0");
    await operator.enter("type", "ethernetCsmacd");
    await page.locator(".tile", { hasText: "ipv4" }).first().click();
    await operator.press("Create");
    await page.locator(".tile", { hasText: "address" }).first().click();
    await operator.press("Add entry");
    await operator.enter("ip", "192.0.2.77");
    await operator.enter("prefix-length", "24");
    await operator.commit();

    await operator.open(`configuration${INTERFACES}`);
    await page.getByRole("row", { name: "eth0 ethernetCsmacd 192.0.2.77" }).waitFor();
    await page.locator(".tree a.has-data", { hasText: "interfaces" }).waitFor();
    assert.equal(await page.locator(".tree a.has-data", { hasText: "acls" }).count(), 0);
    await operator.press("Show as text");
    await operator.sees("prefix-length 24");
    await operator.press("Close");

    await operator.field("Search values and names").fill("2.77");
    await page.getByRole("link", { name: "192.0.2.77 /interfaces" }).click();
    await operator.sees("address 192.0.2.77");
  },

  async "a field appears when a pending change makes its when true"() {
    await operator.open(`configuration${DEVICE}`);
    await operator.field("site").waitFor();
    await operator.field("tunnel-key").waitFor({ state: "hidden" });
    await operator.enter("site", "remote");
    await operator.field("tunnel-key").waitFor();
    await operator.enter("site", "");
    await operator.field("tunnel-key").waitFor({ state: "hidden" });
  },

  async "a rule moves to another page of its list"(page) {
    const ace = Array.from({ length: 150 }, (_, number) => rule(`r${number}`, `10.${number}.0.0/16`));
    const acl = [{ name: "in", type: "ipv4-acl-type", aces: { ace } }];
    await operator.restconf("PUT", `/data${ACLS}`, { "ietf-access-control-list:acls": { acl } });

    await operator.open(`configuration${ACLS}/acl=in/aces`);
    await page.getByRole("row", { name: "r1 accept 10.1.0.0/16" }).waitFor();
    await operator.press("Move… r0");
    await page.getByLabel("Place").selectOption("after");
    await operator.checkAccessibility();
    await operator.enter("name", "r140");
    await operator.press("Move… r7");
    await page.getByLabel("Place").selectOption("first");
    await operator.press("Move");
    await operator.commit();

    const names = (await operator.restconf("GET", `/data${ACLS}/acl=in/aces/ace`)).map(({ name }) => name);
    assert.deepEqual([names[0], names[names.indexOf("r140") + 1]], ["r7", "r0"]);
  },
});

const administering = (operator) => ({
  async "a new user signs in and changes the password"(page) {
    await operator.open("configuration/ietf-system:system/authentication/user");
    await operator.press("Add entry");
    await operator.enter("name", "rita");
    assert.equal(await operator.field("password").getAttribute("type"), "password");
    await operator.enter("password", "the first secret");
    await operator.open("changes");
    await operator.sees("rita");
    assert.equal(await page.getByText("first secret").count(), 0);
    await operator.commit();

    await operator.press("Sign out");
    await operator.field("User name").fill("rita");
    await operator.enter("Password", "the first secret");
    await operator.press("Password");
    await page.getByLabel("Old password").fill("the first secret");
    await page.getByLabel("New password").fill("the second secret");
    await page.getByLabel("Repeat the new one").fill("the second secret");
    await operator.checkAccessibility();
    await operator.press("Change");
    await operator.sees("Your password has been changed.");
    await operator.press("Sign out");
    await operator.signIn();
    await operator.sees("Sign out");
  },

  async "the support archive is downloaded"(page) {
    await operator.open("cluster");
    await operator.press("Support archive…");
    const download = page.waitForEvent("download");
    await operator.press("Download");
    assert.match(gunzipSync(readFileSync(await (await download).path())).toString(), /node-2\/log.txt/);
    await operator.sees("node-2: included");
    await operator.press("Close");
  },

  async "an export comes back with a preview"(page) {
    await operator.open("changes");
    const download = page.waitForEvent("download");
    await operator.press("Export");
    const buffer = readFileSync(await (await download).path());
    await operator.restconf("PATCH", `/data${DEVICE}`, { "page-test:device": { label: "later", site: "lab" } });

    await operator.press("Import");
    await page.getByLabel("File with").setInputFiles({ name: "cut.json", mimeType: "text/plain", buffer: buffer.subarray(0, 30) });
    await operator.press("Preview");
    await page.getByRole("alert").waitFor();
    await page.getByLabel("File with").setInputFiles({ name: "saved.json", mimeType: "text/plain", buffer });
    await operator.press("Preview");
    await operator.sees("site lab");
    await operator.checkAccessibility();
    await operator.commit();
    assert.deepEqual(await operator.restconf("GET", `/data${DEVICE}?content=config`), { label: "first" });
  },
});

const watching = (operator) => ({
  async "counters have rates, in the natural order of their ports"(page) {
    await operator.open(`state${DEVICE}`);
    await operator.sees("1500 bytes");
    await operator.open(`state${DEVICE}/port`);
    await page.locator("td .graph").first().waitFor();
    assert.deepEqual(await firstCells(page), ["Ethernet2", "Ethernet10"]);
    await operator.sees("1 Gbit/s");
    assert.deepEqual(await page.locator("td .badge.bad").allInnerTexts(), ["down"]);
    await operator.checkAccessibility();

    await page.getByRole("link", { name: "Ethernet2" }).click();
    await page.locator("dd .rate").waitFor();
    await operator.press("Run reset");
    await operator.press("Run");
    await operator.sees("Ethernet2 was reset");
  },

  async "an rpc runs from its form, and its event appears beside the alarms"(page) {
    await operator.open("operations");
    await operator.field("Search the operations").fill("ping");
    await operator.press("Run ping");
    await operator.press("Run");
    await page.getByRole("alert").getByText("host").first().waitFor();
    await operator.field("host").fill("<em>core</em>");
    await operator.press("Add tag");
    await operator.enter("tag", "blue");
    await operator.sees("summary 3 to <em>core</em> blue");
    await operator.checkAccessibility();
    await operator.press("Close");

    await operator.open("events");
    await operator.sees("celsius 91");
    await operator.sees("The left fan has stopped.");
    assert.equal(await page.getByText("fan has stopped").count(), 2);
    await page.locator("summary", { hasText: "overheated" }).click();
    await page.locator("details[open] .code", { hasText: "celsius 91" }).waitFor();
    await operator.restconf("PATCH", `/data${DEVICE}`, { "page-test:device": { site: "live" } });
    await operator.sees(`${DEVICE}/site`);
    await operator.checkAccessibility();
  },

  async "a session on another member is ended"(page) {
    const other = await operator.pageAt(process.env.OTHER_URL);
    const end = page.getByRole("row", { name: "admin node-1" }).getByRole("button").first();
    const name = await end.getAttribute("aria-label");
    await operator.press(name);
    await operator.press("End session");
    await page.getByRole("button", { name, exact: true }).waitFor({ state: "detached" });
    await other.close();
  },
});

module.exports = (operator) => ({ ...editing(operator), ...administering(operator), ...watching(operator) });
