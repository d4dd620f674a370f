// Masks secrets until the user asks for them.

/** @import { SchemaNode } from "./schema.js" */
import { fill, html } from "./dom.js";
import { MASK, hasPrivateKey } from "./pem.js";
import { button } from "./widgets.js";

/** The secrets that the user has asked for in this view. They stay visible when it updates itself. */
export const revealed = /** @type {Set<string>} */ (new Set());

/**
 * `$0$` begins a password of which the agent stores a hash.
 * @type {(node: SchemaNode | undefined, value: unknown) => boolean}
 */
export const isSecret = (node, value) =>
  Boolean(node?.type?.secret) || (typeof value === "string" && (value.startsWith("$0$") || hasPrivateKey(value)));

/**
 * Returns a button that switches between showing and hiding.
 * @type {(name: string, isShown: boolean, show: (isShown: boolean) => void) => HTMLElement}
 */
export function revealButton(name, isShown, show) {
  const element = button("", () => set(!isShown), { class: "quiet" });
  /** @param {boolean} wanted */
  function set(wanted) {
    isShown = wanted;
    fill(element, isShown ? "Hide" : "Show");
    element.ariaLabel = `${element.textContent} ${name}`;
    show(isShown);
  }
  set(isShown);
  return element;
}

/** @type {(name: string, text: string) => HTMLElement} */
export function concealed(name, text) {
  const value = html("span", { class: "lines" });
  const toggle = revealButton(name, revealed.has(text), (isShown) => {
    if (isShown) revealed.add(text);
    else revealed.delete(text);
    fill(value, isShown ? text : MASK);
  });
  return html("span", {}, value, toggle);
}
