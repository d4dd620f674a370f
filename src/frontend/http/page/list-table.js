// A list or leaf-list as a table with pages. A table of state updates itself.

/** @import { Column } from "./columns.js" */
/** @import { Entry, Page } from "./list-page.js" */
/** @import { Permissions } from "./permissions.js" */
import { chooseColumns, columnsOf, pathsWithData } from "./columns.js";
import { Meter } from "./counters.js";
import { discardChange } from "./discard.js";
import { div, fill, html, replaceKeepingFocus } from "./dom.js";
import { changeAround } from "./draft-data.js";
import { preview, stage } from "./draft.js";
import { addEntry, findEntry, moveEntry } from "./entry-dialogs.js";
import { NAMED_ENTRIES_MAX, PAGE_SIZE, SUBLIST_LIMIT, readExistingPage, valueAt } from "./list-page.js";
import { isOperational, keysOf, linkTo, listOf } from "./path.js";
import { mayWrite, permissionsAt } from "./permissions.js";
import { poll } from "./polling.js";
import { valueText } from "./values.js";
import { badge, button, card, emptyState, errorNotice, incompleteBadge, table } from "./widgets.js";

/**
 * Names the first entries of an inner list. Without keys, their content does that.
 * @type {(node: import("./schema.js").SchemaNode, entries: any[]) => string}
 */
function entryNames({ kind, keys }, entries) {
  // Other leafs than keys can be secrets.
  if (kind === "list" && keys.length === 0) return `${entries.length} entries`;

  /** @type {(entry: any) => unknown[]} */
  const values = (entry) => keys.map((key) => entry[key]);
  const names = entries.slice(0, NAMED_ENTRIES_MAX).map((entry) => (kind === "list" ? values(entry) : [entry]).map(valueText).join(" "));
  return [...names, ...(entries.length > NAMED_ENTRIES_MAX ? ["…"] : [])].join(", ");
}

export class ListTable {
  #body = div("deferred");
  #outcome = div("outcome");
  #range = html("div", { class: "muted small", role: "status" });
  #previous = button("Previous", () => this.#load(this.#offset - PAGE_SIZE));
  #next = button("Next", () => this.#load(this.#offset + PAGE_SIZE));
  #pager = div("row", this.#previous, this.#next);
  #choose = button("Columns", () => this.#chooseColumns());
  #meter = new Meter();
  #offset = 0;
  /** Counts the reads, so that only the last one is shown. */
  #reads = 0;
  #readAt = 0;
  /** @type {Column[]} */
  #columns = [];
  /** @type {Page} */
  #page = { entries: [], count: 0, edits: [] };
  /** Those of the list, and of each entry if they can differ. */
  #permissions = /** @type {Map<string, Permissions>} */ (new Map());

  /**
   * @param {string} list
   * @param {import("./schema.js").SchemaNode} node
   * @param {string} rest The path below an entry to which its link leads.
   */
  constructor(list, node, rest) {
    this.list = list;
    this.node = node;
    this.rest = rest;
    this.isEditable = node.config && !isOperational();
  }

