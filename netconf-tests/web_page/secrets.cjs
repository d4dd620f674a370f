// Certificates, keys and other secrets, with page-vault.yang and vault.py.

const assert = require("node:assert/strict");
const { execSync } = require("node:child_process");

const VAULT = "/page-vault:vault";
const KEYS = "/ietf-keystore:keystore/asymmetric-keys/asymmetric-key";

const PAIR = execSync("openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=page -keyout -", {
  encoding: "utf8",
  stdio: "pipe",
});
const [KEY, CERTIFICATE] = PAIR.split(/(?=-----BEGIN CERTIFICATE)/);
const bodyOf = (pem) => pem.replace(/-----.*-----|\n/g, "");
const KEY_LINE = KEY.split("\n")[1];
const SITE = { name: "lab", pem: KEY, "door-code": "code-1234", wifi: "wifi-5678" };
const SECRETS = [KEY_LINE, "code-1234", "wifi-5678", "code-4711", "recovery-99"];

const store = (operator, data) => operator.restconf("PUT", `/data${VAULT}?comment=vault-filled`, { "page-vault:vault": data });
const stored = (operator, path) => operator.restconf("GET", `/data${VAULT}/${path}`);

/** Returns the secrets that can be read on the screen, as text or in a field. */
async function visibleSecrets(page) {
  const screen = await page.evaluate(() => {
    const isReadable = (field) => field.type !== "password" && getComputedStyle(field).webkitTextSecurity === "none";
    const fields = [...document.querySelectorAll("input:not([type=search]), textarea")].filter(isReadable);
    return [document.body.textContent, ...fields.map((field) => field.value)].join("\n");
  });
  return SECRETS.filter((secret) => screen.includes(secret));
}

/** Checks that no secret is visible, and that the button for `name` shows only this one. */
async function check(page, name, secret) {
  const show = page.getByRole("button", { name: `Show ${name}`, exact: true }).first();
  await show.waitFor();
  assert.deepEqual(await visibleSecrets(page), []);
  await show.click();
  assert.deepEqual(await visibleSecrets(page), [secret]);
  await page.getByRole("button", { name: `Hide ${name}`, exact: true }).click();
  assert.deepEqual(await visibleSecrets(page), []);
}

const pasting = (operator) => ({
  async "a pasted certificate keeps its lines, and so does a stored text"(page) {
    await store(operator, {});
    await operator.open(`configuration${VAULT}`);
    await operator.paste("note", CERTIFICATE);
    await operator.checkAccessibility();
    await operator.commit();
    assert.equal(await stored(operator, "note"), CERTIFICATE);

    await store(operator, { note: "one\r\ntwo\r\n" });
    await operator.open(`configuration${VAULT}`);
    await operator.field("note").press("ControlOrMeta+End");
    await page.keyboard.type("three");
    await operator.field("note").blur();
    await operator.commit();
    assert.equal(await stored(operator, "note"), "one\r\ntwo\r\nthree");
  },

  async "the key of a new entry can have several lines"() {
    await store(operator, {});
    await operator.open(`configuration${VAULT}/site`);
    await operator.press("Add entry");
    await operator.paste("name", 'it\'s\n"two"/[lines]');
    await operator.press("Add");
    await operator.enter("door-code", "code-1234");
    await operator.commit();
    assert.deepEqual(await stored(operator, "site"), [{ name: 'it\'s\n"two"/[lines]', "door-code": "code-1234" }]);
  },

  async "a binary leaf takes the body of one block, and a chain as a whole"() {
    await operator.open(`configuration${VAULT}`);
    await operator.paste("blob", CERTIFICATE.slice(0, 200));
    await operator.sees("This PEM is incomplete");

    for (const [pem, expected] of [
      [CERTIFICATE, bodyOf(CERTIFICATE)],
      [CERTIFICATE + CERTIFICATE, btoa(CERTIFICATE + CERTIFICATE)],
    ]) {
      await operator.open(`configuration${VAULT}`);
      await operator.paste("blob", pem);
      await operator.commit();
      assert.equal(await stored(operator, "blob"), expected);
    }
  },

  async "the keystore takes a key and its certificate in PEM"(page) {
    await operator.open(`configuration${KEYS}`);
    await operator.press("Add entry");
    await operator.enter("name", "device");
    await operator.field("private-key-format").selectOption("ietf-crypto-types:one-asymmetric-key-format");
    await operator.paste("cleartext-private-key", KEY);
    await check(page, "cleartext-private-key", KEY_LINE);

    await operator.open(`configuration${KEYS}=device/certificates/certificate`);
    await operator.press("Add entry");
    await operator.enter("name", "tls");
    await operator.paste("cert-data", CERTIFICATE);
    await operator.open("changes");
    await check(page, "cleartext-private-key", KEY_LINE);
    await operator.commit();
    assert.equal(await operator.restconf("GET", `/data${KEYS}=device/certificates/certificate=tls/cert-data`), bodyOf(CERTIFICATE));
  },
});

