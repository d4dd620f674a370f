// Reads one page of a list or leaf-list.

/** @import { SchemaNode } from "./schema.js" */
import { readOperational } from "./api.js";
import { readShown, shownEdits } from "./draft-data.js";
import { entryOf, stepsOf } from "./path.js";

/**
 * @typedef {{path: string, data: any}} Entry
 * @typedef {{entries: Entry[], count: number, edits: import("./draft.js").Edit[], incomplete?: boolean}} Page
 */

export const PAGE_SIZE = 100;

/** A cell names this many entries of an inner list. */
export const NAMED_ENTRIES_MAX = 3;

/** One more entry tells that a cell does not name all. */
export const SUBLIST_LIMIT = NAMED_ENTRIES_MAX + 1;

/** @type {(entry: Entry, column: string) => unknown} */
export const valueAt = ({ data }, column) => stepsOf(column).reduce((parent, step) => parent?.[step], data);

/** @type {(list: string, node: SchemaNode, offset: number) => Promise<Page>} */
async function readPage(list, node, offset) {
  const order = node.keys.length > 0 && !node.orderedByUser ? "natural" : undefined;
  const query = { limit: PAGE_SIZE, offset: offset || undefined, order, "sublist-limit": SUBLIST_LIMIT };
  const edits = shownEdits();
  const { value = [], count = 0, incomplete } = await (node.config ? readShown(list, query) : readOperational(list, query));
  /** @type {(data: any) => Entry} */
  const entry = (data) => ({ path: entryOf(list, node.kind === "list" ? node.keys.map((key) => data[key]) : [data]), data });
  // A list that the device reads in pieces has a count only on its last page.
  return { entries: value.map(entry), count: count || (value.length && Infinity), edits, incomplete };
}

/**
 * Reads the page at the offset, or the last one if the list has become shorter.
 * @type {(list: string, node: SchemaNode, offset: number) => Promise<Page & {offset: number}>}
 */
export async function readExistingPage(list, node, offset) {
  const page = await readPage(list, node, offset);
  if (page.entries.length > 0 || offset === 0) return { ...page, offset };

  const first = await readPage(list, node, 0);
  const last = Math.min(offset - PAGE_SIZE, PAGE_SIZE * Math.floor((first.count - 1) / PAGE_SIZE));
  return last > 0 ? readExistingPage(list, node, last) : { ...first, offset: 0 };
}
