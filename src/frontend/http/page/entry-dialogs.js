// The dialogs that ask for the keys of an entry.

/** @import { SchemaNode } from "./schema.js" */
import { read } from "./api.js";
import { control } from "./control.js";
import { editAt, stage } from "./draft.js";
import { checkValue } from "./form.js";
import { ask } from "./overlays.js";
import { entryOf } from "./path.js";
import { describe, qualified } from "./schema.js";
import { parseValue } from "./values.js";

/**
 * Selects as little as possible, because a list below the node can be of any size.
 * @type {(path: string, node: SchemaNode) => Promise<boolean>}
 */
export async function exists(path, node) {
  const leaf = (await describe(path)).children.find((child) => child.kind === "leaf");
  const query = !leaf && node.presence ? { content: "nonconfig" } : { fields: leaf?.step };
  return (await read(path, query)).value !== undefined;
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
  for (const { input } of controls) input.required = true;
  ask(
    `${verb} ${node.name}`,
    controls.map(({ row }) => row),
    verb,
    () =>
      action(
        keys,
        keys.map((key, index) => parseValue(key, controls[index].input.value)),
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
    /** @type {import("./draft.js").Edit} */
    const edit = { operation: "create", target, value: { [qualified(node)]: node.kind === "list" ? [newEntry(keys, values)] : values } };
    await checkValue(edit);
    if (editAt(target) || (await exists(target, node))) throw new Error("This entry exists already.");
    stage(edit);
    done(target);
  });
}

/** @type {(list: string, node: SchemaNode, done: (entry: string) => void) => Promise<void>} */
export function findEntry(list, node, done) {
  return askForKeys(list, node, "Find", async (_, values) => {
    const target = entryOf(list, values);
    if (!editAt(target) && !(await exists(target, node))) throw new Error("There is no such entry.");
    done(target);
  });
}
