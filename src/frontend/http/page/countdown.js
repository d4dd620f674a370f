// The banner of a confirmed commit (RFC 6241, 8.4). The agent undoes the commit; the page only shows the time.

import { ApiError, invoke } from "./api.js";
import { Cell } from "./cell.js";
import { div, fill, html } from "./dom.js";
import { draft, editAt } from "./draft.js";
import { cluster } from "./live.js";
import { toast } from "./overlays.js";
import { stageLoad } from "./staged.js";
import { button, notice } from "./widgets.js";

/**
 * @typedef {object} Unconfirmed
 * @property {string} id The persist-id.
 * @property {string} revision
 * @property {number} seconds
 * @property {number} deadline By the clock of the browser.
 * @property {import("./draft.js").Edit[]} edits
 * @property {import("./staged.js").Source} [source] The import or rollback that it has made.
 * @property {boolean} [mayBeKept] A confirmation was sent, and has no reply.
 */

export const unconfirmed = new Cell(/** @type {Unconfirmed | null} */ (null));

/**
 * Returns the edits of an undone commit to the draft, so that the user can correct them.
 * @param {Unconfirmed} commit
 */
function undone(commit) {
  draft.set([...commit.edits.filter((edit) => !editAt(edit.target)), ...draft.value]);
  unconfirmed.set(null);

  // A reload of the page loses the file of an import.
  const { source } = commit;
  const isLost = source?.query.mode && !(source.file instanceof Blob);
  if (source && !isLost) stageLoad(source);
  toast(notice("warning", isLost ? "The commit was undone." : "The commit was undone. Your changes are pending again."));
}

/** @param {Unconfirmed} commit */
async function keep(commit) {
  unconfirmed.set({ ...commit, mayBeKept: true });
  try {
    await invoke("ietf-netconf", "commit", { "persist-id": commit.id });
  } catch (error) {
    if (error instanceof ApiError && !error.isOutcomeUnknown) unconfirmed.set(commit);
    throw error;
  }
  unconfirmed.set(null);
  toast(notice("good", "The changes were kept."));
}

/** @param {Unconfirmed} commit */
async function undo(commit) {
  await invoke("ietf-netconf", "cancel-commit", { "persist-id": commit.id });
  undone(commit);
}

/** @param {Unconfirmed} commit */
function detectEnd(commit) {
  const state = cluster.value;
  if (!state || state["confirmed-commit"] || BigInt(state.revision) < BigInt(commit.revision)) return;
  if (commit.mayBeKept || Date.now() < commit.deadline) {
    unconfirmed.set(null);
    toast(notice("info", "The countdown has ended. The history shows the outcome."));
  } else {
    undone(commit);
  }
}

/** @param {AbortSignal} signal */
export function countdown(signal) {
  const clock = html("span", { role: "timer", "aria-live": "off" });
  const bar = html("progress", { "aria-hidden": "true" });
  const dismiss = button("Dismiss", () => unconfirmed.set(null));
  const actions = div(
    "row",
    button("Undo changes", () => unconfirmed.value && undo(unconfirmed.value)),
    button("Keep changes", () => unconfirmed.value && keep(unconfirmed.value), { class: "primary" }),
  );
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
    bar.value = left / commit.seconds;
    dismiss.hidden = left > 0;
    detectEnd(commit);
  }
  const timer = setInterval(tick, 250);
  signal.addEventListener("abort", () => clearInterval(timer));
  unconfirmed.watch(signal, tick);
  return banner;
}