  async render() {
    const { list, node } = this;
    const permissions = (await permissionsAt(list))[""];
    this.#permissions.set(list, permissions);
    const reload = () => this.#load(this.#offset);

    // The history of the browser has the page, so that Back returns to it.
    await this.#load(history.state?.[list] ?? 0);
    if (this.isEditable) {
      preview.watchWhileShown(this.#body, reload);
    } else {
      const report = (/** @type {unknown} */ error) => fill(this.#outcome, error !== undefined && errorNotice(error));
      poll(() => this.#body.isConnected, reload, report);
    }

    /** @param {string} entry */
    const open = (entry) => node.kind === "list" && location.assign(linkTo(entry + this.rest));
    return card(
      "Entries",
      div("deferred", this.#outcome, this.#body),
      this.#range,
      this.#pager,
      this.#choose,
      permissions.read && node.keys.length > 0 && button("Find by key", () => findEntry(list, node, open)),
      this.isEditable && permissions.create && button("Add entry", () => addEntry(list, node, open), { class: "primary" }),
    );
  }

  #chooseColumns() {
    const paths = pathsWithData(this.node, this.#page.entries).slice(this.node.keys.length);
    chooseColumns(this.list, paths, this.#columns, () => this.#load(this.#offset));
  }

  /** Returns the entries that the pending edits delete. They stand at the end of each page. */
  #deleted() {
    const changes = this.isEditable ? preview.value.changes : [];
    const own = changes.filter(({ operation, target }) => operation === "delete" && listOf(target) === this.list);
    return own.slice(0, PAGE_SIZE).map((change) => ({ path: change.target, data: Object.values(change.before ?? {}).flat()[0], change }));
  }

  /** @param {number} wanted */
  async #load(wanted) {
    const { list, node } = this;
    const read = ++this.#reads;
    this.#offset = wanted;
    const { offset, ...page } = await readExistingPage(list, node, wanted);
    const readAt = performance.now();
    const columns = node.kind === "list" ? await columnsOf(list, node, [...page.entries, ...this.#deleted()]) : [];
    if (this.isEditable && this.#permissions.get(list)?.byEntry) {
      await Promise.all(page.entries.map(async ({ path }) => this.#permissions.set(path, (await permissionsAt(path))[""])));
    }
    if (read !== this.#reads) return;

    this.#offset = offset;
    this.#page = page;
    this.#columns = columns;
    this.#readAt = readAt;
    if (this.#body.isConnected && offset !== (history.state?.[list] ?? 0)) history.replaceState({ [list]: offset }, "");
    this.#showRange();
    this.#show();
  }

  #showRange() {
    const { entries, count, incomplete } = this.#page;
    const end = this.#offset + entries.length;
    const total = count < Infinity ? ` of ${count.toLocaleString()}` : "";
    const range = entries.length > 0 && `${(this.#offset + 1).toLocaleString()}–${end.toLocaleString()}${total}`;
    fill(this.#range, range, incomplete && incompleteBadge());

    this.#previous.disabled = this.#offset === 0;
    this.#next.disabled = end >= count;
    this.#pager.hidden = count <= PAGE_SIZE;
    this.#choose.hidden = this.node.kind !== "list" || count === 0;
  }

  /** @type {(entry: Entry, column: Column) => import("./dom.js").Child} */
  #cell(entry, { path, node }) {
    const value = valueAt(entry, path);
    if (value === undefined) return "";
    if (node?.kind === "container") return "present";
    if (node?.kind.endsWith("list")) return entryNames(node, [value].flat());
    // Entries without keys cannot be recognized in the next read, so they have no rates.
    const place = this.node.keys.length > 0 ? `${entry.path}/${path}` : path;
    return html("span", {}, this.node.keys.length > 0 ? this.#meter.show(place, node, value, this.#readAt) : valueText(value));
  }

  /** @type {(entry: Entry) => import("./dom.js").Child[]} */
  #cells(entry) {
    const { node } = this;
    const [first, ...others] = node.kind === "list" ? this.#columns.map((column) => this.#cell(entry, column)) : [valueText(entry.data)];
    return [node.keys.length > 0 ? html("a", { href: linkTo(entry.path + this.rest) }, first) : first, ...others];
  }

  #show() {
    const { node } = this;
    const permissions = this.#permissions.get(this.list);
    const hasActions = this.isEditable && permissions && mayWrite(permissions);
    const titles = node.kind === "list" ? this.#columns.map(({ title }) => title) : [node.name];
    const rows = this.#page.entries.map((entry, index) => [...this.#cells(entry), ...(hasActions ? [this.#actions(entry, index)] : [])]);
    for (const { change, ...entry } of this.#deleted()) {
      const restore = change.causes.length > 0 && rowButton("Restore", entry.path, () => discardChange(change));
      if (hasActions) rows.push([...this.#cells(entry), div("actions", restore, badge("Deleted", "bad"))]);
    }

    const content = rows.length > 0 ? table(node.name, hasActions ? [...titles, "Actions"] : titles, rows) : this.#emptyState();
    // The buttons of an unchanged table would still refer to the last read.
    if (!this.isEditable && content.isEqualNode(this.#body.firstChild)) return;

    const scrolled = this.#body.firstElementChild?.scrollLeft ?? 0;
    replaceKeepingFocus(this.#body, content);
    content.scrollLeft = scrolled;
  }

  #emptyState() {
    const { read, byEntry } = this.#permissions.get(this.list) ?? {};
    if (!read) return emptyState("list", "Hidden", "You may not read these entries.");
    if (this.node.defaults.length > 0) return emptyState("list", "No entries", `The default is ${this.node.defaults.join(", ")}.`);
    return emptyState("list", "No entries", byEntry ? "The list has no entry that you may read." : "The list is empty.");
  }

  /** @type {(entry: Entry, index: number) => HTMLElement} */
  #actions({ path: target, data }, index) {
    const { entries, edits } = this.#page;
    const permissions = this.#permissions.get(target) ?? this.#permissions.get(this.list);
    const isNew = changeAround("create", target) !== undefined;
    const isMovable = this.node.orderedByUser && permissions?.update;

    const seen = this.node.kind === "list" ? { value: data, edits, sublistLimit: SUBLIST_LIMIT } : undefined;
    const others = entries.map(({ path }) => path).filter((path) => path !== target);
    /** @param {Pick<import("./draft.js").Edit, "where" | "point">} place */
    const move = async (place) => void (await stage({ operation: "move", target, ...place }));
    return div(
      "actions",
      (permissions?.delete || isNew) && rowButton("Delete", target, () => stage({ operation: "remove", target, seen })),
      isMovable && rowButton("Move…", target, () => moveEntry(target, this.node, others, move)),
      isMovable && index > 0 && rowButton("Move up", target, () => move({ where: "before", point: entries[index - 1].path })),
      isNew && badge("Added", "good"),
      preview.value.changes.some((change) => change.operation === "move" && change.target === target) && badge("Moved", "info"),
    );
  }
}

/** @type {(verb: string, target: string, action: () => unknown) => HTMLElement} */
const rowButton = (verb, target, action) =>
  button(verb, action, { class: "quiet", value: target, "aria-label": `${verb} ${keysOf(target).join(" ")}` });
