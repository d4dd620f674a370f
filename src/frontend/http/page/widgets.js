// The building blocks of all views.

/** @import { Attributes, Child } from "./dom.js" */
import { ApiError } from "./api.js";
import { div, fill, html } from "./dom.js";
import { icon } from "./icons.js";

/** @typedef {Child | Child[]} Cell */
/** @typedef {"neutral" | "info" | "good" | "warning" | "bad"} Tone */

/** @type {(text: string, tone?: Tone) => HTMLElement} */
export const badge = (text, tone = "neutral") => html("span", { class: `badge ${tone}` }, text);

/** @type {(tone: Tone, ...content: (Child | Child[])[]) => HTMLElement} */
export const notice = (tone, ...content) => html("div", { class: `notice ${tone}`, role: tone === "bad" ? "alert" : "status" }, ...content);

/** @type {(title: string, text: Child, ...actions: Child[]) => HTMLElement} */
export const heading = (title, text, ...actions) => div("heading", div("grow", html("h1", {}, title), div("muted", text)), actions);

/** @type {(title: string, content: Child | Child[], ...actions: Child[]) => HTMLElement} */
export const card = (title, content, ...actions) =>
  html("section", { class: "card" }, div("card-head", html("h2", { class: "grow" }, title), actions), content);

/** @type {(name: import("./icons.js").IconName, title: string, text: Child) => HTMLElement} */
export const emptyState = (name, title, text) => div("empty", icon(name), html("strong", {}, title), div("muted", text));

/** @type {(text: string, control: HTMLElement) => HTMLElement} */
export const labelled = (text, control) => html("label", { class: "labelled" }, text, control);

/** @type {(text?: string) => string} */
export const localTime = (text) => (text ? new Date(text).toLocaleString(undefined, { dateStyle: "medium", timeStyle: "medium" }) : "");

/** Marks state of which applications have not provided all. */
export const incompleteBadge = () => badge("incomplete", "warning");

export const spinner = () => html("div", { class: "loading muted", role: "status" }, "Loading…");

/** @param {unknown} error */
export function errorNotice(error) {
  const paths = error instanceof ApiError ? error.problems.flatMap((problem) => problem["error-path"] ?? []) : [];
  return notice(
    "bad",
    div(
      "grow",
      div("message", error instanceof Error ? error.message : String(error)),
      paths.map((path) => div("code", path)),
    ),
  );
}

/**
 * Returns a listener that ignores events while its action runs. The control is not disabled, because it would lose the focus.
 * @param {() => unknown} action
 * @returns {(event: Event) => Promise<void>}
 */
export function exclusive(action) {
  return async (event) => {
    event.preventDefault();
    const control = /** @type {Element} */ (event.currentTarget);
    if (control.ariaBusy) return;
    control.ariaBusy = "true";
    try {
      await action();
    } finally {
      control.ariaBusy = null;
    }
  };
}

/** @type {(label: Child, action: () => unknown, attributes?: Attributes) => HTMLButtonElement} */
export const button = (label, action, attributes) => html("button", { type: "button", onclick: exclusive(action), ...attributes }, label);

/**
 * Returns an element that shows a spinner, and then the content or the error.
 * @param {() => Promise<Child | Child[]>} load
 */
export function deferred(load, classes = "deferred") {
  const element = div(classes);
  async function attempt() {
    fill(element, spinner());
    try {
      fill(element, await load());
    } catch (error) {
      const message = errorNotice(error);
      if (!(error instanceof ApiError && error.status === 403)) message.append(button("Try again", attempt));
      fill(element, message);
    }
  }
  attempt();
  return element;
}

/** @type {(label: string, columns: string[], rows: Cell[][]) => HTMLElement} */
export function table(label, columns, rows) {
  const head = html(
    "thead",
    {},
    html(
      "tr",
      {},
      columns.map((name) => html("th", { scope: "col" }, name)),
    ),
  );
  const body = html(
    "tbody",
    {},
    rows.map((cells) =>
      html(
        "tr",
        {},
        cells.map((cell) => html("td", {}, cell)),
      ),
    ),
  );
  return html("div", { class: "scroller", role: "group", tabindex: 0, "aria-label": label }, html("table", {}, head, body));
}
