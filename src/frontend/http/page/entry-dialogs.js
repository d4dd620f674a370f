// The dialogs that ask for the keys of an entry.

/** @import { SchemaNode } from "./schema.js" */
import { readOperational } from "./api.js";
import { control } from "./control.js";
import { div, html } from "./dom.js";
import { readShown } from "./draft-data.js";
import { stage } from "./draft.js";
import { ask } from "./overlays.js";
import { entryOf, keysOf } from "./path.js";
import { describe, qualified } from "./schema.js";
import { parseValue } from "./values.js";
import { labelled } from "./widgets.js";

/**
 * Cuts the lists, because one below the node can be of any size.
 * @type {(path: string, node: SchemaNode) => Promise<boolean>}
 */
export async function exists(path, node) {
  const query = { "sublist-limit": 1 };
  const found = node.config ? readShown(path, query) : readOperational(path, query);
  return (await found).value !== undefined;
}

/**
 * @param {string} list
 * @param {SchemaNode} node
 * @param {string} verb
 * @param {(keys: SchemaNode[], values: unknown[]) => Promise<void>} action
 */
async function askForKeys(list, node, verb, action) {
  const keys = node.kind === "list" ? (await describe(list)).children.slice(0, node.keys.length) : [node];
  const controls = keys.map((key) => control(key, key === node ? list : `${list}/${key.step}`, ""));
  for (const { row } of controls) row.querySelector("input, select, textarea")?.setAttribute("required", "");
  ask(
    `${verb} ${node.name}`,
    controls.map(({ row }) => row),
    verb,
    () =>
      action(
        keys,
        keys.map((key, index) => parseValue(key, controls[index].entered())),
      ),
  );
}

/**
 * A key that refers to a leaf in its own entry, as in OpenConfig, also sets that leaf.
 * @param {SchemaNode[]} keys
 * @param {unknown[]} values
 */
function newEntry(keys, values) {
  /** @type {Record<string, any>} */
  const entry = {};
  for (const [index, key] of keys.entries()) {
    entry[key.name] = values[index];
    const [, container, leaf] = /^\.\.\/(?:[\w.-]+:)?(\w[\w.-]*)\/(?:[\w.-]+:)?([\w.-]+)$/.exec(key.type?.leafref ?? "") ?? [];
    if (leaf) entry[container] = { ...entry[container], [leaf]: values[index] };
  }
  return entry;
}

/** @type {(list: string, node: SchemaNode, done: (entry: string) => void) => Promise<void>} */
export function addEntry(list, node, done) {
  return askForKeys(list, node, "Add", async (keys, values) => {
    const target = entryOf(list, values);
    if (await exists(target, node)) throw new Error("This entry exists already.");

    // Unlike `create`, this still works after the user has accepted that somebody else has made the same entry.
    const value = { [qualified(node)]: node.kind === "list" ? [newEntry(keys, values)] : values };
    done(await stage({ operation: "merge", target, value }));
  });
}

/** @type {(list: string, node: SchemaNode, done: (entry: string) => void) => Promise<void>} */
export function findEntry(list, node, done) {
  return askForKeys(list, node, "Find", async (_, values) => {
    const target = entryOf(list, values);
    if (!(await exists(target, node))) throw new Error("There is no such entry.");
    done(target);
  });
}

/**
 * @param {string} target
 * @param {SchemaNode} node
 * @param {string[]} neighbours The entries to suggest. Any other one can be typed.
 * @param {(place: Pick<import("./draft.js").Edit, "where" | "point">) => Promise<void>} done
 */
export async function moveEntry(target, node, neighbours, done) {
  const list = target.replace(/=[^/]*$/, "");
  const keys = node.kind === "list" ? (await describe(list)).children.slice(0, node.keys.length) : [node];
  const inputs = keys.map((_, index) => html("input", { list: `neighbours-${index}`, autocomplete: "off" }));
  const fields = keys.map((key, index) => {
    const values = new Set(neighbours.map((entry) => keysOf(entry)[index]));
    const options = [...values].map((value) => html("option", { value }));
    return div("deferred", labelled(key.name, inputs[index]), html("datalist", { id: `neighbours-${index}` }, options));
  });
  const other = div("stack", fields);

  const places = { before: "Before another entry", after: "After another entry", first: "To the beginning", last: "To the end" };
  const options = Object.entries(places).map(([value, text]) => html("option", { value }, text));
  const place = html("select", {}, options);
  place.addEventListener("change", () => (other.hidden = ["first", "last"].includes(place.value)));

  ask(`Move ${keysOf(target).join(" ")}`, [labelled("Place", place), other], "Move", async () => {
    const where = /** @type {keyof typeof places} */ (place.value);
    if (other.hidden) return done({ where });

    const values = keys.map((key, index) => parseValue(key, inputs[index].value) ?? "");
    const point = entryOf(list, values);
    if (point === target || !(await exists(point, node))) throw new Error("There is no such other entry.");
    return done({ where, point });
  });
}
