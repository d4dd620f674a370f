// Shows data as lines, and a change as removed and added ones.

/** @import { Child } from "./dom.js" */
import { div, html } from "./dom.js";
import { parentOf, withoutKeys } from "./path.js";
import { MASK, withoutPrivateKeys } from "./pem.js";
import { childrenOf, nodeAt, nodeNamed } from "./schema.js";
import { concealed, isSecret } from "./secrets.js";
import { inputText } from "./values.js";
import { badge, button, deferred } from "./widgets.js";

/**
 * @typedef {{
 *   operation: keyof typeof KINDS, target: string, before?: unknown, after?: unknown, point?: string, member?: string
 * }} Change
 */

/** @typedef {{text: string, secret?: string}} Line A secret follows the text. */

/** Data without a model, as in anydata, have only their names to go by. */
const SECRET_NAME = /(key|password|passphrase|psk|secret)$/;

const SCHEMA_PATH = /^(\/\w[\w.:-]*)+$/;

const LINES_MAX = 200;
const CHANGES_PER_PAGE = 100;
const KINDS = /** @type {const} */ ({
  create: ["Added", "good"],
  replace: ["Changed", "info"],
  move: ["Moved", "info"],
  delete: ["Deleted", "bad"],
});

/**
 * Converts an instance-identifier (RFC 7951, 6.11) to a path of the schema.
 * @type {(identifier: string) => string}
 */
const withoutPredicates = (identifier) => identifier.replace(/\[[^=\]]*=(?:'[^']*'|"[^"]*"|concat\((?:'[^']*'|"[^"]*"|,)*\))\]/g, "");

/**
 * Returns a path for reading. That of an entry of a leaf-list contains its value, which can be secret.
 * @type {(text: string, path: string) => Promise<string>}
 */
export async function shownPath(text, path) {
  const node = await nodeAt(path);
  return node?.kind === "leaf-list" && node.type?.secret ? `${withoutKeys(path)}=${MASK}` : withoutPrivateKeys(text);
}

/** @type {(name: string, text: string, indent: string) => Line[]} */
function valueLines(name, text, indent) {
  if (!text.includes("\n")) return [{ text: `${name} ${text}` }];
  const lines = text.replace(/\r?\n$/, "").split(/\r?\n/);
  return [{ text: name }, ...lines.map((line) => ({ text: `${indent}  ${line}` }))];
}

/**
 * @param {string | null} parent The path of the node that has the data, or null if they have no model.
 * @param {object} data
 * @param {(value: string) => boolean} isLeftOut
 * @returns {Promise<Line[]>}
 */
export async function dataLines(parent, data, isLeftOut = () => false, indent = "") {
  const nodes = parent === null ? [] : await childrenOf(parent);
  const members = Object.entries(data).filter(([member]) => !member.startsWith("@"));
  const parts = members.flatMap(([member, values]) => {
    const node = nodeNamed(nodes, member);
    const name = indent + member.split(":").at(-1);
    const path = parent === null || node?.kind.startsWith("any") ? null : `${parent}/${node?.step ?? member}`;

    return [values].flat().map(async (value) => {
      if (value === null) return [{ text: name }];
      if (typeof value === "object")
        return [{ text: `${name} {` }, ...(await dataLines(path, value, isLeftOut, `${indent}  `)), { text: `${indent}}` }];
      if (isSecret(node, value) || (!node && SECRET_NAME.test(name))) return [{ text: `${name} `, secret: inputText(value) }];
      if (typeof value === "string" && isLeftOut(value)) return [];

      const text = inputText(value);
      const target = withoutPredicates(text);
      return valueLines(name, target !== text && SCHEMA_PATH.test(target) ? await shownPath(text, target) : text, indent);
    });
  });
  return (await Promise.all(parts)).flat();
}

/** @type {(lines: Line[]) => Child[]} */
export function linesContent(lines) {
  // Plain lines are joined, because a long text would have too many nodes.
  const content = /** @type {Child[]} */ ([]);
  let plain = "";
  for (const [index, { text, secret }] of lines.entries()) {
    plain += index > 0 ? `\n${text}` : text;
    if (!secret) continue;
    content.push(plain, concealed(text.trim(), secret));
    plain = "";
  }
  return [...content, plain];
}

/** @type {(lines: Line[]) => HTMLElement} */
export const dataText = (lines) => html("pre", { class: "code text", tabindex: 0 }, linesContent(lines));

/** @type {(lines: Line[], max: number) => Line[]} */
export const firstLines = (lines, max) =>
  lines.length > max ? [...lines.slice(0, max), { text: `… ${(lines.length - max).toLocaleString()} more lines` }] : lines;

/** @type {(tag: "del" | "ins", parent: string, data: unknown) => Promise<HTMLElement[]>} */
async function side(tag, parent, data) {
  const lines = firstLines(await dataLines(parent, data ?? {}), LINES_MAX);
  return lines.map((line) => html(tag, { class: tag === "ins" ? "code good" : "code bad" }, linesContent([line])));
}

/**
 * @param {Change} change
 * @param {...Child} extras Badges and buttons.
 */
export function difference(change, ...extras) {
  const { operation, target, before, after, point, member } = change;
  // A preview of the draft has paths as in URLs. Other targets have predicates.
  const isUrl = "causes" in change;
  const path = isUrl ? target : withoutPredicates(target);
  /** @type {(text: string) => Promise<string>} */
  const readable = (text) => shownPath(isUrl ? decodeURIComponent(text) : text, path);
  const [text, tone] = KINDS[operation];

  async function load() {
    const place = point ? `after ${await readable(point)}` : "to the first place";
    return [
      div("row", badge(text, tone), div("code grow", await readable(target)), member && badge(`only ${member}`), extras),
      ...(await side("del", parentOf(path), before)),
      ...(await side("ins", parentOf(path), after)),
      operation === "move" && div("code muted", place),
    ];
  }
  return deferred(load, "difference");
}

/** @type {<C extends Change>(changes: C[], extras?: (change: C) => Child[]) => HTMLElement[]} */
export function differences(changes, extras = () => []) {
  const shown = changes.slice(0, CHANGES_PER_PAGE).map((change) => difference(change, ...extras(change)));
  const rest = changes.slice(CHANGES_PER_PAGE);
  const more = div(
    "padded",
    button(`Show more (${rest.length.toLocaleString()})`, () => more.replaceWith(...differences(rest, extras))),
  );
  return rest.length > 0 ? [...shown, more] : shown;
}
