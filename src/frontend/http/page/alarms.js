// The alarms of the agents, together with those that the device has in ietf-alarms (RFC 8632).

/** @import { Alarm } from "./live.js" */
import { read } from "./api.js";
import { Cell } from "./cell.js";
import { div, html } from "./dom.js";
import { activeMembers, cluster } from "./live.js";
import { poll } from "./polling.js";
import { describe } from "./schema.js";
import { badge, card, emptyState, localTime, notice } from "./widgets.js";

const LIST = "/ietf-alarms:alarms/alarm-list/alarm";
const FIELDS = "resource;alarm-type-id;alarm-type-qualifier;is-cleared;last-raised;perceived-severity;alarm-text";
const OF_AGENT = "quorate-alarms:agent-alarm";
const ALARMS_MAX = 1000;

const SEVERITIES = /** @type {const} */ ({
  critical: "bad",
  major: "bad",
  minor: "warning",
  warning: "warning",
  indeterminate: "neutral",
  info: "info",
});

/** `gaps` says why alarms may be missing. */
export const deviceAlarms = new Cell(/** @type {{alarms: Alarm[], gaps: string[]}} */ ({ alarms: [], gaps: [] }));

/** @type {(member: string) => Promise<typeof deviceAlarms.value>} */
async function alarmsOf(member) {
  try {
    const { value = [], count = 0, incomplete } = await read(LIST, { member, fields: FIELDS, limit: ALARMS_MAX, content: "nonconfig" });
    const alarms = /** @type {any[]} */ (value)
      .filter((entry) => !entry["is-cleared"] && entry["alarm-type-id"] !== OF_AGENT)
      .map((entry) => ({
        id: [entry["alarm-type-id"].replace(/.*:/, ""), entry["alarm-type-qualifier"]].join(" ").trim(),
        resource: entry.resource,
        severity: entry["perceived-severity"],
        cause: entry["alarm-text"],
        since: entry["last-raised"],
        member,
      }));
    return { alarms, gaps: incomplete || count > ALARMS_MAX ? [`Some alarms of the device on ${member} are missing here.`] : [] };
  } catch (error) {
    return { alarms: [], gaps: [`The alarms of the device on ${member} cannot be read: ${/** @type {Error} */ (error).message}`] };
  }
}

/**
 * Replicated state has the same alarm on each member. It is shown once, with all their names.
 * @param {Alarm[]} alarms
 */
function merged(alarms) {
  const groups = /** @type {Map<string, Alarm[]>} */ (new Map());
  for (const alarm of alarms) {
    const key = JSON.stringify({ ...alarm, member: undefined });
    groups.set(key, [...(groups.get(key) ?? []), alarm]);
  }
  return [...groups.values()].map((group) => ({ ...group[0], member: group.map((it) => it.member).join(", ") }));
}

async function refresh() {
  const { children } = await describe("");
  if (!children.some(({ step }) => step === "ietf-alarms:alarms")) return;
  const results = await Promise.all(activeMembers().map(alarmsOf));

  const alarms = results.flatMap((it) => it.alarms);
  const gaps = results.flatMap((it) => it.gaps);
  deviceAlarms.set({ alarms: cluster.value?.["replicated-state"] ? merged(alarms) : alarms, gaps });
}

/** @param {AbortSignal} signal */
export function followDeviceAlarms(signal) {
  deviceAlarms.set({ alarms: [], gaps: [] });
  cluster.addEventListener("change", () => refresh().catch(() => {}), { once: true, signal });
  poll(() => !signal.aborted, refresh);
}

/** Returns the alarms of the agents. Like the status of the commands, it has one of the whole cluster only once. */
function agentAlarms() {
  const all = [...(cluster.value?.alarm ?? []), ...(cluster.value?.["member-alarm"] ?? [])];
  const isFirst = (/** @type {Alarm} */ alarm) => all.find((it) => it.id === alarm.id && it.resource === alarm.resource) === alarm;
  return all.filter((alarm) => alarm.resource !== "cluster" || isFirst(alarm));
}

/** Returns all alarms, the worst first. */
export function allAlarms() {
  const order = Object.keys(SEVERITIES);
  const alarms = [...agentAlarms(), ...deviceAlarms.value.alarms];
  return alarms.sort((a, b) => order.indexOf(a.severity) - order.indexOf(b.severity));
}

/** @param {Alarm} alarm */
function alarmRow(alarm) {
  return div(
    "alarm",
    div(
      "row",
      badge(alarm.severity, SEVERITIES[alarm.severity]),
      html("strong", { class: "grow" }, `${alarm.id}: ${alarm.resource}`),
      div("muted small", alarm.member && `Reported by ${alarm.member} · `, localTime(alarm.since)),
    ),
    div("message", alarm.cause),
    alarm.detail && div("message code", alarm.detail),
    alarm.remedy && div("message muted", alarm.remedy),
  );
}

export function alarmsCard() {
  const rows = [...deviceAlarms.value.gaps.map((gap) => div("padded", notice("warning", gap))), ...allAlarms().map(alarmRow)];
  return card("Alarms", rows.length > 0 ? rows : emptyState("check", "No alarms", "Nothing needs your attention."));
}
