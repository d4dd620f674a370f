// An import or a rollback that waits for its commit. The agent computes its difference, and later makes it.

import { member, request } from "./api.js";
import { Cell } from "./cell.js";

/**
 * @typedef {{title: string, query: import("./api.js").Query, file?: string, isRenewed?: boolean}} Source
 *   The file is in base64, so that it survives a reload.
 * @typedef {Source & {revision: string, changes: import("./difference.js").Change[]}} Staged
 */

export const staged = new Cell(/** @type {Staged | null} */ (null));

/** @type {(source: Source, query: import("./api.js").Query) => ReturnType<typeof request>} */
export function load({ query: own, file }, query) {
  const options = { method: "POST", headers: { "Content-Type": "application/octet-stream" }, body: Uint8Array.fromBase64(file ?? "") };
  return request("/restconf/load", { ...own, ...query, member: member.value ?? undefined }, options);
}

/** @param {Source} source */
export async function stageLoad(source) {
  const { body, headers } = await load(source, { preview: true });
  const changes = body["quorate-cluster:output"]?.change ?? [];
  staged.set({ ...source, revision: headers.get("Quorate-Revision") ?? "0", changes });
}
