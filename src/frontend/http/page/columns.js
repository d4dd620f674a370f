// The columns of a table: the leafs and inner lists that have data in its entries.

/** @import { Entry } from "./list-page.js" */
/** @import { SchemaNode } from "./schema.js" */
import { html } from "./dom.js";
import { valueAt } from "./list-page.js";
import { ask } from "./overlays.js";
import { nameOf, parentOf, stepsOf, withoutKeys } from "./path.js";
import { describe } from "./schema.js";

/** @typedef {{path: string, title: string, node?: SchemaNode}} Column The path is relative to an entry. */

const USUAL_COLUMNS_MAX = 9;

/** @type {(data: object) => string[]} */
function pathsIn(data) {
  return Object.entries(data).flatMap(([step, value]) => {
    if (step.startsWith("@")) return [];
    const isContainer = typeof value === "object" && !Array.isArray(value) && Object.keys(value).length > 0;
    return isContainer ? pathsIn(value).map((rest) => `${step}/${rest}`) : step;
  });
}

/** @type {(path: string, steps: number) => string} */
const ending = (path, steps) => stepsOf(path).slice(-steps).map(nameOf).join("/");

/** @type {(list: string) => string} */
const storageKey = (list) => `columns${location.hash.replace(/\/.*/, "")}${withoutKeys(list)}`;

/**
 * Returns the paths with data, the most telling first.
 * @type {(node: SchemaNode, entries: Entry[]) => string[]}
 */
export function pathsWithData(node, entries) {
  /** @type {(path: string) => number} */
  const rank = (path) => {
    if (nameOf(path).endsWith("status")) return 0;
    return entries.some((entry) => Array.isArray(valueAt(entry, path))) ? 1 : stepsOf(path).length;
  };
  const found = [...new Set(entries.flatMap((entry) => pathsIn(entry.data)))].sort((a, b) => rank(a) - rank(b));

  // OpenConfig has each leaf in `config` and in `state`, and each key a third time.
  const paths = [...node.keys];
  for (const path of found) {
    /** @type {(other: string) => boolean} */
    const isCopyOf = (other) =>
      nameOf(other) === nameOf(path) && entries.every((it) => [valueAt(it, other), undefined].includes(valueAt(it, path)));
    if (!paths.some(isCopyOf)) paths.push(path);
  }
  return paths;
}

/** @type {(list: string, node: SchemaNode, entries: Entry[]) => Promise<Column[]>} */
export async function columnsOf(list, node, entries) {
  const all = pathsWithData(node, entries);
  /** @type {string[] | null} */
  const chosen = JSON.parse(localStorage.getItem(storageKey(list)) ?? "null");

  // An entry without keys has no address, so its row shows all that it has.
  const usual = node.keys.length > 0 ? all.slice(0, USUAL_COLUMNS_MAX) : all;
  const paths = chosen ? all.filter((path) => node.keys.includes(path) || chosen.includes(path)) : usual;

  const columns = paths.map(async (path) => {
    const { children } = await describe(parentOf(`${list}/${path}`));
    const steps = [1, 2, 3].find((count) => paths.every((other) => other === path || ending(other, count) !== ending(path, count)));
    return { path, title: ending(path, steps ?? path.length), node: children.find(({ step }) => step === stepsOf(path).at(-1)) };
  });
  return (await Promise.all(columns)).filter((column) => !column.node?.type?.secret);
}

/** @type {(list: string, paths: string[], shown: Column[], done: () => unknown) => void} */
export function chooseColumns(list, paths, shown, done) {
  const boxes = paths.map((path) => html("input", { type: "checkbox", value: path, checked: shown.some((it) => it.path === path) }));
  const labels = boxes.map((box) => html("label", { class: "choice" }, box, ending(box.value, box.value.length)));

  ask("Columns", [html("div", {}, labels)], "Show", () => {
    localStorage.setItem(storageKey(list), JSON.stringify(boxes.filter((box) => box.checked).map((box) => box.value)));
    return done();
  });
}
