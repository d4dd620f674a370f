// The input element for a type, and the row of a form around it.

/** @import { SchemaNode } from "./schema.js" */
import { div, fill, html, uniqueId } from "./dom.js";
import { referredValues } from "./leafref.js";
import { PRESENT } from "./values.js";
import { badge } from "./widgets.js";

/** A longer menu is a field with suggestions, so that typing searches it. */
const MENU_ITEMS_MAX = 15;

/** @type {(node: SchemaNode) => string[]} */
const namedValues = ({ type }) =>
  type?.members.flatMap((member) => (member.encoding === "empty" ? PRESENT : (member.values ?? member.bits ?? []))) ?? [];

/** @type {(node: SchemaNode, text: string) => HTMLInputElement | HTMLSelectElement | HTMLTextAreaElement} */
function inputFor(node, text) {
  const { type, defaults } = node;
  const placeholder = defaults.length > 0 ? `${defaults.join(", ")} (default)` : "Not set";
  if (!type || text.includes("\n")) return html("textarea", { rows: 5, placeholder, spellcheck: "false" });
  const isMenu = type.members.every((member) => member.values || member.encoding === "empty");
  if (isMenu && namedValues(node).length <= MENU_ITEMS_MAX) {
    return html(
      "select",
      {},
      html("option", { value: "" }, placeholder),
      namedValues(node).map((value) => html("option", { value }, value)),
    );
  }
  return html("input", {
    type: type.secret ? "password" : "text",
    placeholder,
    autocomplete: type.secret ? "new-password" : "off",
    spellcheck: "false",
  });
}

/** @type {(input: HTMLInputElement, node: SchemaNode, path: string) => HTMLElement | null} */
function suggestions(input, node, path) {
  const leafref = node.type?.leafref;
  if (!leafref && namedValues(node).length === 0) return null;
  const list = html("datalist", { id: uniqueId() });
  async function load() {
    const values = leafref ? await referredValues(path, leafref, node.config ? "config" : undefined).catch(() => []) : namedValues(node);
    fill(
      list,
      [...new Set(values)].map((value) => html("option", { value })),
    );
  }
  input.setAttribute("list", list.id);
  input.addEventListener("focus", load, { once: true });
  return list;
}

/** @param {SchemaNode} node */
function typeHint({ type, units }) {
  if (!type) return "JSON";
  const bits = type.members[0]?.bits;
  return bits
    ? `Any of these, with spaces: ${bits.join(" ")}`
    : [units && `In ${units}`, type.name, type.text !== "text" && type.text].filter(Boolean).join(" · ");
}

/**
 * Shows the first sentence of a long description, and the rest on request.
 * @param {string} description
 */
export function help(description) {
  const text = description.replace(/\s+/g, " ").trim();
  const end = text.search(/\. [A-Z]/) + 1;
  return text.length < 160 || end === 0
    ? text
    : html("details", { class: "help" }, html("summary", {}, text.slice(0, end)), text.slice(end));
}

/** @type {(node: SchemaNode) => HTMLElement[]} */
export const caseBadges = (node) => node.cases.map((it) => badge(`${it.choice}: ${it.case}`));

/**
 * @param {SchemaNode} node
 * @param {string} path
 * @param {string} text
 */
export function control(node, path, text) {
  const input = inputFor(node, text);
  input.id = uniqueId();
  input.value = text;
  const error = html("div", { id: uniqueId(), class: "field-error message small", "aria-live": "polite" });
  const description = html("div", { id: uniqueId(), class: "muted small" }, help(node.description));
  input.setAttribute("aria-describedby", `${error.id} ${description.id}`);
  const row = html(
    "div",
    { class: "field", "data-path": path },
    div(
      "about",
      div("row", html("label", { for: input.id }, node.name), node.mandatory && badge("required"), caseBadges(node)),
      description,
    ),
    div(
      "entry",
      input,
      input instanceof HTMLInputElement && suggestions(input, node, path),
      error,
      !(input instanceof HTMLSelectElement) && div("muted small excerpt", typeHint(node)),
    ),
  );
  /** @param {string} message */
  function explain(message) {
    fill(error, message);
    input.ariaInvalid = message ? "true" : null;
  }
  return { row, input, explain };
}
