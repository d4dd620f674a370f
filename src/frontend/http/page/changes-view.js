// The pending changes, as the agent has computed them. They stay as they are until the user acts.

/** @import { Child } from "./dom.js" */
/** @import { Edit, PendingChange, Preview } from "./draft.js" */
import { member } from "./api.js";
import { commitForm } from "./commit-form.js";
import { differences, shownPath } from "./difference.js";
import { discardChange, discardEdits } from "./discard.js";
import { div, fill, html } from "./dom.js";
import { conflictsOf, countOf, draft, forget, hiddenOf, overwrite, preview, refresh, refusalOf } from "./draft.js";
import { askForImport, exportConfiguration } from "./files.js";
import { device } from "./live.js";
import { ask } from "./overlays.js";
import { linkTo } from "./path.js";
import { stageLoad, staged } from "./staged.js";
import { badge, button, card, deferred, emptyState, errorNotice, heading, notice, spinner } from "./widgets.js";

/** @type {(target: string) => HTMLElement} */
const pathText = (target) => deferred(() => shownPath(decodeURIComponent(target), target), "code grow");

/** @type {(target: string, discard: () => unknown) => HTMLElement} */
const discardButton = (target, discard) =>
  button("Discard", discard, { class: "quiet", "aria-label": `Discard ${decodeURIComponent(target)}` });

/**
 * Returns the row for edits that no change shows.
 * @type {(mark: HTMLElement, edits: Edit[], text: Child) => HTMLElement}
 */
function editRow(mark, edits, text) {
  const [{ target }] = edits;
  return div(
    "difference",
    div(
      "row",
      mark,
      pathText(target),
      discardButton(target, () => discardEdits(edits)),
    ),
    text,
  );
}

/** @type {(shown: Preview, conflicts: Edit[]) => HTMLElement[]} */
function draftRows(shown, conflicts) {
  const { edits, outcomes, changes } = shown;
  /** @param {PendingChange} change */
  const extras = (change) => [
    change.causes.some((index) => conflicts.some(({ id }) => id === edits[index].id)) && badge("Conflict", "warning"),
    change.causes.length > 0 ? discardButton(change.target, () => discardChange(change)) : badge("Its condition is now false"),
  ];

  const failed = outcomes.flatMap(({ problem }, index) =>
    problem ? editRow(badge("Not possible", "bad"), [edits[index]], errorNotice(refusalOf(edits[index], problem))) : [],
  );
  const hidden = hiddenOf(shown).map(({ operation, target }) => {
    const own = edits.filter((edit) => edit.target === target);
    return editRow(
      operation === "remove" ? badge("Deleted", "bad") : badge("Changed", "info"),
      own,
      div("muted", "You may not read this value."),
    );
  });
  return [...failed, ...differences(changes, extras), ...hidden];
}

/** @type {(conflicts: Edit[], isOpen: boolean) => HTMLElement} */
function conflictNotice(conflicts, isOpen) {
  const targets = [...new Set(conflicts.map(({ target }) => target))].map(pathText);
  const text = "Others have changed or created these data since you saw them. The difference begins with their values.";
  return notice(
    "warning",
    div("grow", text, !isOpen && " Your next commit overwrites them.", targets),
    isOpen && button("Overwrite their changes", overwrite),
  );
}

/** @param {() => void} done */
function discardAll(done) {
  const confirm = () => ask("Discard all changes?", ["The device stays as it is."], "Discard", () => forget(draft.value).then(done));
  return button("Discard all", confirm);
}

/** @param {import("./staged.js").Staged} source */
function stagedCard({ title, changes, isRenewed }) {
  const deletesRules = changes.some(({ operation, target }) => operation === "delete" && target.startsWith("/ietf-netconf-acm:nacm"));
  return card(
    `${title}${member.value ? ` for ${member.value}` : ""}`,
    [
      isRenewed &&
        div("padded", notice("warning", "Others have committed since the first preview. Check whether this undoes their changes.")),
      deletesRules && div("padded", notice("warning", "This deletes access rules or groups.")),
      ...(changes.length > 0 ? differences(changes) : [div("padded muted", "This changes nothing.")]),
    ],
    button("Discard", () => staged.set(null)),
  );
}

/** @param {AbortSignal} signal */
export function changesView(signal) {
  const content = div("stack");
  const form = card("Commit", commitForm(signal, compare));
  const editLink = html("a", { href: linkTo("") }, "Edit the configuration");
  const nothing = div("card", emptyState("changes", "No pending changes", editLink));
  /** Stands in for the draft while the agent has not answered. */
  let waiting = /** @type {Child[] | null} */ ([spinner()]);
  /** The conflicts that the user has asked to see. They stay marked. */
  let compared = /** @type {Edit[]} */ ([]);

  async function compare() {
    if (staged.value) return stageLoad({ ...staged.value, isRenewed: true });
    compared = conflictsOf(await refresh());
    await overwrite();
  }

  function draftCards() {
    const shown = preview.value;
    const open = conflictsOf(shown);
    const conflicts = open.length > 0 ? open : shown.edits.filter((edit) => compared.some(({ id }) => id === edit.id));
    const count = countOf(shown);
    const rows = count > 0 ? draftRows(shown, conflicts) : div("padded muted", "Your edits change nothing.");
    const title = `Pending (${count})${member.value ? ` for ${member.value}` : ""}`;
    return [conflicts.length > 0 && conflictNotice(conflicts, open.length > 0), card(title, rows, discardAll(show)), count > 0 && form];
  }

  function show() {
    if (staged.value) {
      const others = draft.value.length > 0 && notice("info", "Your other pending changes are not part of this commit.");
      fill(content, stagedCard(staged.value), others, staged.value.changes.length > 0 && form);
    } else {
      fill(content, draft.value.length === 0 ? nothing : (waiting ?? draftCards()));
    }
  }

  async function load() {
    const failure = (/** @type {unknown} */ error) => [errorNotice(error), div("row", button("Try again", load), discardAll(show))];
    waiting = await refresh().then(() => null, failure);
    show();
  }
  preview.watch(signal, show);
  staged.watch(signal, show);
  // An undone commit can return its edits while the agent does not answer.
  draft.addEventListener("change", () => draft.value.length > preview.value.edits.length && load(), { signal });
  load();

  const importButton = button("Import", askForImport);
  device.watch(signal, ({ mayWrite }) => (importButton.hidden = editLink.hidden = !mayWrite));
  const text = "Your edits stay in this browser tab until you commit them as one transaction.";
  return div("page stack", heading("Changes", text, button("Export", exportConfiguration), importButton), content);
}
