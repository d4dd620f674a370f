// Dialogs and short messages above the page.

import { div, fill, html } from "./dom.js";
import { button, errorNotice, exclusive } from "./widgets.js";

export const toasts = html("div", { class: "toasts", "aria-live": "polite" });

/** @param {HTMLElement} message */
export function toast(message) {
  fill(toasts, message);
  setTimeout(() => message.remove(), 8000);
}

/**
 * Opens a dialog. It stays open and shows the error if the action fails.
 * @param {string} title
 * @param {import("./dom.js").Child[]} content
 * @param {string} verb
 * @param {() => unknown} action
 */
export function ask(title, content, verb, action) {
  const dialog = html("dialog", { "aria-label": title });
  const outcome = div("outcome");
  async function submit() {
    try {
      await action();
      dialog.close();
    } catch (error) {
      fill(outcome, errorNotice(error));
    }
  }
  const actions = div(
    "row end",
    button("Cancel", () => dialog.close()),
    html("button", { class: "primary" }, verb),
  );
  dialog.append(html("form", { class: "stack", onsubmit: exclusive(submit) }, html("h2", {}, title), content, outcome, actions));
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.querySelector("input, select, textarea")?.setAttribute("autofocus", "");
  dialog.showModal();
}
