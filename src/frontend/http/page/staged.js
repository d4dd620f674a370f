// An import or a rollback that waits for its commit. The agent computes its difference, and later makes it.

import { member, request } from "./api.js";
import { Cell } from "./cell.js";

/**
 * @typedef {{title: string, query: import("./api.js").Query, file?: Blob}} Source
 * @typedef {Source & {revision: string, changes: import("./difference.js").Change[]}} Staged
 */

export const staged = new Cell(/** @type {Staged | null} */ (null));

/** @type {(source: Source, query: import("./api.js").Query) => ReturnType<typeof request>} */
export function load({ query: own, file }, query) {
  const options = { method: "POST", headers: { "Content-Type": "application/octet-stream" }, body: file };
  return request("/restconf/load", { ...own, ...query, member: member.value ?? undefined }, options);
}

/** @param {Source} source */
export async function stageLoad(source) {
  const { body, headers } = await load(source, { preview: true });
  const changes = body["quorate-cluster:output"]?.change ?? [];
  // Two files can have the same difference, and then the cell would keep the first one.
  staged.set(null);
  staged.set({ ...source, revision: headers.get("Quorate-Revision") ?? "0", changes });
}
