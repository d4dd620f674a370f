// The banner of a confirmed commit (RFC 6241, 8.4). The agent undoes the commit; the page only shows the time.

import { ApiError, request } from "./api.js";
import { Cell } from "./cell.js";
import { div, fill, html } from "./dom.js";
import { putBack } from "./draft.js";
import { readHistory } from "./history-view.js";
import { cluster, device } from "./live.js";
import { toast } from "./overlays.js";
import { poll } from "./polling.js";
import { stageLoad, staged } from "./staged.js";
import { button, notice } from "./widgets.js";

/**
 * @typedef {object} Unconfirmed A commit of this user. Only the tab that has made it has its edits.
 * @property {string} family The public part of its persist-id.
 * @property {string} revision
 * @property {number} seconds
 * @property {number} deadline By the clock of the browser.
 * @property {import("./draft.js").Edit[]} edits
 * @property {import("./staged.js").Source} [source] The import or rollback that it has made.
 */

export const unconfirmed = new Cell(/** @type {Unconfirmed | null} */ (null));

/** The notice of a commit that was not kept. It stays until the user dismisses it, or commits again. */
export const rollbackNotice = new Cell("");

/** The state of the cluster can still show these commits for a moment. */
const ended = /** @type {Set<string>} */ (new Set());

/** @param {number} seconds */
export function newCountdown(seconds) {
  const family = `page${crypto.randomUUID().replaceAll("-", "")}`;
  return { family, persist: `${family}-${crypto.randomUUID()}`, seconds, deadline: Date.now() + 1000 * seconds };
}

/**
 * Unless the commit was kept, its changes are pending again, so that the user can correct them.
 * @type {(commit: Unconfirmed, outcome?: string) => Promise<void>}
 */
async function finish({ family, edits, source }, outcome) {
  if (unconfirmed.value?.family !== family) return;
  ended.add(family);
  // Without an answer, the edits are in the draft all the same.
  const returned = outcome !== "confirmed" && putBack(edits).catch(() => {});
  unconfirmed.set(null);
  if (!returned) return toast(notice("good", "The changes were kept."));

  const text = outcome ? "The commit was undone." : "The countdown has ended. The history shows the outcome.";
  rollbackNotice.set(text);
  const isStaged =
    source &&
    !staged.value &&
    (await stageLoad(source).then(
      () => true,
      () => false,
    ));
  if (edits.length > 0 || isStaged) rollbackNotice.set(`${text} Your changes are pending again.`);
  else if (source) rollbackNotice.set(`${text} “${source.title}” is not pending again.`);
}

/** @type {(action: "keep" | "undo") => Promise<void>} */
async function end(action) {
  const commit = unconfirmed.value;
  if (!commit) return;
  await request(`/restconf/countdown/${commit.family}`, { action }, { method: "POST" });
  await finish(commit, action === "keep" ? "confirmed" : "cancelled");
}

/**
 * Returns `confirmed` or `cancelled`, or nothing if the user cannot find that in the history.
 * @param {string} revision
 */
async function outcomeOf(revision) {
  const commits = await readHistory().catch((error) => (error instanceof ApiError && error.isRefusal ? [] : Promise.reject(error)));
  const start = commits.findIndex((commit) => commit.revision === revision);
  const later = start < 0 ? [] : commits.slice(start);
  // A timeout or a restart makes a revision without any mark.
  const end = later.find(
    (commit) => commit["confirmed-commit"] === "confirmed" || (commit.revision !== revision && commit["confirmed-commit"] !== "extended"),
  );
  return end && (end["confirmed-commit"] ?? "cancelled");
}

/** Notices the end of the own commit, and a commit that the user has made in another tab. */
async function followState() {
  const state = cluster.value;
  const commit = unconfirmed.value;
  const family = device.value.countdown;
  if (!state) return;

  const pending = state["confirmed-commit"];
  if (commit) {
    const isOver = BigInt(state.revision) >= BigInt(commit.revision) && (!pending || state.revision !== commit.revision);
    if (isOver) await finish(commit, await outcomeOf(commit.revision));
  } else if (pending && family && !ended.has(family)) {
    const seconds = pending["remaining-time"];
    if (seconds === undefined) return;
    unconfirmed.set({ family, revision: state.revision, seconds, deadline: Date.now() + 1000 * seconds, edits: [] });
  }
}

/** @param {AbortSignal} signal */
function ownCountdown(signal) {
  const clock = html("span", { role: "timer", "aria-live": "off" });
  const bar = html("progress", { "aria-hidden": "true" });
  const actions = div(
    "row",
    button("Undo changes", () => end("undo")),
    button("Keep changes", () => end("keep"), { class: "primary" }),
  );
  const dismiss = button("Dismiss", () => unconfirmed.value && finish(unconfirmed.value));
  const banner = notice("warning", div("grow", html("strong", {}, "Your commit is active. "), clock), bar, actions, dismiss);
  function tick() {
    const commit = unconfirmed.value;
    banner.hidden = !commit;
    if (!commit) return;
    const left = Math.max(0, commit.deadline - Date.now()) / 1000;
    fill(
      clock,
      left > 0 ? `It will be undone in ${Math.ceil(left)} s unless you keep it.` : "The time is up. Waiting for the device to undo it…",
    );
    bar.value = left / (commit.seconds || 1);
    dismiss.hidden = left > 0;
  }
  const timer = setInterval(tick, 250);
  signal.addEventListener("abort", () => clearInterval(timer));
  unconfirmed.watch(signal, tick);
  return banner;
}

/** @param {AbortSignal} signal */
export function countdown(signal) {
  const foreign = div("outcome");
  cluster.watch(signal, (state) => {
    const pending = state?.["confirmed-commit"];
    const left = pending?.["remaining-time"];
    const text = `A commit of ${pending?.user ?? "another client"} waits for its confirmation${left === undefined ? "" : `, for ${left} s more`}.`;
    fill(foreign, pending && !device.value.countdown && !unconfirmed.value && notice("info", `${text} Until then, you cannot commit.`));
  });

  const undone = div("outcome");
  const dismiss = button("Dismiss", () => rollbackNotice.set(""));
  rollbackNotice.watch(signal, (text) => fill(undone, text && notice("warning", div("grow", text), dismiss)));

  // A failed read of the history is repeated.
  poll(() => !signal.aborted, followState);
  cluster.addEventListener("change", () => followState().catch(() => {}), { signal });
  return [ownCountdown(signal), foreign, undone];
}
