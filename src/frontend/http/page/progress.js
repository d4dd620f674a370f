// The text that an operation sends while it runs.

import { fill, html } from "./dom.js";
import { withoutPrivateKeys } from "./pem.js";

/** The number of characters that stay. Earlier ones are dropped. */
const TEXT_MAX = 100_000;

export class Progress {
  element = html("pre", { class: "code text", role: "log", "aria-label": "Progress", tabindex: 0, hidden: true });
  #text = "";
  #isCut = false;
  #frame = 0;

  /** @param {string} piece */
  add(piece) {
    this.#isCut ||= this.#text.length + piece.length > TEXT_MAX;
    this.#text = (this.#text + piece).slice(-TEXT_MAX);
    this.element.hidden = false;
    cancelAnimationFrame(this.#frame);
    this.#frame = requestAnimationFrame(() => this.#show());
  }

  /** Follows the end of the text, unless the user has scrolled up. */
  #show() {
    const { element } = this;
    const isAtEnd = element.scrollHeight - element.scrollTop - element.clientHeight < 4;
    fill(element, this.#isCut && "… earlier text is left out\n", withoutPrivateKeys(this.#text));
    if (isAtEnd) element.scrollTop = element.scrollHeight;
  }

  /**
   * Returns whether a value of the output is on the screen already. If only its end is, this text makes way for it.
   * @param {string} value
   */
  repeats(value) {
    const shown = this.#text.trim();
    if (this.#isCut && value.trim().endsWith(shown)) this.element.hidden = true;
    return !this.#isCut && shown !== "" && value.trim() === shown;
  }
}
