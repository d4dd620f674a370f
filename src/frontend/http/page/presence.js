// Finds out which children of a node have data.

import { cacheKey, readShown } from "./draft-data.js";
import { keysOf, prefixesOf } from "./path.js";
import { describe, hasEntries } from "./schema.js";

const KEPT_MS = 5000;
const SAMPLE_ENTRIES = 20;

/** @type {Map<string, Promise<string[]>>} */
const known = new Map();

/** @param {string} path */
export async function firstListWithoutKeys(path) {
  const places = await Promise.all(prefixesOf(path).map(async (prefix) => ({ prefix, ...(await describe(prefix)) })));
  return places.find(({ prefix, node }) => node && hasEntries(node) && keysOf(prefix).length === 0);
}

/** @param {string} path */
async function find(path) {
  const list = await firstListWithoutKeys(path);
  if (list && list.prefix !== path) return [];

  const { value = {} } = await readShown(path, { "sublist-limit": 1, limit: list && SAMPLE_ENTRIES });
  return [value].flat().flatMap(Object.keys);
}

/**
 * Returns the steps of the children with data. For a list, its first entries count.
 * @param {string} path
 */
export function childrenWithData(path) {
  const key = cacheKey(path);
  const cached = known.get(key);
  if (cached) return cached;

  // The marks are only a help, so a failure leaves them out.
  const steps = find(path).catch(() => /** @type {string[]} */ ([]));
  known.set(key, steps);
  setTimeout(() => known.delete(key), KEPT_MS);
  return steps;
}

/**
 * Keeps an obsolete child only while it has data, so that these can be seen and deleted.
 * @type {(path: string, children: import("./schema.js").SchemaNode[]) => Promise<import("./schema.js").SchemaNode[]>}
 */
export async function withoutObsolete(path, children) {
  const steps = children.some((child) => child.obsolete) ? await childrenWithData(path) : [];
  return children.filter((child) => !child.obsolete || steps.includes(child.step));
}

/** @type {(element: HTMLElement, hasData: boolean) => void} */
export function markData(element, hasData) {
  element.classList.toggle("has-data", hasData);
  element.setAttribute("aria-description", hasData ? "has data" : "");
}
