// The tree of the models beside the data at the current path, of running or of the operational datastore.

import { unconfirmed } from "./countdown.js";
import { div, fill, html } from "./dom.js";
import { nodePanel } from "./node-panel.js";
import { currentPath, isOperational, linkTo } from "./path.js";
import { tree } from "./tree.js";
import { deferred } from "./widgets.js";

/** @param {AbortSignal} signal */
export function configurationView(signal) {
  const panel = html("div", { class: "panel", tabindex: -1 });
  const isState = isOperational();
  async function load() {
    const path = currentPath();
    const content = await nodePanel(path, show);
    requestAnimationFrame(() => {
      const input = panel.querySelector(`[data-path="${CSS.escape(path)}"] .entry > :first-child`);
      if (input instanceof HTMLElement) input.focus();
    });
    return content;
  }
  function show() {
    if (!location.hash.startsWith(linkTo("", isState))) return;
    // The focus moves first, so that a field that is being edited reports its change.
    panel.focus({ preventScroll: true });
    scrollTo(0, 0);
    fill(panel, deferred(load, "page stack"));
  }
  addEventListener("hashchange", show, { signal });
  // The end of a countdown can change running.
  unconfirmed.watch(signal, show);
  return div("browser", tree(signal), panel);
}
