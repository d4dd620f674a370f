// The edits that are not committed yet. The page only records them: the agent says what they change.

/** @import { PatchEdit, Problem } from "./api.js" */
import { ApiError, asPatchEdit, readAfter, sendEdits } from "./api.js";
import { Cell } from "./cell.js";
import { isWithin, keysOf, parentOf, stepsOf } from "./path.js";

/**
 * @typedef {object} Seen The data of a target as the page has shown them.
 * @property {unknown} [value]
 * @property {PatchEdit[]} edits The edits that were pending at that read.
 * @property {number} [sublistLimit] That of the read. A leaf has none.
 */

/**
 * @typedef {object} Edit An edit of a YANG Patch.
 * @property {"merge" | "replace" | "remove" | "move"} operation
 * @property {string} target
 * @property {Record<string, any>} [value]
 * @property {"before" | "after" | "first" | "last"} [where]
 * @property {string} [point]
 * @property {Seen} [seen] It is kept until the edit has its `effect`.
 * @property {string} [effect] The digest of the changes that the user has intended.
 * @property {string} [id]
 */

/**
 * As src/protocols/restconf/draft.rs prints them. `causes` are positions in `edits`.
 * @typedef {import("./difference.js").Change & {causes: number[]}} PendingChange
 * @typedef {{target?: string, effect?: string, hidden?: boolean, idle?: boolean, problem?: Problem}} Outcome
 * @typedef {{edits: Edit[], outcomes: Outcome[], changes: PendingChange[], digest: string}} Preview
 */

/** The effect of an edit whose target had changed since the user saw it. No digest equals it. */
const OUTDATED = "outdated";

/** @type {Preview} */
export const NO_CHANGES = { edits: [], outcomes: [], changes: [], digest: "" };

export const draft = new Cell(/** @type {Edit[]} */ ([]));

/** The last answer of the agent for the draft. */
export const preview = new Cell(NO_CHANGES);

/** @type {Promise<unknown>} */
let queue = Promise.resolve();

/**
 * Runs one task at a time. Outside of tasks, edits are only appended.
 * @type {<T>(task: () => Promise<T> | T) => Promise<T>}
 */
function inTurn(task) {
  const result = queue.then(task);
  queue = result.catch(() => {});
  return result;
}

/** Waits for the answers to all edits so far. */
export const settled = () => queue;

/** @type {(edits: Edit[]) => Promise<Preview>} */
const evaluate = async (edits) => (edits.length > 0 ? { ...(await sendEdits("/restconf/changes", edits)).body, edits } : NO_CHANGES);

/** @type {(edits: Edit[], dropped: Edit[]) => Edit[]} */
function without(edits, dropped) {
  const ids = new Set(dropped.map(({ id }) => id));
  return edits.filter(({ id }) => !ids.has(id));
}

/** @type {(result: Preview, dropped?: Edit[]) => void} */
function publish(result, dropped = []) {
  // Another user has signed in meanwhile.
  if (without(result.edits, draft.value).length > 0) return;
  draft.set([...result.edits, ...without(draft.value, [...result.edits, ...dropped])]);
  preview.set(result);
}

/** @type {(target: string, seen: Seen) => Promise<boolean>} */
async function isAsSeen(target, { value, edits, sublistLimit }) {
  // A read of a leaf itself would return its default.
  const step = stepsOf(target).at(-1) ?? "";
  const found = sublistLimit
    ? readAfter(edits, target, { "sublist-limit": sublistLimit })
    : readAfter(edits, parentOf(target), { fields: step });
  const [content] = [(await found).value].flat();
  return JSON.stringify(sublistLimit ? content : content?.[step]) === JSON.stringify(value);
}

/** @type {(edit: Edit, outcome: Outcome) => Promise<Edit>} */
async function withEffect({ seen, ...edit }, { target, effect }) {
  if (edit.effect || !target) return { ...edit, seen };
  return { ...edit, target, effect: !seen || (await isAsSeen(target, seen)) ? effect : OUTDATED };
}

async function update() {
  const result = await evaluate(draft.value);
  const edits = await Promise.all(result.edits.map((edit, index) => withEffect(edit, result.outcomes[index])));
  publish({ ...result, edits });
  return { ...result, edits };
}

/** Asks the agent again, because others may have committed. */
export const refresh = () => inTurn(update);

/**
 * Returns the edits that now change something else than the user has intended. One that changes nothing overwrites
 * nothing, but the user must learn that an entry is not new.
 * @type {(shown: Preview) => Edit[]}
 */
