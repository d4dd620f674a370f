// Creates elements. Strings always become text nodes, so data are never read as markup.

/** @typedef {Node | string | false | null | undefined} Child */
/** @typedef {Record<string, string | number | boolean | undefined | ((event: Event) => unknown)>} Attributes */

/**
 * Replaces the children of an element. Children that are false or missing are left out.
 * @param {Element} element
 * @param {...(Child | Child[])} children
 */
export function fill(element, ...children) {
  element.replaceChildren(...children.flat().flatMap((child) => child || []));
}

/**
 * @template {Element} E
 * @param {E} element
 * @param {Attributes} attributes A function is a listener: `onclick` listens for `click`.
 * @param {(Child | Child[])[]} children
 */
function build(element, attributes, children) {
  for (const [name, value] of Object.entries(attributes)) {
    if (typeof value === "function") element.addEventListener(name.slice(2), value);
    else if (value !== false && value !== undefined) element.setAttribute(name, value === true ? "" : String(value));
  }
  fill(element, ...children);
  return element;
}

/**
 * @template {keyof HTMLElementTagNameMap} Tag
 * @param {Tag} tag
 * @param {Attributes} attributes
 * @param {...(Child | Child[])} children
 */
export function html(tag, attributes = {}, ...children) {
  return build(document.createElement(tag), attributes, children);
}

/** @type {(tag: string, attributes: Attributes, ...children: (Child | Child[])[]) => SVGElement} */
export const svg = (tag, attributes, ...children) =>
  build(document.createElementNS("http://www.w3.org/2000/svg", tag), attributes, children);

/** @type {(classes: string, ...children: (Child | Child[])[]) => HTMLElement} */
export const div = (classes, ...children) => html("div", { class: classes }, ...children);

/**
 * Replaces the content of an element. The focus goes to the same link or button in the new content, or to one for the same thing.
 * @type {(element: Element, content: Element) => void}
 */
export function replaceKeepingFocus(element, content) {
  const focused = element.contains(document.activeElement) ? document.activeElement : null;
  fill(element, content);
  if (!focused) return;

  const controls = /** @type {HTMLElement[]} */ ([...element.querySelectorAll("a, button, [tabindex]")]);
  /** @type {(name: string) => HTMLElement | undefined} */
  const withSame = (name) =>
    controls.find((control) => focused.hasAttribute(name) && control.getAttribute(name) === focused.getAttribute(name));
  (withSame("href") ?? withSame("aria-label") ?? withSame("value") ?? controls[0])?.focus({ preventScroll: true });
}

let lastId = 0;

export const uniqueId = () => `id-${++lastId}`;
