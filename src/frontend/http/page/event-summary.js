// The one line that stands for an event.

/** @import { Line } from "./difference.js" */
import { MASK } from "./pem.js";

const VERBS = /** @type {Record<string, string>} */ ({ create: "added", delete: "deleted", remove: "deleted" });

/** A step of an instance-identifier, with its predicates. */
const STEP = /\/[^/[]+(?:\[(?:[^\]'"]|'[^']*'|"[^"]*")*\])*/g;

/** @type {(lines: Line[]) => string} */
export const maskedText = (lines) => lines.map(({ text, secret }) => (secret ? text + MASK : text)).join("\n");

/**
 * Leaves out the steps before the last list entry, so that the line has room for the entry.
 * @param {string} target
 */
function shortened(target) {
  const steps = target.match(STEP) ?? [];
  const entry = steps.findLastIndex((step) => step.includes("["));
  return entry > 0 ? `…${steps.slice(entry).join("")}` : target;
}

/** @type {(name: string, data: any, lines: Line[]) => string} */
export function summaryOf(name, data, lines) {
  if (name !== "netconf-config-change") return maskedText(lines).replace(/\s*\n\s*/g, " · ");

  const user = data["changed-by"]?.username ?? "The device";
  const [first, ...others] = data.edit ?? [];
  // The target in the lines has no secrets.
  const target = /^ *target (.*)/m.exec(maskedText(lines))?.[1];
  if (!target) return `${user} changed ${data.datastore ?? "running"}`;
  return `${user} ${VERBS[first.operation] ?? "changed"} ${shortened(target)}${others.length > 0 ? ` and ${others.length} more` : ""}`;
}
