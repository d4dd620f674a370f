// The form that checks and commits what Changes shows.

/** @import { Query } from "./api.js" */
import { ApiError, sendEdits } from "./api.js";
import { newCountdown, rollbackNotice, unconfirmed } from "./countdown.js";
import { div, fill, html } from "./dom.js";
import { conflictsOf, failuresOf, forget, preview, refresh } from "./draft.js";
import { toast } from "./overlays.js";
import { load, staged } from "./staged.js";
import { button, errorNotice, labelled, notice } from "./widgets.js";

const COUNTDOWNS_S = [10, 60, 300, 600];

/**
 * Sends the staged import or rollback, or else the edits. The agent refuses them if they make another difference than the shown one.
 * @param {Query} query
 */
async function send(query) {
  const source = staged.value;
  if (source) return load(source, { base: source.revision, ...query });

  const shown = preview.value;
  if (failuresOf(shown).length > 0) throw new Error("Discard the edits that cannot be made first.");
  if (conflictsOf(shown).length > 0) throw new Error("Others have changed the same data. Overwrite their changes or discard yours first.");
  return sendEdits("/restconf/changes", shown.edits, { digest: shown.digest, ...query });
}

/** @type {(headers: Headers, hasCountdown: boolean) => void} */
function reportCommit(headers, hasCountdown) {
  const unapplied = headers.get("Quorate-Unapplied");
  const reason = headers.get("Quorate-Unapplied-Reason");
  const members = headers.get("Quorate-Unapplied-Member");
  const place = members ? ` on ${members}` : "";
  const unchecked = headers.get("Quorate-Unchecked");
  if (unchecked) toast(notice("warning", `Committed, but not checked by ${unchecked}.`));
  if (unapplied) toast(notice("warning", `Committed, but not applied by ${unapplied}${place}${reason ? `: ${reason}` : "."}`));
  else if (!hasCountdown && !unchecked) toast(notice("good", `Committed as revision ${headers.get("Quorate-Revision")}.`));
}

/**
 * @param {string} comment
 * @param {number} seconds 0 commits without a countdown.
 */
async function commit(comment, seconds) {
  const source = staged.value ? { title: staged.value.title, query: staged.value.query, file: staged.value.file } : undefined;
  const edits = source ? [] : preview.value.edits;
  const { persist, ...countdown } = newCountdown(seconds);
  const query = { comment: comment || source?.title || "Edited on the web page", ...(seconds > 0 && { confirmed: seconds, persist }) };
  const { headers } = await send(query);

  if (seconds > 0) unconfirmed.set({ ...countdown, revision: headers.get("Quorate-Revision") ?? "0", edits, source });
  rollbackNotice.set("");
  reportCommit(headers, seconds > 0);
  if (source) staged.set(null);
  else await forget(edits);
  await refresh().catch(() => {});
}

/** @type {(error: unknown, compare: () => Promise<unknown>) => import("./dom.js").Child[]} */
function explanation(error, compare) {
  if (!(error instanceof ApiError)) return [errorNotice(error)];
  if (error.hasTag("quorate:confirmed-commit-pending")) return [errorNotice("Keep or undo the pending commit first.")];
  if (error.hasTag("quorate:conflict")) {
    const text = `Nothing was committed, because others have changed ${staged.value ? "the configuration since the preview" : "the same data"}.`;
    return [notice("warning", div("grow", text), button("Compare with the current values", compare))];
  }
  const advice = "A commit may have taken effect. Look at the history before you try again.";
  return [errorNotice(error), error.isOutcomeUnknown && notice("warning", advice)];
}

/** @type {(signal: AbortSignal, compare: () => Promise<unknown>) => HTMLElement} */
export function commitForm(signal, compare) {
  const comment = html("input", { placeholder: "Optional, for the history" });
  const seconds = html(
    "select",
    {},
    COUNTDOWNS_S.map((value) => html("option", { value, selected: value === 60 }, `${value} seconds`)),
  );
  const outcome = div("outcome stack");
  const compareAgain = () => compare().then(() => fill(outcome));
  /** @param {Promise<unknown>} attempt */
  const report = (attempt) => attempt.catch((error) => fill(outcome, explanation(error, compareAgain)));
  async function check() {
    await send({ "dry-run": true });
    fill(outcome, notice("good", "The changes are valid."));
  }
  const label = () => `Commit for ${seconds.value} seconds`;
  const timed = button(label(), () => report(commit(comment.value, Number(seconds.value))), { class: "primary" });
  seconds.addEventListener("change", () => fill(timed, label()));
  preview.watch(signal, () => fill(outcome));
  staged.watch(signal, () => fill(outcome));
  return div(
    "padded stack",
    div("row", div("grow", labelled("Comment", comment)), labelled("Countdown", seconds)),
    outcome,
    div(
      "row end",
      div("grow muted small", "The device undoes a commit with a countdown unless you keep it, even if it locks you out."),
      button("Check", () => report(check())),
      button("Commit now", () => report(commit(comment.value, 0))),
      timed,
    ),
  );
}
