// Random edits of page-edits.yang, while another client commits. Each commit must make exactly the difference on the screen.

const assert = require("node:assert/strict");
const { Operator } = require("./operator.cjs");

const { PAGE_SEED = "1", PAGE_ROUNDS = "25" } = process.env;
const FILTER = "/page-edits:filter";
const KEYS = ["a", "b", "c", "d(')"];
const NUMBERS = ["1", "1", "2", "3"];
const LISTS = ["rule", "resolver"];
const LEAF_LISTS = ["resolver", "tag", "target"];
const PRESENCE = ["log", "shaper"];

const operator = new Operator();
const counts = { commits: 0, conflicts: 0 };

let state = Number(PAGE_SEED);
function random(limit) {
  state = (Math.imul(state, 1664525) + 1013904223) >>> 0;
  return (state >>> 8) % limit;
}
const pick = (items) => items[random(items.length)];
const entry = (list) => `${list}=${encodeURIComponent(pick(KEYS))}`;

/** Returns one line for each value, entry and presence container. */
function factsOf(data, path = FILTER) {
  return Object.entries(data).flatMap(([name, value]) => {
    const own = `${path}/${name}`;
    if (name === "rule") return value.flatMap((rule) => [`${own}=${rule.id}`, ...factsOf(rule, `${own}=${rule.id}`)]);
    if (LEAF_LISTS.includes(name)) return value.map((item) => `${own}=${item}`);
    return PRESENCE.includes(name) ? [own, ...factsOf(value, own)] : `${own} ${value}`;
  });
}

/** Returns the same for the lines that the page shows for a target. */
function factsOfLines(target, lines) {
  const facts = lines.map((line, index) => {
    const [name, value] = line.trim().split(" ");
    if (index === 0) return value === "{" || LEAF_LISTS.includes(name) ? target : `${target} ${value}`;
    return name === "}" ? [] : `${target}/${name}${LEAF_LISTS.includes(name) ? "=" : " "}${value}`;
  });
  return facts.flat();
}

const running = () => operator.restconf("GET", `/data${FILTER}?content=config`);
const orderOf = (data, list) => (data[list] ?? []).map((item) => `${FILTER}/${list}=${item.id ?? item}`);

/** Checks that the rows turn one configuration into the other, and that they show all values that go. */
function checkCommit(before, rows, after) {
  const facts = new Set(factsOf(before));
  for (const { target, removed, added } of rows) {
    for (const fact of factsOfLines(target, removed)) assert(facts.delete(fact), `running did not have ${fact}`);
    for (const fact of factsOfLines(target, added)) facts.add(fact);
  }
  assert.deepEqual(factsOf(after).sort(), [...facts].sort());

  for (const list of LISTS) {
    let order = orderOf(before, list);
    for (const { kind, target, place } of rows.filter((row) => new RegExp(`^${FILTER}/${list}=[^/]*$`).test(row.target))) {
      order = order.filter((other) => other !== target);
      if (kind === "Added") order.push(target);
      if (kind === "Moved") order.splice(order.indexOf(place.replace("after ", "")) + 1, 0, target);
    }
    assert.deepEqual(orderOf(after, list), order);
  }
}

async function shownRows() {
  await operator.idle();
  return operator.page.locator("main .difference").evaluateAll((rows) =>
    rows.map((row) => {
      const texts = (selector) => [...row.querySelectorAll(selector)].map((part) => part.textContent);
      const [[kind], [target], [place]] = [".badge", ".code.grow", ".code.muted"].map(texts);
      return { kind, target, place, removed: texts("del"), added: texts("ins") };
    }),
  );
}

/** The agent refuses some of these edits, which is fine. */
async function commitAsOther() {
  const leafs = ["mode", "limit", "burst", "tcp", "udp", "log/level", "shaper/rate"];
  const leaf = random(2) ? pick(leafs) : `${entry("rule")}/${pick(["action", "mark", "tcp", "udp"])}`;
  const key = pick(KEYS);
  const [method, path, data] = pick([
    ["PUT", leaf, { [`page-edits:${leaf.split("/").at(-1)}`]: Number(pick(NUMBERS)) }],
    ["PUT", leaf, { [`page-edits:${leaf.split("/").at(-1)}`]: Number(pick(NUMBERS)) }],
    ["PUT", `rule=${encodeURIComponent(key)}?insert=first`, { "page-edits:rule": [{ id: key, action: 1, tag: ["t"] }] }],
    ["PUT", `resolver=${encodeURIComponent(key)}?insert=first`, { "page-edits:resolver": [key] }],
    ["DELETE", pick([leaf, entry("rule"), entry("resolver"), ...PRESENCE])],
  ]);
  await operator.send(method, `/data${FILTER}/${path}`, data);
}

