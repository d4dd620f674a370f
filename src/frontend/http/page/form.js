// The leafs of a container or list entry. Only they are read, because a list below them can be of any size.

/** @import { SchemaNode } from "./schema.js" */
import { readAfter, readOperational } from "./api.js";
import { Meter } from "./counters.js";
import { div, fill, html } from "./dom.js";
import { draft, preview } from "./draft.js";
import { followingWhen } from "./excluded.js";
import { Field } from "./field.js";
import { permissionsAt } from "./permissions.js";
import { poll } from "./polling.js";
import { badge, errorNotice, incompleteBadge } from "./widgets.js";

/** @type {(leafs: SchemaNode[]) => string} */
const fieldsOf = (leafs) => leafs.map((leaf) => leaf.step).join(";");

/** @type {(path: string, leafs: SchemaNode[]) => Promise<import("./draft.js").Seen[]>} */
async function readSettings(path, leafs) {
  const edits = draft.value;
  const { value = {} } = await readAfter(edits, path, { fields: fieldsOf(leafs) });
  const [values] = [value].flat();
  return leafs.map((leaf) => ({ value: values[leaf.step], edits }));
}

/**
 * Returns the fields. They follow the draft, because one edit can change other leafs.
 * @type {(path: string, leafs: SchemaNode[]) => Promise<HTMLElement[]>}
 */
export async function configurationForm(path, leafs) {
  const [seen, permissions] = await Promise.all([readSettings(path, leafs), permissionsAt(path)]);
  const fields = leafs.map((leaf, index) => new Field(leaf, `${path}/${leaf.step}`, permissions[leaf.step], seen[index]));

  preview.watchWhileShown(fields[0].element, async () => {
    const shown = preview.value;
    const current = await readSettings(path, leafs);
    if (shown === preview.value) for (const [index, field] of fields.entries()) field.update(current[index]);
  });
  return Promise.all(fields.map(({ element, node }) => followingWhen(element, path, node)));
}

/**
 * Returns the values in the operational datastore. They update themselves while they are shown.
 * @type {(path: string, leafs: SchemaNode[]) => Promise<HTMLElement>}
 */
export async function stateValues(path, leafs) {
  const meter = new Meter();
  const body = div("deferred");
  const outcome = div("outcome");
  const permissions = await permissionsAt(path);
  const hidden = leafs.filter((leaf) => !permissions[leaf.step].read);

  async function refresh() {
    const { value = {}, incomplete } = await readOperational(path, { fields: fieldsOf(leafs) });
    const [values] = [value].flat();
    const time = performance.now();
    const items = leafs
      .filter((leaf) => Object.hasOwn(values, leaf.step) || hidden.includes(leaf))
      .map((leaf) => {
        const shown = hidden.includes(leaf) ? badge("Hidden") : meter.show(leaf.step, leaf, values[leaf.step], time);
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
