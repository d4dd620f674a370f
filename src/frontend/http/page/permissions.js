// The accesses that the rules give the user, so that the page offers no control in vain.

import { request, user } from "./api.js";
import { cluster } from "./live.js";

/**
 * As src/model/nacm/permissions.rs defines them.
 * @typedef {{read: boolean, create: boolean, update: boolean, delete: boolean, byEntry: boolean}} Permissions
 */

const KEPT_MS = 5000;

/** @type {Map<string, Promise<Record<string, Permissions>>>} */
const known = new Map();

/**
 * Returns the permissions for each child of a node by its step, and for the node itself by the empty text.
 * @param {string} path
 * @returns {Promise<Record<string, Permissions>>}
 */
export function permissionsAt(path) {
  const key = JSON.stringify([path, user.value, cluster.value?.revision]);
  const cached = known.get(key);
  if (cached) return cached;

  const found = request(`/restconf/permissions${path}`).then(({ body }) => body);
  known.set(key, found);
  found.catch(() => known.delete(key));
  setTimeout(() => known.delete(key), KEPT_MS);
  return found;
}

/** @type {(permissions: Permissions) => boolean} */
export const mayWrite = (permissions) => permissions.create || permissions.update || permissions.delete;
