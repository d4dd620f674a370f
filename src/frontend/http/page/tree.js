// The models as a tree that loads on demand, and the search in it.

/** @import { SchemaNode } from "./schema.js" */
import { div, fill, html } from "./dom.js";
import { icon } from "./icons.js";
import { currentPath, isWithin, linkTo, nameOf, withKeysOf, withoutKeys } from "./path.js";
import { describe, isField, isWrapper, search } from "./schema.js";
import { button, deferred } from "./widgets.js";

const TYPING_PAUSE_MS = 200;

/** @type {(path: string, node: SchemaNode, label: string, signal: AbortSignal) => HTMLElement} */
function branch(path, node, label, signal) {
  const link = html("a", { title: node.module, class: !node.config && "muted" }, label);
  const children = html("div", { class: "branches", hidden: true });
  const toggle = button(icon("chevron"), () => expand(children.hidden), {
    "aria-label": `Children of ${label}`,
    "aria-expanded": "false",
    disabled: node.kind === "leaf-list",
  });
  /** @param {boolean} isOpen */
  function expand(isOpen) {
    children.hidden = !isOpen;
    toggle.ariaExpanded = String(isOpen);
    if (isOpen && !children.firstChild) fill(children, level(path, signal));
  }
  function followAddress() {
    const shown = withoutKeys(currentPath());
    link.href = linkTo(withKeysOf(path, currentPath()));
    link.ariaCurrent = shown === path ? "page" : null;
    if (isWithin(shown, path)) expand(true);
  }
  addEventListener("hashchange", followAddress, { signal });
  followAddress();
  return html("li", {}, div("branch", toggle, link), children);
}

/** @type {(path: string, signal: AbortSignal) => HTMLElement} */
function level(path, signal) {
  return deferred(async () => {
    const nodes = (await describe(path)).children.filter((node) => !isField(node) && !isWrapper(node));
    nodes.sort((a, b) => Number(b.config) - Number(a.config) || a.name.localeCompare(b.name));
    /** @param {SchemaNode} node */
    const label = (node) =>
      nodes.some((other) => other !== node && other.name === node.name) ? `${node.name} (${node.module})` : node.name;
    return html(
      "ul",
      {},
      nodes.map((node) => branch(`${path}/${node.step}`, node, label(node), signal)),
    );
  });
}

/** @param {string} text */
async function matches(text) {
  const links = (await search(text)).map((path) =>
    html("a", { class: "match", href: linkTo(path) }, html("strong", {}, nameOf(path)), div("muted small", path)),
  );
  return links.length > 0 ? links : div("padded muted", "No node of the models has this name.");
}

/** @param {AbortSignal} signal */
export function tree(signal) {
  const top = level("", signal);
  const content = div("tree-content", top);
  const input = html("input", { type: "search", placeholder: "Search the models", "aria-label": "Search the models" });
  let timer = 0;
  input.addEventListener("input", () => {
    clearTimeout(timer);
    const text = input.value.trim();
    timer = setTimeout(() => fill(content, text ? deferred(() => matches(text)) : top), TYPING_PAUSE_MS);
  });
  content.addEventListener("click", ({ target }) => {
    if (!(target instanceof Element && target.closest(".match"))) return;
    input.value = "";
    fill(content, top);
  });
  return html("nav", { class: "tree", "aria-label": "Models" }, input, content);
}
