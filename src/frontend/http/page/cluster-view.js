// The members, the leader and the alarms.

/** @import { Alarm, ClusterState, Member, Pair } from "./live.js" */
import { div, fill, html } from "./dom.js";
import { cluster, failure } from "./live.js";
import { roleOf, topology } from "./topology.js";
import { badge, card, emptyState, heading, localTime, spinner, table } from "./widgets.js";

const SEVERITIES = /** @type {const} */ ({ critical: "bad", major: "bad", minor: "warning", info: "info" });

/** @type {(label: string, value: string, detail: string) => HTMLElement} */
const figure = (label, value, detail) => div("card figure", div("muted", label), html("strong", {}, value), div("muted small", detail));

/** @param {Pair} pair */
function pairFigures(pair) {
  return [
    figure("Active card", pair.active ?? "None", `This card is ${pair.role}`),
    pair["failover-possible"]
      ? figure("Failover", "Possible", "Either card can go on alone")
      : figure("Failover", "Not possible", pair.obstacle ? `Because ${pair.obstacle}` : ""),
  ];
}

/** @param {ClusterState} state */
function majorityFigures(state) {
  const voters = (state.member ?? []).filter((member) => member.voting);
  const since = localTime(state["last-leadership-change"]);
  return [
    figure("Leader", state.leader ?? "None", since ? `Since ${since}` : `Term ${state.term}`),
    figure(
      "Voters reachable",
      `${voters.filter((member) => member.active).length} of ${voters.length}`,
      `A majority is ${Math.floor(voters.length / 2) + 1}`,
    ),
  ];
}

/** @param {ClusterState} state */
function figures(state) {
  return div(
    "figures",
    state.pair ? pairFigures(state.pair) : majorityFigures(state),
    figure("Revision", state.revision, localTime(state.transactions?.["last-commit"])),
    figure("Commit policy", state.policy, state["read-only"] ? "The cluster is read-only" : `This member is ${state.phase}`),
  );
}

/** @type {(state: ClusterState, member: Member) => import("./dom.js").Child[]} */
function memberRow(state, member) {
  const { text, tone } = roleOf(state, member);
  const lag = member.name === state.leader ? "0" : member.progress?.lag;
  return [
    html("strong", {}, member.name),
    badge(text, tone),
    lag ? `${lag} ${lag === "1" ? "entry" : "entries"}` : "Unknown",
    div("code", member.address),
  ];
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
    div("message muted", alarm.remedy),
  );
}

/** @type {(state: ClusterState, alarms: Alarm[]) => HTMLElement} */
function health(state, alarms) {
  if (failure.value) return badge("Unknown");
  if (!state.leader) return badge("No leader", "bad");
  return alarms.some(({ severity }) => severity !== "info") ? badge("Needs attention", "warning") : badge("Healthy", "good");
}

/** @param {ClusterState} state */
function overview(state) {
  const order = Object.keys(SEVERITIES);
  const alarms = [...(state.alarm ?? []), ...(state["member-alarm"] ?? [])].sort(
    (a, b) => order.indexOf(a.severity) - order.indexOf(b.severity),
  );
  const members = (state.member ?? []).map((member) => memberRow(state, member));
  const applications = state.application?.map((it) => [it.name, it.presence, it["revisions-behind"]]);
  return div(
    "stack",
    heading(`Cluster ${state["cluster-name"] ?? ""}`, `Live, as ${state["member-name"]} sees it`, health(state, alarms)),
    figures(state),
    div("columns", card("Topology", topology(state)), card("Members", table("Members", ["Name", "Role", "Lag", "Address"], members))),
    card("Alarms", alarms.length > 0 ? alarms.map(alarmRow) : emptyState("check", "No alarms", "Nothing needs your attention.")),
    applications && card("Applications", table("Applications", ["Name", "Presence", "Revisions behind"], applications)),
  );
}

/** @param {AbortSignal} signal */
export function clusterView(signal) {
  const page = div("page");
  function show() {
    const waiting = failure.value ? emptyState("cluster", "The state is not available", failure.value) : spinner();
    const content = cluster.value ? overview(cluster.value) : waiting;
    // An unchanged view keeps the focus and the selected text.
    if (!content.isEqualNode(page.firstChild)) fill(page, content);
  }
  cluster.watch(signal, show);
  failure.watch(signal, show);
  return page;
}
