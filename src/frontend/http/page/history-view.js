// The commit history, with differences and the rollback.

import { invoke, read } from "./api.js";
import { Cell } from "./cell.js";
import { differences } from "./difference.js";
import { div, fill, html } from "./dom.js";
import { icon } from "./icons.js";
import { cluster, device, mayRun } from "./live.js";
import { ask, toast } from "./overlays.js";
import { stageLoad, staged } from "./staged.js";
import { badge, button, deferred, emptyState, errorNotice, heading, localTime } from "./widgets.js";

/**
 * @typedef {{
 *   number: string, revision: string, user?: string, time?: string, origin?: string, comment?: string, "confirmed-commit"?: string,
 * }} Commit
 */

/**
 * Returns the commits, the oldest first.
 * @returns {Promise<Commit[]>}
 */
export async function readHistory() {
  /** @type {Commit[]} */
  const commits = (await read("/quorate-cluster:commit-history")).value?.commit ?? [];
  return commits.sort((a, b) => Number(a.number) - Number(b.number));
}

/** @param {string} revision */
function rollBack(revision) {
  const stage = () => stageLoad({ title: `Rollback to revision ${revision}`, query: { revision } }).then(() => location.assign("#changes"));
  if (staged.value) return ask(`Discard the pending “${staged.value.title}”?`, ["The rollback takes its place."], "Discard", stage);
  return stage().catch((error) => toast(errorNotice(error)));
}

/**
 * Returns the revision before the newest change. The confirmation of a commit belongs to that change.
 * @type {(commits: Commit[]) => bigint}
 */
function beforeNewest(commits) {
  const changes = commits.filter((commit, index) => commit.revision !== commits[index - 1]?.revision);
  const first = changes.findLast((commit) => !["confirmed", "extended"].includes(commit["confirmed-commit"] ?? ""));
  return BigInt(first?.revision ?? 0) - 1n;
}

/**
 * A rollback to the present content would change nothing, so its rows offer to undo it.
 * @type {(revision: string, commits: Commit[]) => HTMLElement | false}
 */
function rollbackButton(revision, commits) {
  if (!device.value.mayWrite || !mayRun("quorate-cluster:rollback-to-revision")) return false;

  const before = beforeNewest(commits);
  if (BigInt(revision) <= before) return button("Roll back to this revision", () => rollBack(revision));
  return before > 0n && button("Undo this commit", () => rollBack(String(before)));
}

/** @param {string} revision */
async function changesOf(revision) {
  const { change } = await invoke("quorate-cluster", "get-changes", { revision });
  return change ? differences(change) : div("padded muted", "This is a confirmation, or you may not read its changes.");
}

/** @type {(commit: Commit, previous: Commit | undefined, known: Cell<Commit[]>) => HTMLElement} */
function commitRow({ revision, user, time, origin, comment, "confirmed-commit": step }, previous, known) {
  const mark = step && (step === "confirmed" ? ", confirmation" : `, confirmed commit ${step}`);
  const facts = [
    div("grow", html("strong", {}, comment ?? "Commit"), div("muted small", user ?? "system", origin && ` on ${origin}`, mark)),
    div("muted small time", localTime(time)),
  ];
  // A change of members or policy repeats the current revision.
  if (revision === (previous?.revision ?? "0")) return div("commit", div("row", icon("cluster"), badge("Cluster"), facts));
  const row = html(
    "details",
    { class: "commit" },
    html("summary", { class: "row" }, icon("chevron"), badge(`Revision ${revision}`, "info"), facts),
  );
  function load() {
    const actions = div("padded row end");
    const showActions = () => fill(actions, rollbackButton(revision, known.value));
    row.append(
      deferred(() => changesOf(revision)),
      actions,
    );
    known.watchWhileShown(actions, showActions);
    device.watchWhileShown(actions, showActions);
    showActions();
  }
  row.addEventListener("toggle", load, { once: true });
  return row;
}

/** @param {AbortSignal} signal */
export function historyView(signal) {
  const list = div("card", emptyState("history", "No commits yet", "Each commit will appear here."));
  const known = new Cell(/** @type {Commit[]} */ ([]));
  let newest = 0;
  // Only new rows are added, so that open ones stay open.
  async function update() {
    const commits = await readHistory();
    known.set(commits);
    for (const [index, commit] of commits.entries()) {
      if (Number(commit.number) <= newest) continue;
      if (newest === 0) fill(list);
      newest = Number(commit.number);
      list.prepend(commitRow(commit, commits[index - 1], known));
    }
    return list;
  }
  cluster.addEventListener("change", update, { signal });
  return div("page stack", heading("History", "The latest commits of all members"), deferred(update));
}