async function answerDialog(dialog) {
  if (await dialog.getByLabel("Place").count()) await dialog.getByLabel("Place").selectOption(pick(["before", "after", "first", "last"]));
  for (const input of await dialog.locator("input:visible").all()) await input.fill(pick(KEYS));
  await dialog.locator("button.primary").click();
  await operator.idle();
  await operator.page.keyboard.press("Escape");
}

/** Uses any control of the view, which can be out of date. */
async function useControl(controls) {
  const count = await controls.count();
  if (count === 0) return;

  const control = controls.nth(random(count));
  if (await control.evaluate((element) => element.tagName === "INPUT")) {
    await control.fill(pick([...NUMBERS, ""]));
    await control.press("Enter");
  } else {
    await control.click();
  }
  await operator.idle();

  const dialog = operator.page.locator("dialog[open]");
  if (await dialog.count()) await answerDialog(dialog);
}

async function edit() {
  const { page } = operator;
  const below = pick([
    "",
    "",
    "/rule",
    "/rule",
    "/resolver",
    "/log",
    "/log/target",
    "/shaper",
    `/${entry("rule")}`,
    `/${entry("rule")}`,
    `/${entry("rule")}/tag`,
  ]);
  await operator.open(`configuration${FILTER}${below}`);
  await operator.idle();

  const buttons = page.locator(".panel").getByRole("button", { name: /^(Add entry|Create|Delete|Move|Restore)/ });
  for (let left = 1 + random(3); left > 0; left -= 1) {
    if (random(5) === 0) await commitAsOther();
    await useControl(buttons.or(page.locator(".panel input:visible")));
  }
}

async function pressIfShown(name) {
  const button = operator.page.getByRole("button", { name }).first();
  if (!(await button.isVisible())) return false;
  await button.click();
  await operator.idle();
  return true;
}

async function discardImpossible() {
  const impossible = operator.page.locator(".difference", { hasText: "Not possible" }).getByRole("button");
  while (await impossible.count()) {
    await impossible.first().click();
    await operator.idle();
  }
}

/** Returns false if the commit has met a conflict, and should be repeated. */
async function commit() {
  await discardImpossible();
  await pressIfShown("Overwrite their changes");
  const rows = await shownRows();
  if (rows.length === 0) return true;

  if (random(2)) await commitAsOther();
  const before = await running();
  const reply = operator.page.waitForResponse(/changes\?digest/);
  await operator.press("Commit now");
  const isCommitted = (await reply).ok();
  await operator.idle();

  checkCommit(before, isCommitted ? rows : [], await running());
  if (!isCommitted && (await pressIfShown("Compare with the current values"))) {
    assert.notDeepEqual(await shownRows(), rows, "a conflict, although the difference is the same");
    counts.conflicts += 1;
    return false;
  }

  assert(isCommitted, "the commit has failed without a conflict");
  counts.commits += 1;
  return true;
}

async function round() {
  for (let left = 1 + random(4); left > 0; left -= 1) await edit();
  await operator.open("changes");
  await operator.idle();
  if (random(3) === 0) await useControl(operator.page.locator(".difference").getByRole("button"));

  while (!(await commit()));
  if (await pressIfShown("Discard all")) await operator.press("Discard");
  await operator.sees("No pending changes");
  assert.deepEqual(operator.faults, []);
}

async function main() {
  await operator.start();
  await operator.open("cluster");
  await operator.signIn();
  await operator.sees("Topology");
  const rule = KEYS.map((id) => ({ id, action: 1, mark: 1, tcp: 1 }));
  await operator.restconf("PUT", `/data${FILTER}`, {
    "page-edits:filter": { mode: 1, limit: 1, burst: 1, shaper: {}, resolver: KEYS, rule },
  });

  for (let number = 0; number < Number(PAGE_ROUNDS); number += 1) {
    await round().catch(async (error) => {
      console.error(`seed ${PAGE_SEED}, round ${number}:\n${await operator.page.locator("body").innerText()}`);
      throw error;
    });
  }
  console.log(counts);
  assert(counts.commits >= PAGE_ROUNDS / 3, "too few rounds have committed");
}

main().finally(() => operator.browser?.close());
