// The content for one path: a table for a list, and otherwise the leafs and links to the children.

/** @import { Child } from "./dom.js" */
/** @import { SchemaNode } from "./schema.js" */
import { readOperational } from "./api.js";
import { caseBadges, help } from "./control.js";
import { dataLines, dataText } from "./difference.js";
import { discardChange } from "./discard.js";
import { div, html } from "./dom.js";
import { changeAround, readShown, shownEdits } from "./draft-data.js";
import { preview, settled, stage } from "./draft.js";
import { followingWhen } from "./excluded.js";
import { configurationForm, stateValues } from "./form.js";
import { icon } from "./icons.js";
import { ListTable } from "./list-table.js";
import { actionCards } from "./operations-view.js";
import { inform } from "./overlays.js";
import { isOperational, keysOf, linkTo, listOf, nameOf, parentOf, prefixesOf } from "./path.js";
import { permissionsAt } from "./permissions.js";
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
    const note = `Each list shows its first ${TEXT_ENTRIES_MAX} entries.${shownEdits().length > 0 ? " Pending changes are included." : ""}`;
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

/** @type {(path: string, node: SchemaNode, isReadable: boolean) => HTMLElement} */
function tile(path, node, isReadable) {
  const link = html(
    "a",
    { class: "card tile", href: linkTo(`${path}/${node.step}`, isOperational() || !node.config) },
    div(
      "row",
      icon(hasEntries(node) ? "list" : "container"),
      html("strong", {}, node.name),
      !node.config && !isOperational() && badge("state"),
      !isReadable && badge("hidden"),
      caseBadges(node),
    ),
    div("muted small excerpt", path ? node.description : node.module),
  );
  const mark = () => childrenWithData(path).then((steps) => markData(link, steps.includes(node.step)));
  preview.watchWhileShown(link, mark);
  mark();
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
    const own = isShownHere
      ? await contents(`${path}/${child.step}`, ownTitle)
      : { cards: [], tiles: [tile(path, child, (await permissionsAt(path))[child.step].read)] };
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

/**
 * Returns the panel of a node that a pending change deletes. It is shown again when that change is gone.
 * @type {(removal: import("./draft.js").PendingChange, reload: () => void) => HTMLElement}
 */
function deletionNotice(removal, reload) {
  const restore = removal.causes.length > 0 && button("Restore", () => discardChange(removal));
  const message = notice("warning", div("grow", "Your pending changes delete this."), restore);
  preview.watchWhileShown(message, reload);
  return message;
}

/** @type {(wanted: string, reload: () => void) => Promise<Child[]>} */
export async function nodePanel(wanted, reload) {
  await settled();
  const path = await resolve(wanted);
  const [{ node, children }, { "": permissions }] = await Promise.all([describe(path), permissionsAt(path)]);
  const isEditable = node?.config && !isOperational();
  /** @type {(label: string, edit: import("./draft.js").Edit) => HTMLElement} */
  const action = (label, edit) => button(label, () => stage(edit).then(reload));
  const create =
    isEditable &&
    node.presence &&
    permissions.create &&
    action("Create", { operation: "merge", target: path, value: { [qualified(node)]: {} } });

  const removal = !isOperational() && changeAround("delete", path);
  if (removal)
    return [...title(path, node, removal.target === path && removal.causes.length > 0 && create), deletionNotice(removal, reload)];

  const isEntry = keysOf(path).length > 0;
  if (node && hasEntries(node) && !isEntry) {
    const rest = wanted.slice(path.length);
    return [
      ...title(path, node),
      rest && notice("info", `Choose an entry to see its ${nameOf(rest)}.`),
      node.type?.secret && permissions.read ? secretEntries(path, node) : await new ListTable(path, node, rest).render(),
    ];
  }

  let remove = null;
  if (node && (isEntry || (node.presence && node.config))) {
    const edits = shownEdits();
    const { value } = await (node.config ? readShown : readOperational)(path, { "sublist-limit": TEXT_ENTRIES_MAX });
    const isWritten = !permissions.read && edits.some(({ target }) => target === path);
    if (value === undefined && !isWritten) {
      const [state, text] = permissions.read ? ["Not present", "This node does not exist."] : ["Hidden", "You may not read this node."];
      return [...title(path, node, create), div("card", emptyState("container", state, text))];
    }

    const seen = { value: [value].flat()[0], edits, sublistLimit: TEXT_ENTRIES_MAX };
    const mayDelete = isEditable && (permissions.delete || changeAround("create", path));
    remove = mayDelete && action("Delete", { operation: "remove", target: path, seen });
  }
  const head = title(path, node, remove);
  const [only] = children;
  if (children.length === 1 && only.kind === "list" && !node?.hasActions)
    return [...head, await new ListTable(`${path}/${only.step}`, only, "").render()];
  const { cards, tiles } = await contents(path);
  return [...head, ...cards, div("tiles", tiles)];
}
