// The pending changes, and their commit.

import { ApiError, member, patch } from "./api.js";
import { unconfirmed } from "./countdown.js";
import { difference, differences } from "./difference.js";
import { div, fill, html } from "./dom.js";
import { baseRevision, discard, draft, rebase } from "./draft.js";
import { askForImport, exportConfiguration } from "./files.js";
import { ask, toast } from "./overlays.js";
import { linkTo } from "./path.js";
import { load, stageLoad, staged } from "./staged.js";
import { button, card, emptyState, errorNotice, heading, labelled, notice } from "./widgets.js";

const COUNTDOWNS_S = [10, 60, 300, 600];

/** @param {import("./draft.js").Edit} edit */
function editRow(edit) {
  const target = decodeURIComponent(edit.target);
  const change = { ...edit, target, point: edit.point && decodeURIComponent(edit.point), after: edit.value };
  return difference(
    change,
    button("Discard", () => discard(edit), { class: "quiet", "aria-label": `Discard ${target}` }),
    edit.target,
  );
}

/**
 * Sends the staged import or rollback, or else the edits.
 * @param {import("./api.js").Query} query
 */
function send(query) {
  const source = staged.value;
  return source ? load(source, { base: source.revision, ...query }) : patch(draft.value, { base: baseRevision(), ...query });
}

/**
 * @param {string} comment
 * @param {number} seconds 0 commits without a countdown.
 */
async function commit(comment, seconds) {
  const source = staged.value ? { title: staged.value.title, query: staged.value.query, file: staged.value.file } : undefined;
  const edits = source ? [] : draft.value;
  const id = crypto.randomUUID();
  const deadline = Date.now() + 1000 * seconds;
  const { headers } = await send({ comment: comment || source?.title, ...(seconds > 0 && { confirmed: seconds, persist: id }) });

  const revision = headers.get("Quorate-Revision") ?? "0";
  staged.set(null);
  draft.set(draft.value.filter((edit) => !edits.includes(edit)));
  if (seconds > 0) unconfirmed.set({ id, revision, seconds, deadline, edits, source });

  const unapplied = headers.get("Quorate-Unapplied");
  const reason = headers.get("Quorate-Unapplied-Reason");
  const members = headers.get("Quorate-Unapplied-Member");
  const place = members ? ` on ${members}` : "";
  const unchecked = headers.get("Quorate-Unchecked");
  if (unchecked) toast(notice("warning", `Committed, but not checked by ${unchecked}.`));
  if (unapplied) toast(notice("warning", `Committed, but not applied by ${unapplied}${place}${reason ? `: ${reason}` : "."}`));
  else if (seconds === 0 && !unchecked) toast(notice("good", `Committed as revision ${revision}.`));
}

/** @param {import("./staged.js").Staged} source */
function stagedCard({ title, changes }) {
  const deletesRules = changes.some(({ operation, target }) => operation === "delete" && target.startsWith("/ietf-netconf-acm:nacm"));
  return card(
    `${title}${member.value ? ` for ${member.value}` : ""}`,
    [
      deletesRules && div("padded", notice("warning", "This deletes access rules or groups.")),
      ...(changes.length > 0 ? differences(changes) : [div("padded muted", "This changes nothing.")]),
    ],
    button("Discard", () => staged.set(null)),
  );
}

/** @param {unknown} error */
function advice(error) {
  if (!(error instanceof ApiError)) return null;
  if (error.isOutcomeUnknown) return notice("warning", "A commit may have taken effect. Look at the history before you try again.");
  const compare = () => (staged.value ? stageLoad(staged.value) : rebase());
  return (
    error.hasTag("quorate:conflict") &&
    notice("warning", div("grow", "The same data were changed after you read them."), button("Compare with the current values", compare))
  );
}

/** @param {AbortSignal} signal */
function commitForm(signal) {
  const comment = html("input", { placeholder: "Optional, for the history" });
  const seconds = html(
    "select",
    {},
    COUNTDOWNS_S.map((value) => html("option", { value, selected: value === 60 }, `${value} seconds`)),
  );
  const outcome = div("outcome stack");
  /** @param {Promise<unknown>} attempt */
  const report = (attempt) => attempt.catch((error) => fill(outcome, errorNotice(error), advice(error)));
  async function check() {
    await send({ "dry-run": true });
    fill(outcome, notice("good", "The changes are valid."));
  }
  const label = () => `Commit for ${seconds.value} seconds`;
  const timed = button(label(), () => report(commit(comment.value, Number(seconds.value))), { class: "primary" });
  seconds.addEventListener("change", () => fill(timed, label()));
  draft.watch(signal, () => fill(outcome));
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

/** @param {AbortSignal} signal */
export function changesView(signal) {
  const content = div("stack");
  const form = card("Commit", commitForm(signal));
  const discardAll = button("Discard all", () =>
    ask("Discard all changes?", ["The device stays as it is."], "Discard", () => draft.set([])),
  );
  const nothing = div("card", emptyState("changes", "No pending changes", html("a", { href: linkTo("") }, "Edit the configuration")));
  function show() {
    const edits = draft.value;
    const title = `Pending (${edits.length})${member.value ? ` for ${member.value}` : ""}`;
    if (staged.value) {
      const others = edits.length > 0 && notice("info", "Your other pending changes are not part of this commit.");
      fill(content, stagedCard(staged.value), others, staged.value.changes.length > 0 && form);
    } else {
      fill(content, edits.length > 0 ? [card(title, edits.map(editRow), discardAll), form] : nothing);
    }
  }
  draft.watch(signal, show);
  staged.watch(signal, show);

  const text = "Your edits stay in this browser tab until you commit them as one transaction.";
  return div("page stack", heading("Changes", text, button("Export", exportConfiguration), button("Import", askForImport)), content);
}
