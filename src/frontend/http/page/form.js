// The leafs of a container or list entry. Only they are read, because a list below them can be of any size.

/** @import { SchemaNode } from "./schema.js" */
import { ApiError, patch, read, readOperational } from "./api.js";
import { control } from "./control.js";
import { Meter } from "./counters.js";
import { div, fill, html } from "./dom.js";
import { editAround, editAt, revert, stage } from "./draft.js";
import { followingWhen } from "./excluded.js";
import { stepsOf } from "./path.js";
import { poll } from "./polling.js";
import { qualified } from "./schema.js";
import { inputText, parseValue } from "./values.js";
import { errorNotice, incompleteBadge } from "./widgets.js";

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
  const { row, entered, explain } = control(node, target, inputText(pending ? pending.value?.[name] : stored));
  const mark = () => row.classList.toggle("edited", Boolean(editAt(target)));
  const facts = { target, revision, secret: node.type?.secret, before: stored === undefined ? undefined : { [name]: stored } };

  /** @param {string} text */
  async function enter(text) {
    revert(target);
    if (text === inputText(stored)) return;
    /** @type {import("./draft.js").Edit} */
    const edit =
      text === "" ? { ...facts, operation: "remove" } : { ...facts, operation: "replace", value: { [name]: parseValue(node, text) } };
    stage(edit);
    if (edit.value) await checkValue(edit);
  }

  row.addEventListener("change", () => {
    const text = entered();
    explain("");
    enter(text).catch((error) => entered() === text && explain(error.message));
    mark();
  });
  mark();
  return row;
}

/** @type {(leafs: SchemaNode[]) => string} */
const fieldsOf = (leafs) => leafs.map((leaf) => leaf.step).join(";");

/** @type {(path: string, leafs: SchemaNode[]) => Promise<{values: Record<string, unknown>, revision?: string}>} */
async function readSettings(path, leafs) {
  const creation = editAround("create", path);
  if (creation) {
    const [created] = Object.values(creation.value ?? {}).flat();
    return { values: stepsOf(path.slice(creation.target.length)).reduce((data, step) => data[step] ?? {}, created) };
  }
  const { value = {}, revision } = await read(path, { fields: fieldsOf(leafs), content: "config" });
  return { values: Array.isArray(value) ? value[0] : value, revision };
}

/** @type {(path: string, leafs: SchemaNode[]) => Promise<HTMLElement[]>} */
export async function configurationForm(path, leafs) {
  const { values, revision } = await readSettings(path, leafs);
  return Promise.all(leafs.map((leaf) => followingWhen(field(leaf, `${path}/${leaf.step}`, values[leaf.step], revision), path, leaf)));
}

/**
 * Returns the values in the operational datastore. They update themselves while they are shown.
 * @type {(path: string, leafs: SchemaNode[]) => Promise<HTMLElement>}
 */
export async function stateValues(path, leafs) {
  const meter = new Meter();
  const body = div("deferred");
  const outcome = div("outcome");

  async function refresh() {
    const { value = {}, incomplete } = await readOperational(path, { fields: fieldsOf(leafs) });
    const [values] = [value].flat();
    const time = performance.now();
    const items = leafs
      .filter((leaf) => Object.hasOwn(values, leaf.step))
      .map((leaf) => {
        const shown = meter.show(leaf.step, leaf, values[leaf.step], time);
        return html(
          "div",
          { title: leaf.description },
          html("dt", { class: "muted small" }, leaf.name),
          html("dd", { class: "code lines" }, shown),
        );
      });

    const found =
      items.length > 0 ? html("dl", { class: "padded" }, items) : div("padded muted nothing", "The device reports no values here.");
    const content = incomplete ? div("", found, div("padded", incompleteBadge())) : found;
    // An unchanged view keeps the selected text.
    if (!content.isEqualNode(body.firstChild)) fill(body, content);
  }

  await refresh();
  poll(
    () => body.isConnected,
    refresh,
    (error) => fill(outcome, error !== undefined && errorNotice(error)),
  );
  return div("deferred", outcome, body);
}
