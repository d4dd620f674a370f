// The commit history, with differences and the rollback.

import { invoke, read } from "./api.js";
import { differences } from "./difference.js";
import { div, fill, html } from "./dom.js";
import { icon } from "./icons.js";
import { cluster } from "./live.js";
import { toast } from "./overlays.js";
import { stageLoad } from "./staged.js";
import { badge, button, deferred, emptyState, errorNotice, heading, localTime } from "./widgets.js";

/**
 * @typedef {{
 *   number: string, revision: string, user?: string, time?: string, origin?: string, comment?: string, "confirmed-commit"?: string,
 * }} Commit
 */

/** @param {string} revision */
async function rollBack(revision) {
  try {
    await stageLoad({ title: `Rollback to revision ${revision}`, query: { revision } });
    location.assign("#changes");
  } catch (error) {
    toast(errorNotice(error));
  }
}

/** @param {string} revision */
async function changesOf(revision) {
  const { change } = await invoke("quorate-cluster", "get-changes", { revision });
  return change ? differences(change) : div("padded muted", "This is a confirmation, or you may not read its changes.");
}

/** @type {(commit: Commit, previous?: Commit) => HTMLElement} */
function commitRow({ revision, user, time, origin, comment, "confirmed-commit": step }, previous) {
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
  const load = () =>
    row.append(
      deferred(() => changesOf(revision)),
      div(
        "padded row end",
        button("Roll back to this revision", () => rollBack(revision)),
      ),
    );
  row.addEventListener("toggle", load, { once: true });
  return row;
}

/** @param {AbortSignal} signal */
export function historyView(signal) {
  const list = div("card", emptyState("history", "No commits yet", "Each commit will appear here."));
  let newest = 0;
  // Only new rows are added, so that open ones stay open.
  async function update() {
    /** @type {Commit[]} */
    const commits = (await read("/quorate-cluster:commit-history")).value?.commit ?? [];
    commits.sort((a, b) => Number(a.number) - Number(b.number));
    for (const [index, commit] of commits.entries()) {
      if (Number(commit.number) <= newest) continue;
      if (newest === 0) fill(list);
      newest = Number(commit.number);
      list.prepend(commitRow(commit, commits[index - 1]));
    }
    return list;
  }
  cluster.addEventListener("change", update, { signal });
  return div("page stack", heading("History", "The latest commits of all members"), deferred(update));
}
