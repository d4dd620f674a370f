// A list or leaf-list as a table with pages. A table of state updates itself.

/** @import { Column } from "./columns.js" */
/** @import { Entry } from "./list-page.js" */
import { chooseColumns, columnsOf, pathsWithData } from "./columns.js";
import { Meter } from "./counters.js";
import { div, fill, html } from "./dom.js";
import { draft, editAt, revert, stage } from "./draft.js";
import { addEntry, findEntry, moveEntry } from "./entry-dialogs.js";
import { NAMED_ENTRIES_MAX, PAGE_SIZE, readPage, valueAt, withDraft } from "./list-page.js";
import { isOperational, keysOf, linkTo } from "./path.js";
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
  #meter = new Meter();
  #offset = 0;
  #readAt = 0;
  /** @type {Column[]} */
  #columns = [];
  /** @type {Awaited<ReturnType<typeof readPage>>} */
  #page = { entries: [], count: 0 };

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
    await this.#load(0);
    if (!this.isEditable) {
      const report = (/** @type {unknown} */ error) => fill(this.#outcome, error !== undefined && errorNotice(error));
      poll(
        () => this.#body.isConnected,
        () => this.#load(this.#offset),
        report,
      );
    }

    /** @param {string} entry */
    const open = (entry) => (node.kind === "list" ? location.assign(linkTo(entry + this.rest)) : this.#show());
    const choose = () => {
      const paths = pathsWithData(node, this.#entries()).slice(node.keys.length);
      chooseColumns(list, paths, this.#columns, () => this.#load(this.#offset));
    };
    return card(
      "Entries",
      div("deferred", this.#outcome, this.#body),
      this.#range,
      this.#page.count > PAGE_SIZE && div("row", this.#previous, this.#next),
      node.kind === "list" && this.#page.count > 0 && button("Columns", choose),
      node.keys.length > 0 && button("Find by key", () => findEntry(list, node, open)),
      this.isEditable && button("Add entry", () => addEntry(list, node, open), { class: "primary" }),
    );
  }

  #entries() {
    return this.isEditable ? withDraft(this.list, this.#page.entries) : this.#page.entries;
  }

  /** @param {number} offset */
  async #load(offset) {
    this.#offset = offset;
    const page = await readPage(this.list, this.node, offset);
    // The user has turned the page meanwhile.
    if (offset !== this.#offset) return;

    this.#page = page;
    this.#readAt = performance.now();
    if (this.node.kind === "list") this.#columns = await columnsOf(this.list, this.node, this.#entries());

    const { entries, count } = page;
    const end = offset + entries.length;
    const total = count < Infinity ? ` of ${count.toLocaleString()}` : "";
    fill(
      this.#range,
      entries.length > 0 && `${(offset + 1).toLocaleString()}–${end.toLocaleString()}${total}`,
      page.incomplete && incompleteBadge(),
    );
    this.#previous.disabled = offset === 0;
    this.#next.disabled = end >= count;
    this.#show();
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

  #show() {
    const { node } = this;
    const entries = this.#entries();
    const titles = node.kind === "list" ? this.#columns.map(({ title }) => title) : [node.name];
    const rows = entries.map((entry, index) => {
      const [first, ...others] = node.kind === "list" ? this.#columns.map((column) => this.#cell(entry, column)) : [valueText(entry.data)];
      const cells = [node.keys.length > 0 ? html("a", { href: linkTo(entry.path + this.rest) }, first) : first, ...others];
      return this.isEditable ? [...cells, this.#actions(entry.path, entries, index)] : cells;
    });

    const hint = node.defaults.length > 0 ? `The default is ${node.defaults.join(", ")}.` : "The list is empty, or you may not read it.";
    const content =
      rows.length > 0 ? table(node.name, this.isEditable ? [...titles, "Actions"] : titles, rows) : emptyState("list", "No entries", hint);
    if (content.isEqualNode(this.#body.firstChild)) return;

    const scrolled = this.#body.firstElementChild?.scrollLeft ?? 0;
    fill(this.#body, content);
    content.scrollLeft = scrolled;
  }

  /** @type {(target: string, entries: Entry[], index: number) => HTMLElement} */
  #actions(target, entries, index) {
    const { revision } = this.#page;
    const operation = editAt(target)?.operation;
    if (operation === "remove")
      return div(
        "actions",
        this.#action("Restore", target, () => revert(target)),
        badge("Deleted", "bad"),
      );

    const others = entries.map(({ path }) => path).filter((path) => path !== target && editAt(path)?.operation !== "remove");
    const above = entries.slice(0, index).findLast(({ path }) => others.includes(path))?.path;
    /** @param {Pick<import("./draft.js").Edit, "where" | "point">} place */
    const move = (place) => {
      stage({ operation: "move", target, revision, ...place });
      this.#show();
    };
    const isMovable = this.node.orderedByUser;
    return div(
      "actions",
      this.#action("Delete", target, () => stage({ operation: "remove", target, revision })),
      isMovable && this.#action("Move…", target, () => moveEntry(target, this.node, others, move)),
      isMovable && above && this.#action("Move up", target, () => move({ where: "before", point: above })),
      operation === "create" && badge("Added", "good"),
      draft.value.some((edit) => edit.operation === "move" && edit.target === target) && badge("Moved", "info"),
    );
  }

  /**
   * Returns a button that changes the draft. The focus stays in its row.
   * @param {string} verb
   * @param {string} target
   * @param {() => unknown} change
   */
  #action(verb, target, change) {
    const act = () => {
      change();
      this.#show();
      [...this.#body.querySelectorAll("button")].findLast((it) => it.value === target)?.focus();
    };
    return button(verb, act, { class: "quiet", value: target, "aria-label": `${verb} ${keysOf(target).join(" ")}` });
  }
}
