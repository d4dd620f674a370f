// The content for one path: a table for a list, and otherwise the leafs and links to the children.

/** @import { Child } from "./dom.js" */
/** @import { SchemaNode } from "./schema.js" */
import { caseBadges, help } from "./control.js";
import { div, fill, html } from "./dom.js";
import { editAround, editAt, revert, stage } from "./draft.js";
import { exists } from "./entry-dialogs.js";
import { configurationForm, stateValues } from "./form.js";
import { icon } from "./icons.js";
import { ListTable } from "./list-table.js";
import { keysOf, linkTo, listOf, nameOf, parentOf, prefixesOf } from "./path.js";
import { describe, hasEntries, isField, isWrapper, qualified } from "./schema.js";
import { badge, button, card, deferred, emptyState, heading, notice } from "./widgets.js";

/** @type {(path: string, node: SchemaNode | null, action?: Child) => Child[]} */
function title(path, node, action) {
  if (!node) return [heading("Configuration", "The configuration and the state of the device, as its YANG models define them")];
  const links = prefixesOf(path).flatMap((prefix) => [
    html("a", { href: linkTo(listOf(prefix)) }, nameOf(prefix)),
    keysOf(prefix).length > 0 && html("a", { href: linkTo(prefix) }, keysOf(prefix).join(" ")),
  ]);
  return [
    html("nav", { class: "crumbs small", "aria-label": "Path" }, html("a", { href: linkTo("") }, "Device"), links),
    heading([node.name, ...keysOf(path)].join(" "), help(node.description), badge(node.module), action),
  ];
}

/** @type {(path: string, node: SchemaNode) => HTMLElement} */
function tile(path, node) {
  return html(
    "a",
    { class: "card tile", href: linkTo(`${path}/${node.step}`) },
    div(
      "row",
      icon(hasEntries(node) ? "list" : "container"),
      html("strong", {}, node.name),
      !node.config && badge("state"),
      caseBadges(node),
    ),
    div("muted small excerpt", path ? node.description : node.module),
  );
}

/**
 * State loads by itself, so that a slow application does not delay the form.
 * @type {(path: string, leafs: SchemaNode[]) => HTMLElement}
 */
function stateCard(path, leafs) {
  const values = div("deferred");
  const load = () =>
    fill(
      values,
      deferred(() => stateValues(path, leafs)),
    );
  load();
  return card("State", values, button("Refresh", load, { class: "quiet" }));
}

/** @type {(path: string) => Promise<{cards: HTMLElement[], tiles: HTMLElement[]}>} */
async function contents(path) {
  const { node, children } = await describe(path);
  const leafs = children.filter((child) => isField(child) && !node?.keys.includes(child.step));
  const settings = leafs.filter((leaf) => leaf.config);
  const state = leafs.filter((leaf) => !leaf.config);
  const branches = children.filter((child) => !isField(child) && !isWrapper(child)).sort((a, b) => Number(b.config) - Number(a.config));
  const wrapped = await Promise.all(children.filter(isWrapper).map((child) => contents(`${path}/${child.step}`)));
  const cards = [];
  if (settings.length > 0) cards.push(card("Settings", await configurationForm(path, settings)));
  if (state.length > 0) cards.push(stateCard(path, state));
  return {
    cards: [...cards, ...wrapped.flatMap((it) => it.cards)],
    tiles: [...branches.map((child) => tile(path, child)), ...wrapped.flatMap((it) => it.tiles)],
  };
}

/**
 * Returns the place to show for a path. A list without keys on the way comes first, so that the user can choose an entry.
 * @param {string} wanted
 */
async function resolve(wanted) {
  const places = await Promise.all(prefixesOf(wanted).map(async (path) => ({ path, ...(await describe(path)) })));
  const list = places.find(({ path, node }) => node && hasEntries(node) && keysOf(path).length === 0);
  const last = places.at(-1)?.node;
  return list?.path ?? (last && isField(last) ? parentOf(wanted) : wanted);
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
  const removal = editAround("remove", path);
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
      await new ListTable(path, node, rest).render(),
    ];
  }
  const isOptional = node && (isEntry || (node.presence && node.config));
  if (isOptional && !editAt(path) && !(await exists(path, node))) {
    const create = node.presence && action("Create", () => stage({ operation: "create", target: path, value: { [qualified(node)]: {} } }));
    return [
      ...title(path, node, create),
      div("card", emptyState("container", "Not present", "This node does not exist, or you may not read it.")),
    ];
  }
  const head = title(path, node, isOptional && node.config && action("Delete", () => stage({ operation: "remove", target: path })));
  const [only] = children;
  if (children.length === 1 && only.kind === "list") return [...head, await new ListTable(`${path}/${only.step}`, only, "").render()];
  const { cards, tiles } = await contents(path);
  return [...head, ...cards, div("tiles", tiles)];
}
