// The input element for a type, and the row of a form around it.

/** @import { SchemaNode } from "./schema.js" */
import { div, fill, html, uniqueId } from "./dom.js";
import { referredValues } from "./leafref.js";
import { isSecret, revealButton } from "./secrets.js";
import { PRESENT } from "./values.js";
import { badge } from "./widgets.js";

/** A longer menu is a field with suggestions, so that typing searches it. */
const MENU_ITEMS_MAX = 15;

/** @type {(node: SchemaNode) => string[]} */
const namedValues = ({ type }) =>
  type?.members.flatMap((member) => (member.encoding === "empty" ? PRESENT : (member.values ?? member.bits ?? []))) ?? [];

/** @type {(node: SchemaNode) => string} */
export const unsetText = ({ defaults }) => (defaults.length > 0 ? `${defaults.join(", ")} (default)` : "Not set");

/** @type {(node: SchemaNode, text: string, placeholder: string) => HTMLInputElement | HTMLSelectElement | HTMLTextAreaElement} */
function inputFor(node, text, placeholder) {
  const { type } = node;
  if (!type || /[\r\n]/.test(text)) return html("textarea", { rows: 5, placeholder, spellcheck: "false" });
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
 * Returns a field with several lines if they are pasted into an input, which would join them.
 * @type {(input: HTMLInputElement, pasted: string) => HTMLTextAreaElement | undefined}
 */
function areaFor(input, pasted) {
  if (!/[\r\n]/.test(pasted.trim())) return undefined;

  const area = html("textarea", { rows: 5 });
  for (const { name, value } of input.attributes) if (name !== "type" && name !== "list") area.setAttribute(name, value);
  area.value = input.value.slice(0, input.selectionStart ?? 0) + pasted + input.value.slice(input.selectionEnd ?? 0);
  return area;
}

/**
 * A browser converts all line breaks to LF. This restores those of the original text.
 * @type {(original: string, edited: string) => string}
 */
function withLineBreaksOf(original, edited) {
  if (edited === original.replace(/\r\n?/g, "\n")) return original;
  return original.includes("\r\n") ? edited.replaceAll("\n", "\r\n") : edited;
}

/** @type {(node: SchemaNode, label: HTMLElement, description: HTMLElement) => HTMLElement} */
export const about = (node, label, description) =>
  div("about", div("row", label, node.mandatory && badge("required"), caseBadges(node)), description);

/**
 * The row gets the event `change` when `entered` has a new text.
 * @param {SchemaNode} node
 * @param {string} path
 * @param {string} text
 * @param {boolean} isHidden True if the user may not read the value.
 */
export function control(node, path, text, isHidden = false) {
  let input = inputFor(node, text, isHidden ? "Hidden" : unsetText(node));
  input.id = uniqueId();
  input.value = text;
  const error = html("div", { id: uniqueId(), class: "field-error message small", "aria-live": "polite" });
  const description = html("div", { id: uniqueId(), class: "muted small" }, help(node.description));
  input.setAttribute("aria-describedby", `${error.id} ${description.id}`);

  let isShown = false;
  const reveal = revealButton(node.name, isShown, (wanted) => (isShown = wanted));
  function mask() {
    reveal.hidden = !isSecret(node, input.value);
    const isMasked = !reveal.hidden && !isShown;
    input.classList.toggle("masked", isMasked);
    if (input instanceof HTMLInputElement) input.type = isMasked ? "password" : "text";
  }
  reveal.addEventListener("click", mask);
  mask();

  /** @param {Event} event */
  function paste(event) {
    const area =
      input instanceof HTMLInputElement && areaFor(input, /** @type {ClipboardEvent} */ (event).clipboardData?.getData("text") ?? "");
    if (!area) return;

    event.preventDefault();
    const replaced = input;
    input = area;
    mask();
    replaced.replaceWith(area);
    area.focus();
    area.dispatchEvent(new Event("change", { bubbles: true }));
  }

  const row = html(
    "div",
    { class: "field", "data-path": path, oninput: mask, onpaste: paste },
    about(node, html("label", { for: input.id }, node.name), description),
    div(
      "entry",
      div("control", input, reveal),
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
  return { row, entered: () => withLineBreaksOf(text, input.value), explain };
}