const masking = (operator) => ({
  async "stored secrets are masked in forms, tables, texts and the search"(page) {
    await store(operator, { site: [SITE], "recovery-code": ["recovery-99"] });
    for (const view of ["configuration", "state"]) {
      await operator.open(`${view}${VAULT}/site`);
      await check(page, "pem", KEY_LINE);
      await page.getByRole("link", { name: "lab" }).click();
      await check(page, "wifi", "wifi-5678");
      await check(page, "door-code", "code-1234");
      await check(page, "pem", KEY_LINE);
      await operator.checkAccessibility();
    }

    await operator.open("configuration");
    await operator.press("Show as text");
    await check(page, "wifi", "wifi-5678");
    await operator.press("Close");

    for (const text of ["code-12", "PRIVATE", "recovery-9"]) {
      await operator.field("Search values and names").fill(text);
      await page.locator(".match", { hasText: "••••" }).waitFor();
      assert.deepEqual(await visibleSecrets(page), []);
      await operator.field("Search values and names").fill("");
      await page.locator(".match").first().waitFor({ state: "detached" });
    }

    await operator.open(`configuration${VAULT}/recovery-code`);
    await operator.sees("The entries are secret");
    assert.deepEqual(await visibleSecrets(page), []);
    await operator.press("Show recovery-code");
    await operator.sees("recovery-99");
  },

  async "the history and a rollback mask secrets"(page) {
    const name = "it's \"a\"/[b]')]";
    await store(operator, { site: [{ name }], "recovery-code": ["other"] });
    await store(operator, { site: [{ ...SITE, name }], "recovery-code": ["other", "recovery-99"] });
    await operator.restconf("DELETE", `/data${VAULT}`);

    await operator.open("history");
    await page.getByText("vault-filled").first().click();
    await check(page, "recovery-code", "recovery-99");
    await check(page, "door-code", "code-1234");
    await check(page, "pem", KEY_LINE);
    await operator.checkAccessibility();
    await operator.press("Roll back to this revision");
    await operator.sees("Rollback to revision");
    await check(page, "wifi", "wifi-5678");
  },
});

const calling = (operator) => ({
  async "an operation takes a pasted key, and its output and event mask it"(page) {
    await operator.open("operations");
    await operator.press("Run wipe");
    assert.equal(await operator.field("reason").getAttribute("type"), "text");
    await operator.press("Cancel");

    await operator.press("Run issue");
    await operator.paste("text", KEY);
    await operator.press("Run");
    await check(page, "door-code", "code-4711");
    await page.locator("dialog pre").getByRole("button", { name: "Show text" }).click();
    assert.equal(await page.locator("dialog pre .lines").first().textContent(), KEY);

    await store(operator, { "recovery-code": ["other"] });
    await store(operator, { "recovery-code": ["other", "recovery-99"] });
    await operator.open("events");
    await operator.sees("recovery-code=••••");
    await page.locator("summary", { hasText: "issued" }).first().click();
    await check(page, "door-code", "code-4711");
    await check(page, "text", KEY_LINE);
  },

  async "a restricted user gets no marked secret, and a readable key is masked"(page) {
    await store(operator, { site: [SITE] });
    await operator.asGuest(async () => {
      await operator.open(`configuration${VAULT}/site=lab`);
      await check(page, "pem", KEY_LINE);
      for (const name of ["door-code", "wifi"]) await page.locator(`[data-path$="/${name}"] .entry`, { hasText: "Hidden" }).waitFor();
    });
  },

  async "the secrets of another member are masked"(page) {
    await store(operator, { site: [SITE] });
    await operator.field("Member").selectOption("node-1");
    await operator.open(`state${VAULT}/site=lab`);
    await check(page, "door-code", "code-1234");
  },
});

module.exports = (operator) => ({ ...pasting(operator), ...masking(operator), ...calling(operator) });
