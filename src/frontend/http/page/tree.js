// The models as a tree that loads on demand, and the search for names and values.

/** @import { SchemaNode } from "./schema.js" */
import { div, fill, html } from "./dom.js";
import { readShown } from "./draft-data.js";
import { preview } from "./draft.js";
import { isExcluded } from "./excluded.js";
import { icon } from "./icons.js";
import { cluster } from "./live.js";
import { currentPath, isOperational, isWithin, linkTo, nameOf, parentOf, withKeysOf, withoutKeys } from "./path.js";
import { MASK } from "./pem.js";
import { childrenWithData, markData, withoutObsolete } from "./presence.js";
import { describe, isField, isWrapper, nodeAt, search } from "./schema.js";
import { isSecret } from "./secrets.js";
import { button, deferred } from "./widgets.js";

const TYPING_PAUSE_MS = 150;

/** @type {(path: string, node: SchemaNode, label: string, signal: AbortSignal) => HTMLElement} */
function branch(path, node, label, signal) {
  const link = html("a", { title: node.module, class: !node.config && !isOperational() && "muted" }, label);
  const children = html("div", { class: "branches", hidden: true });
  const toggle = button(icon("chevron"), () => expand(Boolean(children.hidden)), {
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
    mark();
  }
  let markedRevision = cluster.value?.revision;
  function mark() {
    markedRevision = cluster.value?.revision;
    const parent = () => parentOf(withKeysOf(path, currentPath()));
    const asked = parent();
    childrenWithData(asked).then((steps) => markData(link, steps.includes(node.step)));
    isExcluded(asked, node).then((isHidden) => asked === parent() && (item.hidden = isHidden && !link.ariaCurrent));
  }
  const item = html("li", {}, div("branch", toggle, link), children);
  preview.addEventListener("change", mark, { signal });
  cluster.addEventListener("change", () => markedRevision !== cluster.value?.revision && !isOperational() && mark(), { signal });
  addEventListener("hashchange", followAddress, { signal });
  followAddress();
  return item;
}

/** @type {(path: string, signal: AbortSignal) => HTMLElement} */
function level(path, signal) {
  return deferred(async () => {
    const children = await withoutObsolete(withKeysOf(path, currentPath()), (await describe(path)).children);
    const nodes = children.filter((node) => !isField(node) && !isWrapper(node));
    nodes.sort((a, b) => (isOperational() ? 0 : Number(b.config) - Number(a.config)) || a.name.localeCompare(b.name));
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

/** @type {(path: string, title: string) => HTMLElement} */
function match(path, title) {
  const place = decodeURIComponent(path.replace(/\/[\w.-]+:/g, "/"));
  return html("a", { class: "match", href: linkTo(path) }, html("strong", {}, title), div("muted small", place));
}

/** @param {string} text */
async function valueMatches(text) {
  /** @type {{matches: {path: string, value: string}[], more: boolean}} */
  const { matches, more } = (await readShown("", { search: text })).value;
  const links = await Promise.all(matches.map(async ({ path, value }) => match(path, isSecret(await nodeAt(path), value) ? MASK : value)));
  return links.length > 0 ? [...links, more && div("padded muted", "There are more.")] : div("padded muted", "No value has this text.");
}

/** @param {string} text */
async function nameMatches(text) {
  const links = (await search(text)).map((path) => match(path, nameOf(path)));
  return links.length > 0 ? links : div("padded muted", "No node of the models has this name.");
}

/** @type {(text: string) => HTMLElement[]} */
const results = (text) => [
  html("h2", {}, "Values"),
  deferred(() => valueMatches(text)),
  html("h2", {}, "Names in the models"),
  deferred(() => nameMatches(text)),
];

/** @param {AbortSignal} signal */
export function tree(signal) {
  const top = level("", signal);
  const content = div("tree-content", top);
  const input = html("input", { type: "search", placeholder: "Search values and names", "aria-label": "Search values and names" });
  let timer = 0;
  input.addEventListener("input", () => {
    clearTimeout(timer);
    const text = input.value.trim();
    timer = setTimeout(() => fill(content, text ? results(text) : top), TYPING_PAUSE_MS);
  });
  content.addEventListener("click", ({ target }) => {
    if (!(target instanceof Element && target.closest(".match"))) return;
    input.value = "";
    fill(content, top);
  });
  return html("nav", { class: "tree", "aria-label": "Models" }, input, content);
}
