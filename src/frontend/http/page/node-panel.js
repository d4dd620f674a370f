// The content for one path: a table for a list, and otherwise the leafs and links to the children.

/** @import { Child } from "./dom.js" */
/** @import { SchemaNode } from "./schema.js" */
import { readShown } from "./api.js";
import { caseBadges, help } from "./control.js";
import { dataLines, dataText } from "./difference.js";
import { div, html } from "./dom.js";
import { editAround, editAt, revert, stage } from "./draft.js";
import { exists } from "./entry-dialogs.js";
import { followingWhen } from "./excluded.js";
import { configurationForm, stateValues } from "./form.js";
import { icon } from "./icons.js";
import { ListTable } from "./list-table.js";
import { actionCards } from "./operations-view.js";
import { inform } from "./overlays.js";
import { isOperational, keysOf, linkTo, listOf, nameOf, parentOf, prefixesOf } from "./path.js";
import { childrenWithData, markData, withoutObsolete } from "./presence.js";
import { describe, hasEntries, isField, isWrapper, qualified } from "./schema.js";
import { valueText } from "./values.js";
import { badge, button, card, deferred, emptyState, heading, incompleteBadge, notice } from "./widgets.js";

/** The text of a subtree has this many entries of each list. */
const TEXT_ENTRIES_MAX = 100;

/** @type {(path: string, node: SchemaNode | null) => void} */
function showAsText(path, node) {
  async function load() {
    const isList = node && hasEntries(node) && keysOf(path).length === 0;
    const query = { "sublist-limit": TEXT_ENTRIES_MAX, limit: isList ? TEXT_ENTRIES_MAX : undefined };
    const { value, incomplete } = await readShown(path, query);
    const text = dataText(await dataLines(parentOf(path), node ? { [qualified(node)]: value ?? [] } : (value ?? {})));
    const note = `Each list shows its first ${TEXT_ENTRIES_MAX} entries. Pending changes are not included.`;
    return [div("muted small", note, incomplete && incompleteBadge()), text];
  }
  inform([node?.name ?? "All data", ...keysOf(path)].join(" "), deferred(load, "stack"));
}

/** @type {(path: string, node: SchemaNode | null, action?: Child) => Child[]} */
function title(path, node, action) {
  const isState = isOperational();
  const other = (!node || node.config) && html("a", { href: linkTo(path, !isState) }, isState ? "Configure" : "Show state");
  const asText = (isState || node?.config !== false) && button("Show as text", () => showAsText(path, node));
  if (!node) {
    const text = isState ? "The operational datastore: what the device really uses and reports" : "Running, as the YANG models define it";
    return [heading(isState ? "State" : "Configuration", text, asText)];
  }

  const links = prefixesOf(path).flatMap((prefix) => [
    html("a", { href: linkTo(listOf(prefix)) }, nameOf(prefix)),
    keysOf(prefix).length > 0 && html("a", { href: linkTo(prefix) }, keysOf(prefix).map(valueText).join(" ")),
  ]);
  return [
    html("nav", { class: "crumbs small", "aria-label": "Path" }, html("a", { href: linkTo("") }, "Device"), links),
    heading([node.name, ...keysOf(path).map(valueText)].join(" "), help(node.description), badge(node.module), other, asText, action),
  ];
}

/** @type {(path: string, node: SchemaNode) => HTMLElement} */
function tile(path, node) {
  const link = html(
    "a",
    { class: "card tile", href: linkTo(`${path}/${node.step}`, isOperational() || !node.config) },
    div(
      "row",
      icon(hasEntries(node) ? "list" : "container"),
      html("strong", {}, node.name),
      !node.config && !isOperational() && badge("state"),
      caseBadges(node),
    ),
    div("muted small excerpt", path ? node.description : node.module),
  );
  childrenWithData(path).then((steps) => markData(link, steps.includes(node.step)));
  return link;
}

/**
 * State loads by itself, so that a slow application does not delay the form.
 * @type {(title: string, path: string, leafs: SchemaNode[]) => HTMLElement}
 */
function stateCard(title, path, leafs) {
  const values = deferred(() => stateValues(path, leafs));
  return card(title, values);
}

/**
 * Returns whether a container is shown as part of its parent. In the state, that includes one with only leafs, such as counters.
 * @type {(path: string, child: SchemaNode) => Promise<boolean>}
 */
async function isInline(path, child) {
  if (isWrapper(child)) return true;
  if (!isOperational() || !path || child.kind !== "container" || child.config || child.hasActions) return false;
  return (await describe(`${path}/${child.step}`)).children.every(isField);
}

