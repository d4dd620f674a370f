// Suggests values for a leafref. Predicates are ignored, so a suggestion can still be refused.

import { read, readAfter } from "./api.js";
import { draft } from "./draft.js";
import { nameOf, parentOf, stepsOf } from "./path.js";
import { describe, hasEntries } from "./schema.js";

const SUGGESTIONS_MAX = 100;

/** @type {(path: string, steps: string[], content?: string) => Promise<string[]>} */
async function follow(path, [step, ...rest], content) {
  if (step === undefined) return [];
  if (step === "..") return follow(parentOf(path), rest, content);
  // The path has the prefixes of its module, so all nodes with the name are tried.
  const nodes = (await describe(path)).children.filter((node) => node.name === nameOf(step));
  const found = await Promise.all(
    nodes.map((node) =>
      hasEntries(node) ? entries(`${path}/${node.step}`, node, rest, content) : follow(`${path}/${node.step}`, rest, content),
    ),
  );
  return found.flat();
}

/** @type {(list: string, node: import("./schema.js").SchemaNode, rest: string[], content?: string) => Promise<string[]>} */
async function entries(list, node, rest, content) {
  const key = rest
    .map(nameOf)
    .join("/")
    .replace(/^config\//, "");
  if (node.kind === "list" && !node.keys.includes(key)) return [];

  const query = { limit: SUGGESTIONS_MAX, fields: key };
  /** @type {any[]} */
  const found = (await (content ? readAfter(draft.value, list, query) : read(list, query))).value ?? [];
  return found.map((entry) => String(key ? entry[key] : entry));
}

/**
 * @param {string} leaf The path of the leaf that has the type.
 * @param {string} leafref
 * @param {string} [content] Configuration can refer only to configuration.
 */
export function referredValues(leaf, leafref, content) {
  return follow(leafref.startsWith("/") ? "" : leaf, stepsOf(leafref.replace(/\[[^\]]*\]|\s/g, "")), content);
}
