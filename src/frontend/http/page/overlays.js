// Dialogs and short messages above the page.

import { div, fill, html } from "./dom.js";
import { button, errorNotice, exclusive } from "./widgets.js";

export const toasts = html("div", { class: "toasts", "aria-live": "polite" });

/** @param {HTMLElement} message */
export function toast(message) {
  fill(toasts, message);
  setTimeout(() => message.remove(), 8000);
}

export const closeDialogs = () => document.querySelectorAll("dialog").forEach((dialog) => dialog.close());

/**
 * The second click would repeat the action, or hit a button that has appeared in its place.
 * @param {MouseEvent} event
 */
function ignoreDoubleClick(event) {
  if (event.detail < 2 || !(event.target instanceof HTMLButtonElement)) return;
  event.preventDefault();
  event.stopPropagation();
}

/**
 * Opens a dialog. It stays open if the action fails, or returns an element to show.
 * @param {string} title
 * @param {import("./dom.js").Child[]} content
 * @param {string} verb
 * @param {(closed: AbortSignal) => unknown} action
 */
export function ask(title, content, verb, action) {
  const dialog = html("dialog", { "aria-label": title });
  const outcome = div("outcome");
  const lifetime = new AbortController();
  async function submit() {
    fill(outcome);
    try {
      const result = await action(lifetime.signal);
      if (result instanceof Element) fill(outcome, result);
      else dialog.close();
      if (dialog.open) fill(cancel, "Close");
    } catch (error) {
      fill(outcome, errorNotice(error));
    }
    actions.scrollIntoView({ block: "nearest" });
    outcome.scrollIntoView({ block: "nearest" });
  }
  const cancel = button("Cancel", () => dialog.close());
  const actions = div("row end", cancel, html("button", { class: "primary" }, verb));
  dialog.append(html("form", { class: "stack", onsubmit: exclusive(submit) }, html("h2", {}, title), content, outcome, actions));
  dialog.addEventListener("click", ignoreDoubleClick, { capture: true });
  dialog.addEventListener("close", () => lifetime.abort());
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.querySelector("input, select, textarea")?.setAttribute("autofocus", "");
  dialog.showModal();
}

/** @type {(title: string, content: HTMLElement) => void} */
export function inform(title, content) {
  const dialog = html("dialog", { "aria-label": title, class: "wide" });
  const close = button("Close", () => dialog.close());
  dialog.append(div("stack", div("row", html("h2", { class: "grow" }, title), close), content));
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}
