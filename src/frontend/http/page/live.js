// Keeps the state of the cluster current. Events cause a read at once; lag has no events, so the page also polls.

import { member as editedMember, read, request } from "./api.js";
import { Cell } from "./cell.js";

/**
 * @typedef {{
 *   name: string, address?: string, site?: string, voting?: boolean, active?: boolean, witness?: boolean, "broken-link"?: string[],
 *   progress?: {lag?: string}, "clock-offset"?: string
 * }} Member
 * @typedef {{
 *   id: string, resource: string, cause: string, detail?: string, remedy?: string, since?: string, member?: string,
 *   severity: "info" | "indeterminate" | "warning" | "minor" | "major" | "critical"
 * }} Alarm
 * @typedef {{member: string, application: string, cause: string, path: string, change: string, reason?: string}} Unapplied
 * @typedef {{role: string, partner?: string, active?: string, "failover-possible"?: boolean, obstacle?: string}} Pair
 * @typedef {{
 *   "cluster-name"?: string, "member-name": string, leader?: string, term: string, revision: string, policy: string, phase: string,
 *   "read-only"?: boolean, "last-leadership-change"?: string, "confirmed-commit"?: {user?: string, "remaining-time"?: number},
 *   transactions?: {"last-commit"?: string},
 *   "node-local"?: {local?: string[]}, pair?: Pair, "replicated-state"?: object[], unapplied?: Unapplied[],
 *   member?: Member[], alarm?: Alarm[], "member-alarm"?: Alarm[], application?: {name: string, presence: string, "revisions-behind"?: string}[]
 * }} ClusterState
 */

const STATE = "/quorate-cluster:cluster-state";
const POLL_MS = 2000;
const PAUSE_MS = 250;

export const cluster = new Cell(/** @type {ClusterState | null} */ (null));

/** The reason why the last read failed, or an empty text. */
export const failure = new Cell("");

/**
 * As src/frontend/http/describe.rs describes the session. `forbidden` are the rpcs that the user cannot run, and `countdown`
 * names the user's confirmed commit.
 * @typedef {{hostName: string | null, forbidden: string[], mayWrite: boolean, countdown: string | null}} Device
 */

/** It can change with each revision. */
export const device = new Cell(/** @type {Device} */ ({ hostName: null, forbidden: [], mayWrite: false, countdown: null }));

/** @type {(operation: string) => boolean} */
export const mayRun = (operation) => !device.value.forbidden.includes(operation);

/** @type {() => Promise<Device & {member: string, time: string}>} */
export const readSession = async () => (await request("/restconf/describe", { session: true })).body;

async function loadDevice() {
  const { hostName, forbidden, mayWrite, countdown } = await readSession();
  device.set({ hostName, forbidden, mayWrite, countdown });
}

/** Returns the names of the members that can be asked now. A node that is alone is one, too. */
export function activeMembers() {
  const state = cluster.value;
  const others = (state?.member ?? []).filter(({ name, active }) => active && name !== state?.["member-name"]);
  return state ? [state["member-name"], ...others.map(({ name }) => name)].sort() : [];
}

/**
 * Only the leader knows the lag of the members. Without its answer, the lag stays unknown.
 * @param {ClusterState} state
 */
async function addProgress(state) {
  if (!state.leader || state.leader === state["member-name"]) return;
  const reply = await read(STATE, { member: state.leader, fields: "member" }, { signal: AbortSignal.timeout(POLL_MS) }).catch(() => null);
  /** @type {Member[]} */
  const known = reply?.value?.member ?? [];
  for (const member of state.member ?? []) member.progress = known.find(({ name }) => name === member.name)?.progress;
}

async function refresh() {
  try {
    const { value } = await read(STATE, {}, { signal: AbortSignal.timeout(5 * POLL_MS) });
    if (!value?.revision || value.revision !== cluster.value?.revision || value["confirmed-commit"]) await loadDevice();
    if (!value?.["member-name"]) throw new Error("You may not read the state of the cluster.");
    if (value["node-local"]?.local) editedMember.set(editedMember.value ?? value["member-name"]);
    await addProgress(value);
    cluster.set(value);
    failure.set("");
  } catch (error) {
    failure.set(/** @type {Error} */ (error).message);
  }
}

/** @param {AbortSignal} signal */
export async function followCluster(signal) {
  let due = 0;
  const events = new EventSource("/restconf/streams/NETCONF/json");
  events.addEventListener("message", () => (due = 0));
  cluster.set(null);
  failure.set("");
  while (!signal.aborted) {
    if (performance.now() >= due && !document.hidden) {
      due = performance.now() + POLL_MS;
      await refresh();
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
  events.close();
}
