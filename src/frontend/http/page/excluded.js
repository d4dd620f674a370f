// Hides the nodes whose `when` is false, as the configuration would be with the pending changes.

/** @import { SchemaNode } from "./schema.js" */
import { sendEdits } from "./api.js";
import { cacheKey, shownEdits } from "./draft-data.js";
import { preview } from "./draft.js";
import { childrenWithData, firstListWithoutKeys } from "./presence.js";

const KEPT_MS = 5000;

/** @type {Map<string, Promise<string[]>>} */
const known = new Map();

/** @type {(parent: string) => Promise<string[]>} */
async function find(parent) {
  const edits = shownEdits();
  return (await firstListWithoutKeys(parent)) ? [] : (await sendEdits(`/restconf/excluded${parent}`, edits)).body;
}

/** @type {(parent: string, node: SchemaNode) => Promise<boolean>} */
export async function isExcluded(parent, { step, hasWhen }) {
  if (!hasWhen) return false;
  const key = cacheKey(parent);
  if (!known.has(key)) {
    // After a failure, all nodes are offered.
    known.set(
      key,
      find(parent).catch(() => []),
    );
    setTimeout(() => known.delete(key), KEPT_MS);
  }
  if (!(await known.get(key))?.includes(step)) return false;

  // Data stay in sight, so that the user can delete them. The device can also report more than the configuration explains.
  return !(await childrenWithData(parent)).includes(step);
}

/**
 * Hides an element while its node is excluded.
 * @type {(element: HTMLElement, parent: string, node: SchemaNode) => Promise<HTMLElement>}
 */
export async function followingWhen(element, parent, node) {
  async function update() {
    const asked = preview.value;
    const isHidden = await isExcluded(parent, node);
    if (asked === preview.value) element.hidden = isHidden;
  }
  if (node.hasWhen) preview.watchWhileShown(element, update);
  await update();
  return element;
}
