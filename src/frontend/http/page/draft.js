// The edits that are not committed yet, in the order in which the agent will make them.

import { read } from "./api.js";
import { Cell } from "./cell.js";
import { cluster } from "./live.js";
import { isWithin, nameOf } from "./path.js";

/**
 * @typedef {object} Edit An edit of a YANG Patch, with the data that the user saw.
 * @property {"create" | "replace" | "remove" | "move"} operation
 * @property {string} target
 * @property {Record<string, any>} [value]
 * @property {"before" | "after" | "first" | "last"} [where]
 * @property {string} [point]
 * @property {Record<string, unknown>} [before] The old value of a leaf.
 * @property {boolean} [secret]
 * @property {string} [revision] The revision that the user saw.
 */

export const draft = new Cell(/** @type {Edit[]} */ ([]));

/** @type {(target: string) => Edit | undefined} */
export const editAt = (target) => draft.value.findLast((edit) => edit.target === target && edit.operation !== "move");

/** @type {(operation: Edit["operation"], path: string) => Edit | undefined} */
export const editAround = (operation, path) => draft.value.findLast((edit) => edit.operation === operation && isWithin(path, edit.target));

/**
 * Drops the edits of a target, and those that depend on it.
 * @param {string} target
 */
export function revert(target) {
  draft.set(draft.value.filter((edit) => !isWithin(edit.target, target) && edit.point !== target));
}

/** @param {Edit} edit */
export function discard(edit) {
  if (edit.operation === "create") revert(edit.target);
  else draft.set(draft.value.filter((other) => other !== edit));
}

/** @param {Edit} edit */
export function stage(edit) {
  const cancelsCreation = edit.operation === "remove" && editAt(edit.target)?.operation === "create";
  if (edit.operation !== "move") revert(edit.target);
  if (!cancelsCreation) draft.set([...draft.value, { ...edit, revision: edit.revision ?? cluster.value?.revision }]);
}

/** Returns the oldest revision on which an edit was made. */
export function baseRevision() {
  return draft.value
    .flatMap((edit) => edit.revision ?? [])
    .sort((a, b) => Number(BigInt(a) - BigInt(b)))
    .at(0);
}

/** Reads the old values again, so that the user can decide to overwrite what others have committed. */
export async function rebase() {
  const revision = (await read("/quorate-cluster:cluster-state/revision")).value;
  for (const edit of draft.value) {
    const isLeaf = edit.before || edit.operation === "replace";
    const value = isLeaf ? (await read(edit.target, { content: "config" })).value : undefined;
    const before = value === undefined ? undefined : { [nameOf(edit.target)]: value };
    draft.set(draft.value.map((other) => (other === edit ? { ...edit, before, revision } : other)));
  }
}
