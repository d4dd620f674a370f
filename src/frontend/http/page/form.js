// The leafs of a container or list entry. Only they are read, because a list below them can be of any size.

/** @import { SchemaNode } from "./schema.js" */
import { ApiError, patch, read } from "./api.js";
import { control } from "./control.js";
import { html } from "./dom.js";
import { editAround, editAt, revert, stage } from "./draft.js";
import { stepsOf } from "./path.js";
import { qualified } from "./schema.js";
import { parseValue, valueText } from "./values.js";

/**
 * Throws if the agent refuses a value. Other errors can depend on later edits, so the commit reports them.
 * @param {import("./draft.js").Edit} edit
 */
export async function checkValue(edit) {
  try {
    await patch([edit], { "dry-run": true });
  } catch (error) {
    if (error instanceof ApiError && error.status === 400 && error.hasTag("invalid-value")) throw error;
  }
}

/** @type {(node: SchemaNode, target: string, stored: unknown, revision?: string) => HTMLElement} */
function field(node, target, stored, revision) {
  const name = qualified(node);
  const pending = editAt(target);
  const { row, input, explain } = control(node, target, valueText(pending ? pending.value?.[name] : stored));
  const mark = () => row.classList.toggle("edited", Boolean(editAt(target)));
  const facts = { target, revision, secret: node.type?.secret, before: stored === undefined ? undefined : { [name]: stored } };

  /** @param {string} text */
  async function enter(text) {
    revert(target);
    if (text === valueText(stored)) return;
    /** @type {import("./draft.js").Edit} */
    const edit =
      text === "" ? { ...facts, operation: "remove" } : { ...facts, operation: "replace", value: { [name]: parseValue(node, text) } };
    stage(edit);
    if (edit.value) await checkValue(edit);
  }

  input.addEventListener("change", () => {
    const text = input.value;
    explain("");
    enter(text).catch((error) => input.value === text && explain(error.message));
    mark();
  });
  mark();
  return row;
}

/** @type {(path: string, leafs: SchemaNode[], content?: string) => Promise<{values: Record<string, unknown>, revision?: string}>} */
async function readLeafs(path, leafs, content) {
  const creation = editAround("create", path);
  if (creation) {
    const [created] = Object.values(creation.value ?? {}).flat();
    return { values: stepsOf(path.slice(creation.target.length)).reduce((data, step) => data[step] ?? {}, created) };
  }
  const { value = {}, revision } = await read(path, { fields: leafs.map((leaf) => leaf.step).join(";"), content });
  return { values: Array.isArray(value) ? value[0] : value, revision };
}

/** @type {(path: string, leafs: SchemaNode[]) => Promise<HTMLElement[]>} */
export async function configurationForm(path, leafs) {
  const { values, revision } = await readLeafs(path, leafs, "config");
  return leafs.map((leaf) => field(leaf, `${path}/${leaf.step}`, values[leaf.step], revision));
}

/** @type {(path: string, leafs: SchemaNode[]) => Promise<HTMLElement>} */
export async function stateValues(path, leafs) {
  const { values } = await readLeafs(path, leafs);
  const items = leafs
    .filter((leaf) => Object.hasOwn(values, leaf.step))
    .map((leaf) =>
      html(
        "div",
        { title: leaf.description },
        html("dt", { class: "muted small" }, leaf.name),
        html("dd", { class: "code" }, valueText(values[leaf.step])),
      ),
    );
  return items.length > 0
    ? html("dl", { class: "padded" }, items)
    : html("div", { class: "padded muted" }, "The device reports no values here.");
}
