// Shows a change as removed and added lines.

import { div, html } from "./dom.js";
import { valueText } from "./values.js";
import { badge } from "./widgets.js";

/**
 * @typedef {{
 *   operation: keyof typeof KINDS, target: string, before?: unknown, after?: unknown, where?: string, point?: string, member?: string
 * }} Change
 */

const LINES_MAX = 200;
const KINDS = /** @type {const} */ ({
  create: ["Added", "good"],
  replace: ["Changed", "info"],
  move: ["Moved", "info"],
  delete: ["Deleted", "bad"],
  remove: ["Deleted", "bad"],
});

/** @type {(data: object, indent: string) => string[]} */
function lines(data, indent) {
  return Object.entries(data).flatMap(([member, values]) =>
    [values].flat().flatMap((value) => {
      const name = indent + member.split(":").at(-1);
      if (value === null) return name;
      return typeof value === "object" ? [`${name} {`, ...lines(value, `${indent}  `), `${indent}}`] : `${name} ${valueText(value)}`;
    }),
  );
}

/** @type {(tag: "del" | "ins", data: unknown) => HTMLElement[]} */
function side(tag, data) {
  const all = lines(data ?? {}, "");
  const shown = all.length > LINES_MAX ? [...all.slice(0, LINES_MAX), `… ${(all.length - LINES_MAX).toLocaleString()} more lines`] : all;
  return shown.map((line) => html(tag, { class: tag === "ins" ? "code good" : "code bad" }, line));
}

/** @type {(change: Change, action?: HTMLElement) => HTMLElement} */
export function difference({ operation, target, before, after, where = "after", point, member }, action) {
  const [text, tone] = KINDS[operation];
  return div(
    "difference",
    div("row", badge(text, tone), div("code grow", target), member && badge(`only ${member}`), action),
    side("del", before),
    side("ins", after),
    operation === "move" && div("code muted", point ? `${where} ${point}` : "to the first place"),
  );
}
