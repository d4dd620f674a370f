// A list or leaf-list as a table with pages.

/** @import { Entry } from "./list-page.js" */
import { div, fill, html } from "./dom.js";
import { editAt, revert, stage } from "./draft.js";
import { addEntry, findEntry } from "./entry-dialogs.js";
import { PAGE_SIZE, columnsOf, readPage, valueAt, withDraft } from "./list-page.js";
import { keysOf, linkTo, nameOf } from "./path.js";
import { valueText } from "./values.js";
import { badge, button, card, emptyState, table } from "./widgets.js";

export class ListTable {
  #body = div("deferred");
  #range = html("div", { class: "muted small", role: "status" });
  #previous = button("Previous", () => this.#load(this.#offset - PAGE_SIZE));
  #next = button("Next", () => this.#load(this.#offset + PAGE_SIZE));
  #offset = 0;
  /** @type {string[]} */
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
  }

  async render() {
    const { list, node } = this;
    this.#columns = await columnsOf(list, node);
    await this.#load(0);
    /** @param {string} entry */
    const open = (entry) => (node.kind === "list" ? location.assign(linkTo(entry + this.rest)) : this.#show());
    return card(
      "Entries",
      this.#body,
      this.#range,
      this.#page.count > PAGE_SIZE && div("row", this.#previous, this.#next),
      node.keys.length > 0 && button("Find by key", () => findEntry(list, node, open)),
      node.config && button("Add entry", () => addEntry(list, node, open), { class: "primary" }),
    );
  }

  /** @param {number} offset */
  async #load(offset) {
    this.#page = await readPage(this.list, this.node, this.#columns, offset);
    this.#offset = offset;
    const { entries, count } = this.#page;
    const end = offset + entries.length;
    fill(this.#range, entries.length > 0 && `${(offset + 1).toLocaleString()}–${end.toLocaleString()} of ${count.toLocaleString()}`);
    this.#previous.disabled = offset === 0;
    this.#next.disabled = end >= count;
    this.#show();
  }

  #show() {
    const { node } = this;
    const entries = withDraft(this.list, this.#page.entries);
    const columns = this.#columns.filter((column) => entries.some((entry) => valueAt(entry, column) !== undefined));
    const titles = node.kind === "list" ? columns.map(nameOf) : [node.name];
    const rows = entries.map((entry, index) => {
      const [first, ...others] =
        node.kind === "list" ? columns.map((column) => valueText(valueAt(entry, column))) : [valueText(entry.data)];
      const cells = [node.keys.length > 0 ? html("a", { href: linkTo(entry.path + this.rest) }, first) : first, ...others];
      return node.config ? [...cells, this.#actions(entry.path, entries.slice(0, index))] : cells;
    });
    const nothing = emptyState(
      "list",
      "No entries",
      node.defaults.length > 0 ? `The default is ${node.defaults.join(", ")}.` : "The list is empty, or you may not read it.",
    );
    fill(this.#body, rows.length > 0 ? table(node.name, node.config ? [...titles, "Actions"] : titles, rows) : nothing);
  }

  /**
   * @param {string} target
   * @param {Entry[]} above
   */
  #actions(target, above) {
    const { revision } = this.#page;
    const operation = editAt(target)?.operation;
    if (operation === "remove")
      return div(
        "actions",
        this.#action("Restore", target, () => revert(target)),
        badge("Deleted", "bad"),
      );
    const point = this.node.orderedByUser && above.findLast(({ path }) => editAt(path)?.operation !== "remove")?.path;
    return div(
      "actions",
      this.#action("Delete", target, () => stage({ operation: "remove", target, revision })),
      point && this.#action("Move up", target, () => stage({ operation: "move", target, where: "before", point, revision })),
      operation === "create" && badge("Added", "good"),
    );
  }

  /**
   * Returns a button that changes the draft. The focus stays in its row.
   * @param {string} verb
   * @param {string} target
   * @param {() => void} change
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