export const conflictsOf = ({ edits, outcomes }) =>
  edits.filter(({ effect, operation }, index) => {
    const outcome = outcomes[index];
    return outcome.effect && outcome.effect !== effect && (!outcome.idle || operation === "merge");
  });

/** @type {(shown: Preview) => Edit[]} */
export const failuresOf = ({ edits, outcomes }) => edits.filter((_, index) => outcomes[index].problem);

/**
 * Returns the last edit of each target that the user may not read. No change shows these.
 * @type {(shown: Preview) => Edit[]}
 */
export const hiddenOf = ({ edits, outcomes }) => [
  ...new Map(edits.filter((_, index) => outcomes[index].hidden).map((edit) => [edit.target, edit])).values(),
];

/** @type {(shown: Preview) => number} */
export const countOf = (shown) => shown.changes.length + failuresOf(shown).length + hiddenOf(shown).length;

/**
 * Takes the effects in a preview as the intended ones, except for the edits in conflict.
 * @type {(result: Preview, conflicts: Edit[]) => Preview}
 */
function accepted(result, conflicts) {
  const ids = new Set(conflicts.map(({ id }) => id));
  const edits = result.edits.map((edit, index) =>
    ids.has(edit.id) ? edit : { ...edit, effect: result.outcomes[index].effect ?? edit.effect },
  );
  return { ...result, edits };
}

/** Lets the edits overwrite the changes of others that the last preview has shown. */
export const overwrite = () => inTurn(() => publish(accepted(preview.value, [])));

/** @type {(dropped: Edit[]) => Promise<Preview>} */
export const previewWithout = (dropped) => evaluate(without(draft.value, dropped));

/** @type {(dropped: Edit[]) => Promise<void>} */
export const drop = (dropped) =>
  inTurn(async () => {
    // Later edits can have another effect without these. That is no conflict.
    const before = await update();
    publish(accepted(await evaluate(without(before.edits, dropped)), conflictsOf(before)), dropped);
  });

/**
 * Removes edits without a request, after their commit or because the user discards all.
 * @type {(edits: Edit[]) => Promise<void>}
 */
export const forget = (edits) => inTurn(() => publish(NO_CHANGES, edits));

/** @type {(edits: Edit[]) => Promise<unknown>} */
export const putBack = (edits) =>
  inTurn(() => {
    // An edit of the same leaf was made on its committed value. For a password, that was a hash.
    /** @type {(later: Edit) => Edit} */
    const renewed = (later) =>
      edits.some(({ target }) => isWithin(target, later.target)) ? { ...later, effect: undefined, seen: undefined } : later;
    draft.set([...edits, ...without(draft.value, edits).map(renewed)]);
    return update();
  });

/**
 * Drops edits that have undone each other. Otherwise they would still overwrite the commits of others.
 * @type {(shown: Preview, target: string) => Promise<void>}
 */
async function dropUndone(shown, target) {
  if (countOf(shown) === 0) return publish(NO_CHANGES, shown.edits);
  if (shown.changes.some((change) => isWithin(change.target, target) || isWithin(target, change.target))) return;

  const undone = shown.edits.filter((edit) => isWithin(edit.target, target));
  const rest = await evaluate(without(shown.edits, undone));
  if (rest.digest === shown.digest && failuresOf(rest).length <= failuresOf(shown).length)
    publish(accepted(rest, conflictsOf(shown)), undone);
}

/** @type {(edit: Edit, problem: Problem) => ApiError} */
export function refusalOf({ point }, problem) {
  let message = problem["error-message"];
  if (problem["error-tag"] === "data-missing") message = "This entry is gone. It is not created again.";
  if (point && problem["error-tag"] === "bad-attribute") message = `It was to go next to ${keysOf(point).join(" ")}, which is gone.`;
  return new ApiError(400, [{ ...problem, "error-message": message }]);
}

/**
 * Adds an edit, and returns its canonical target. If the agent refuses it, it is not added. Without an answer, it stays.
 * @type {(edit: Edit) => Promise<string>}
 */
export function stage({ seen, ...content }) {
  const edit = { ...content, id: crypto.randomUUID(), seen: seen && { ...seen, edits: seen.edits.map(asPatchEdit) } };
  draft.set([...draft.value, edit]);

  return inTurn(async () => {
    try {
      const result = await update();
      const { target = edit.target, problem, hidden } = result.outcomes[result.edits.findIndex(({ id }) => id === edit.id)] ?? {};
      if (problem) throw refusalOf(edit, problem);
      if (!hidden) await dropUndone(result, target);
      return target;
    } catch (error) {
      if (!(error instanceof ApiError && error.isRefusal)) throw error;
      draft.set(without(draft.value, [edit]));
      await update();
      throw error;
    }
  });
}
