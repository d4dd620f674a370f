// Reads one page of a list or leaf-list, and applies the draft to it.

/** @import { SchemaNode } from "./schema.js" */
import { read } from "./api.js";
import { draft } from "./draft.js";
import { entryOf, listOf, stepsOf } from "./path.js";
import { describe, isWrapper } from "./schema.js";

/** @typedef {{path: string, data: any}} Entry */

export const PAGE_SIZE = 100;
const COLUMNS_MAX = 5;

/**
 * Returns the relative paths of the columns. An entry without keys has no address, so its row shows all that it has.
 * @type {(list: string, node: SchemaNode) => Promise<string[]>}
 */
export async function columnsOf(list, node) {
  const { children } = await describe(list);
  if (node.keys.length === 0) return children.map((child) => child.step);
  /** @type {(nodes: SchemaNode[]) => string[]} */
  const leafs = (nodes) =>
    nodes.filter((it) => it.kind === "leaf" && !it.type?.secret && !node.keys.includes(it.step)).map((it) => it.step);
  const wrapper = children.find(isWrapper)?.step;
  const wrapped = wrapper ? leafs((await describe(`${list}/${wrapper}`)).children).map((step) => `${wrapper}/${step}`) : [];
  return [...node.keys, ...[...leafs(children), ...wrapped].slice(0, COLUMNS_MAX)];
}

/** @type {(entry: Entry, column: string) => unknown} */
export function valueAt({ path, data }, column) {
  const edit = draft.value.find(({ target }) => target === `${path}/${column}`);
  return edit ? Object.values(edit.value ?? {})[0] : stepsOf(column).reduce((parent, step) => parent?.[step], data);
}

/** @type {(list: string, node: SchemaNode, columns: string[], offset: number) => Promise<{entries: Entry[], count: number, revision?: string}>} */
export async function readPage(list, node, columns, offset) {
  const fields = node.keys.length > 0 ? columns.join(";") : undefined;
  const { value = [], count = 0, revision } = await read(list, { limit: PAGE_SIZE, offset: offset || undefined, fields });
  /** @type {(data: any) => Entry} */
  const entry = (data) => ({ path: entryOf(list, node.kind === "list" ? node.keys.map((key) => data[key]) : [data]), data });
  return { entries: value.map(entry), count, revision };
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
    if (operation === "move" && position(target) >= 0 && position(point) >= 0) {
      const moved = entries.splice(position(target), 1);
      entries.splice(position(point) + (where === "after" ? 1 : 0), 0, ...moved);
    }
  }
  return entries;
}
