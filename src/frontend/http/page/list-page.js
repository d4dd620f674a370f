// Reads one page of a list or leaf-list, and applies the draft to it.

/** @import { SchemaNode } from "./schema.js" */
import { read, readOperational } from "./api.js";
import { draft } from "./draft.js";
import { entryOf, isOperational, listOf, stepsOf } from "./path.js";

/** @typedef {{path: string, data: any}} Entry */

export const PAGE_SIZE = 100;

/** A cell names this many entries of an inner list. */
export const NAMED_ENTRIES_MAX = 3;

/** @type {(entry: Entry, column: string) => unknown} */
export function valueAt({ path, data }, column) {
  const edit = !isOperational() && draft.value.find(({ target }) => target === `${path}/${column}`);
  return edit ? Object.values(edit.value ?? {})[0] : stepsOf(column).reduce((parent, step) => parent?.[step], data);
}

/** @type {(list: string, node: SchemaNode, offset: number) => Promise<{entries: Entry[], count: number, revision?: string, incomplete?: boolean}>} */
export async function readPage(list, node, offset) {
  const order = node.keys.length > 0 && !node.orderedByUser ? "natural" : undefined;
  const query = { limit: PAGE_SIZE, offset: offset || undefined, order, "sublist-limit": NAMED_ENTRIES_MAX + 1 };
  const found = isOperational() || !node.config ? readOperational(list, query) : read(list, { ...query, content: "config" });
  const { value = [], count = 0, revision, incomplete } = await found;
  /** @type {(data: any) => Entry} */
  const entry = (data) => ({ path: entryOf(list, node.kind === "list" ? node.keys.map((key) => data[key]) : [data]), data });
  // A list that the device reads in pieces has a count only on its last page.
  return { entries: value.map(entry), count: count || (value.length && Infinity), revision, incomplete };
}

/**
 * New entries appear at the end of every page.
 * @type {(list: string, stored: Entry[]) => Entry[]}
 */
export function withDraft(list, stored) {
  const entries = [...stored];
  /** @param {string} [path] */
  const position = (path) => entries.findIndex((entry) => entry.path === path);
  for (const { operation, target, value = {}, where, point } of draft.value.filter((edit) => listOf(edit.target) === list)) {
    if (operation === "create") entries.push({ path: target, data: Object.values(value)[0][0] });
    if (operation !== "move" || position(target) < 0 || (point && position(point) < 0)) continue;

    const moved = entries.splice(position(target), 1);
    const places = { first: 0, last: entries.length, before: position(point), after: position(point) + 1 };
    entries.splice(places[where ?? "last"], 0, ...moved);
  }
  return entries;
}
