// The rates of counters, and their graphs.

/** @import { Child } from "./dom.js" */
/** @import { SchemaNode } from "./schema.js" */
import { html, svg } from "./dom.js";
import { concealed, isSecret } from "./secrets.js";
import { inputText, withUnits } from "./values.js";
import { badge } from "./widgets.js";

const RATES_MAX = 30;
const WIDTH = 90;
const HEIGHT = 18;

/** @type {(node?: SchemaNode) => boolean} */
const isCounter = (node) => /counter(32|64)$/.test(node?.type?.name ?? "");

/**
 * Returns whether an enumeration of the state says that something is down.
 * @type {(node: SchemaNode | undefined, value: unknown) => boolean}
 */
const isDown = (node, value) =>
  Boolean(node && !node.config && node.type?.members.every((it) => it.values)) && /(^|[-_:])down$|^not.present$/i.test(String(value));

/** @param {number[]} rates */
function graph(rates) {
  const highest = Math.max(...rates, 1e-9);
  const points = rates.map((rate, index) => `${(WIDTH * index) / (rates.length - 1)},${HEIGHT - 1 - ((HEIGHT - 2) * rate) / highest}`);
  return svg("svg", { class: "graph", width: WIDTH, height: HEIGHT, "aria-hidden": "true" }, svg("polyline", { points: points.join(" ") }));
}

/** Shows values, and remembers those of counters. */
export class Meter {
  /** @type {Map<string, {value: bigint, time: number, rates: number[]}>} */
  #counters = new Map();

  /**
   * @param {string} place Tells the value from the others.
   * @param {SchemaNode | undefined} node
   * @param {unknown} value
   * @param {number} time The time of its read.
   * @returns {Child[]}
   */
  show(place, node, value, time) {
    if (isSecret(node, value)) return [concealed(node?.name ?? "value", inputText(value))];
    if (isDown(node, value)) return [badge(withUnits(node, value), "bad")];
    if (!isCounter(node) || !/^\d+$/.test(String(value))) return [withUnits(node, value)];

    const count = BigInt(String(value));
    const rates = this.#note(place, count, time);
    const rate = rates.at(-1)?.toLocaleString(undefined, { notation: "compact", maximumSignificantDigits: 3 });
    return [
      withUnits(node, count.toLocaleString()),
      rate && html("span", { class: "rate muted" }, `${rate}/s`, rates.length > 1 && graph(rates)),
    ];
  }

  /** @type {(place: string, value: bigint, time: number) => number[]} */
  #note(place, value, time) {
    const last = this.#counters.get(place);
    if (last?.time === time) return last.rates;

    // A counter that has wrapped or was reset begins again.
    const rates = last && value >= last.value ? [...last.rates, (1000 * Number(value - last.value)) / (time - last.time)] : [];
    this.#counters.set(place, { value, time, rates: rates.slice(-RATES_MAX) });
    return rates;
  }
}
