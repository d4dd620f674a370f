// The row of one leaf in a form of the configuration.

/** @import { Seen } from "./draft.js" */
/** @import { Permissions } from "./permissions.js" */
/** @import { SchemaNode } from "./schema.js" */
import { ApiError } from "./api.js";
import { about, control, help, unsetText } from "./control.js";
import { div, fill, html } from "./dom.js";
import { draft, drop, hiddenOf, preview, stage } from "./draft.js";
import { toast } from "./overlays.js";
import { isWithin } from "./path.js";
import { mayWrite } from "./permissions.js";
import { qualified } from "./schema.js";
import { concealed, isSecret } from "./secrets.js";
import { inputText, parseValue } from "./values.js";
import { badge, errorNotice } from "./widgets.js";

export class Field {
  element = div("field");
  /** @type {Seen} */
  #seen = { edits: [] };
  /** The last value from the agent. */
  #value = /** @type {unknown} */ (undefined);
  /** The text that stands for the value, or for the last edit. */
  #text = "";
  #entered = () => this.#text;
  /** True from an edit until its value comes back. The text then stays as the user has typed it. */
  #awaitsOwnValue = false;

  /**
   * @param {SchemaNode} node
   * @param {string} target
   * @param {Permissions} permissions
   * @param {Seen} seen
   */
  constructor(node, target, permissions, seen) {
    this.node = node;
    this.target = target;
    this.permissions = permissions;
    this.element.dataset.path = target;
    this.#render(seen);
    this.#mark(seen);
  }

  /**
   * Shows the value that the leaf has now, unless the user is typing another one.
   * @param {Seen} seen
   */
  update(seen) {
    this.#mark(seen);
    if (JSON.stringify(seen.value) === JSON.stringify(this.#value)) return;

    if (this.#awaitsOwnValue) this.#value = seen.value;
    else if (this.#entered() === this.#text) this.#render(seen);
    this.#awaitsOwnValue = false;
  }

  /** @param {Seen} seen */
  #mark({ value }) {
    const { target } = this;
    const isChanged = preview.value.changes.some(
      (change) => change.target === target || (value !== undefined && change.operation === "create" && isWithin(target, change.target)),
    );
    this.element.classList.toggle("edited", isChanged || hiddenOf(preview.value).some((edit) => edit.target === target));
  }

  /** @param {Seen} seen */
  #render(seen) {
    this.#seen = seen;
    this.#value = seen.value;
    this.#text = inputText(seen.value);
    if (!mayWrite(this.permissions)) return fill(this.element, this.#readOnly());

    const hasFocus = this.element.contains(document.activeElement);
    const { row, entered, explain } = control(this.node, this.target, this.#text, !this.permissions.read);
    this.#entered = entered;
    row.className = "field-parts";
    row.addEventListener("change", () => this.#enter(entered(), explain));
    fill(this.element, row);
    if (hasFocus) /** @type {HTMLElement | null} */ (row.querySelector("input, select, textarea"))?.focus();
  }

  #readOnly() {
    const { node } = this;
    const text = this.#text;
    const value = text && (isSecret(node, this.#value) ? concealed(node.name, text) : html("span", { class: "code lines" }, text));
    const absent = this.permissions.read ? div("muted", unsetText(node)) : badge("Hidden");
    return [about(node, html("strong", {}, node.name), div("muted small", help(node.description))), div("entry", value || absent)];
  }

  /** @type {(text: string, explain: (message: string) => void) => Promise<void>} */
  async #enter(text, explain) {
    const before = this.#text;
    explain("");
    if (text === before) return;

    try {
      const staged = this.#stage(text);
      this.#text = text;
      this.#awaitsOwnValue = true;
      await staged;
    } catch (error) {
      // Without an answer, the edit stays pending.
      if (error instanceof ApiError && error.isRefusal && this.#text === text) {
        this.#text = before;
        this.#awaitsOwnValue = false;
      }
      if (!this.element.isConnected) toast(errorNotice(error));
      else if (this.#entered() === text) explain(/** @type {Error} */ (error).message);
    }
  }

  /** @param {string} text */
  #stage(text) {
    const { node, target } = this;
    // The field of a hidden leaf begins empty, so emptying it takes the edit back.
    if (text === "" && !this.permissions.read) return drop(draft.value.filter((edit) => edit.target === target));
    if (text === "") return stage({ operation: "remove", target, seen: this.#seen });
    return stage({ operation: "replace", target, seen: this.#seen, value: { [qualified(node)]: parseValue(node, text) } });
  }
}
