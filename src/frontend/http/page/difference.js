// Shows data as lines, and a change as removed and added ones.

import { div, html } from "./dom.js";
import { valueText } from "./values.js";
import { badge, button } from "./widgets.js";

/**
 * @typedef {{
 *   operation: keyof typeof KINDS, target: string, before?: unknown, after?: unknown, where?: string, point?: string, member?: string
 * }} Change
 */

const LINES_MAX = 200;
const CHANGES_PER_PAGE = 100;
const KINDS = /** @type {const} */ ({
  create: ["Added", "good"],
  replace: ["Changed", "info"],
  move: ["Moved", "info"],
  delete: ["Deleted", "bad"],
  remove: ["Deleted", "bad"],
});

/** @type {(data: object, indent?: string) => string[]} */
export function dataLines(data, indent = "") {
  const members = Object.entries(data).filter(([member]) => !member.startsWith("@"));
  return members.flatMap(([member, values]) =>
    [values].flat().flatMap((value) => {
      const name = indent + member.split(":").at(-1);
      if (value === null) return name;
      // The agent stores a hash of such a password.
      if (typeof value === "string" && value.startsWith("$0$")) return `${name} ••••••••`;
      return typeof value === "object" ? [`${name} {`, ...dataLines(value, `${indent}  `), `${indent}}`] : `${name} ${valueText(value)}`;
    }),
  );
}

/** @type {(data: object) => HTMLElement} */
export const dataText = (data) => html("pre", { class: "code text", tabindex: 0 }, dataLines(data).join("\n"));

/** @type {(tag: "del" | "ins", data: unknown) => HTMLElement[]} */
function side(tag, data) {
  const all = dataLines(data ?? {});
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
    operation === "move" && div("code muted", point ? `${where} ${point}` : `to the ${where === "last" ? "last" : "first"} place`),
  );
}

/** @type {(changes: Change[]) => HTMLElement[]} */
export function differences(changes) {
  const shown = changes.slice(0, CHANGES_PER_PAGE).map((change) => difference(change));
  const rest = changes.slice(CHANGES_PER_PAGE);
  const more = div(
    "padded",
    button(`Show more (${rest.length.toLocaleString()})`, () => more.replaceWith(...differences(rest))),
  );
  return rest.length > 0 ? [...shown, more] : shown;
}
