// Discards a pending change. The user is asked first if that affects other changes.

/** @import { Edit, PendingChange } from "./draft.js" */
import { differences } from "./difference.js";
import { drop, preview, previewWithout } from "./draft.js";
import { ask } from "./overlays.js";

/** @type {(change: PendingChange) => string} */
const contentOf = ({ operation, target, point, after }) => JSON.stringify([operation, target, point, after]);

/**
 * @param {Edit[]} edits
 * @param {PendingChange} [chosen] The change that the user wants to be rid of.
 */
export async function discardEdits(edits, chosen) {
  const kept = new Set((await previewWithout(edits)).changes.map(contentOf));
  if (chosen) kept.add(contentOf(chosen));

  const lost = preview.value.changes.filter((change) => !kept.has(contentOf(change)));
  if (lost.length === 0) return drop(edits);
  ask("Discard these, too?", ["These changes come from the same edits, or depend on them.", ...differences(lost)], "Discard", () =>
    drop(edits),
  );
}

/** @param {PendingChange} change One of the last preview. */
export const discardChange = (change) =>
  discardEdits(
    change.causes.map((index) => preview.value.edits[index]),
    change,
  );