/** @type {(path: string, stateTitle?: string) => Promise<{cards: HTMLElement[], tiles: HTMLElement[]}>} */
async function contents(path, stateTitle = "State") {
  const { node, children: all } = await describe(path);
  const children = await withoutObsolete(path, all);
  const leafs = children.filter((child) => isField(child) && !node?.keys.includes(child.step));
  const settings = leafs.filter((leaf) => leaf.config && !isOperational());
  const state = leafs.filter((leaf) => !settings.includes(leaf));

  const cards = [];
  if (settings.length > 0) cards.push(card("Settings", await configurationForm(path, settings)));
  if (state.length > 0) cards.push(stateCard(stateTitle, path, state));
  if (node?.hasActions) cards.push(...(await actionCards(path)));

  const branches = children.filter((child) => !isField(child)).sort((a, b) => Number(b.config) - Number(a.config));
  const parts = branches.map(async (child) => {
    const ownTitle = child.name === "state" ? "State" : child.name === "config" ? "Settings in use" : child.name;
    const isShownHere = await isInline(path, child);
    const own = isShownHere ? await contents(`${path}/${child.step}`, ownTitle) : { cards: [], tiles: [tile(path, child)] };
    if (child.hasWhen) await Promise.all([...own.cards, ...own.tiles].map((element) => followingWhen(element, path, child)));
    return own;
  });
  const inner = await Promise.all(parts);
  return { cards: [...cards, ...inner.flatMap((it) => it.cards)], tiles: inner.flatMap((it) => it.tiles) };
}

/**
 * Returns the table of a leaf-list with secrets, which appears on request.
 * @type {(path: string, node: SchemaNode) => HTMLElement}
 */
function secretEntries(path, node) {
  const show = async () => place.replaceWith(await new ListTable(path, node, "").render());
  const place = div("card", emptyState("list", "The entries are secret", button(`Show ${node.name}`, show)));
  return place;
}

/**
 * Returns the place to show for a path. A list without keys on the way comes first, so that the user can choose an entry.
 * @param {string} wanted
 */
async function resolve(wanted) {
  const places = await Promise.all(prefixesOf(wanted).map(async (path) => ({ path, ...(await describe(path)) })));
  const list = places.find(({ path, node }) => node && hasEntries(node) && keysOf(path).length === 0);
  const owner = places.findLast(({ node }) => node && !isField(node) && !isWrapper({ ...node, step: node.name }));
  return list?.path ?? owner?.path ?? "";
}

/** @type {(wanted: string, reload: () => void) => Promise<Child[]>} */
export async function nodePanel(wanted, reload) {
  const path = await resolve(wanted);
  const { node, children } = await describe(path);
  /** @type {(label: string, change: () => void) => HTMLElement} */
  const action = (label, change) =>
    button(label, () => {
      change();
      reload();
    });
  const removal = !isOperational() && editAround("remove", path);
  if (removal)
    return [
      ...title(path, node),
      notice(
        "warning",
        div("grow", "Your pending changes delete this."),
        action("Restore", () => revert(removal.target)),
      ),
    ];

  const isEntry = keysOf(path).length > 0;
  if (node && hasEntries(node) && !isEntry) {
    const rest = wanted.slice(path.length);
    return [
      ...title(path, node),
      rest && notice("info", `Choose an entry to see its ${nameOf(rest)}.`),
      node.type?.secret ? secretEntries(path, node) : await new ListTable(path, node, rest).render(),
    ];
  }
  const isOptional = node && (isEntry || (node.presence && node.config));
  const isEditable = node?.config && !isOperational();
  if (isOptional && !(isEditable && editAt(path)) && !(await exists(path, node))) {
    const create =
      isEditable && node.presence && action("Create", () => stage({ operation: "create", target: path, value: { [qualified(node)]: {} } }));
    return [
      ...title(path, node, create),
      div("card", emptyState("container", "Not present", "This node does not exist, or you may not read it.")),
    ];
  }
  const head = title(path, node, isOptional && isEditable && action("Delete", () => stage({ operation: "remove", target: path })));
  const [only] = children;
  if (children.length === 1 && only.kind === "list" && !node?.hasActions)
    return [...head, await new ListTable(`${path}/${only.step}`, only, "").render()];
  const { cards, tiles } = await contents(path);
  return [...head, ...cards, div("tiles", tiles)];
}
