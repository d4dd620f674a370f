// Reads the data that a view shows: the state, or the configuration with the pending edits.

/** @import { Found, Query } from "./api.js" */
/** @import { PendingChange } from "./draft.js" */
import { asPatchEdit, member, readAfter, readOperational } from "./api.js";
import { draft, preview } from "./draft.js";
import { cluster } from "./live.js";
import { isOperational, isWithin } from "./path.js";

export const shownEdits = () => (isOperational() ? [] : draft.value);

/** @type {(path: string, query?: Query) => Promise<Found>} */
export const readShown = (path, query) => (isOperational() ? readOperational(path, query) : readAfter(draft.value, path, query));

/**
 * Returns a key for a cache. It changes when the configuration that the view shows does.
 * @type {(path: string) => string}
 */
export const cacheKey = (path) =>
  JSON.stringify([path, isOperational(), shownEdits().map(asPatchEdit), member.value, cluster.value?.revision]);

/**
 * Returns the pending change that creates or deletes a node, or one of its ancestors.
 * @type {(operation: "create" | "delete", path: string) => PendingChange | undefined}
 */
export const changeAround = (operation, path) =>
  preview.value.changes.find((change) => change.operation === operation && isWithin(path, change.target));
