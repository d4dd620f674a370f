// The members, the leader, the alarms and the sessions.

/** @import { Alarm, ClusterState, Member, Pair, Unapplied } from "./live.js" */
import { alarmsCard, allAlarms, deviceAlarms } from "./alarms.js";
import { invoke } from "./api.js";
import { div, html, replaceKeepingFocus } from "./dom.js";
import { askForSupportArchive } from "./files.js";
import { cluster, failure, mayRun } from "./live.js";
import { ask } from "./overlays.js";
import { sessionsCard } from "./sessions.js";
import { roleOf, topology } from "./topology.js";
import { badge, button, card, emptyState, heading, localTime, spinner, table } from "./widgets.js";

const UNAPPLIED_ROWS_MAX = 50;

/** @type {[number, string][]} */
const TIME_UNITS = [
  [86_400, "days"],
  [3600, "h"],
  [60, "min"],
];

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
  const since = state.leader && localTime(state["last-leadership-change"]);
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

/** @type {(state: ClusterState, member: Member) => HTMLElement | false} */
function leadButton(state, { name, voting, active, witness }) {
  const role = state.pair ? "active" : "leader";
  const move = () => invoke("quorate-cluster", "transfer-leadership", { to: name });
  const confirm = () => ask(`Make ${name} ${role}?`, ["Clients are not interrupted."], `Make ${role}`, move);
  const isFit = Boolean(voting && active && !witness && state.leader && name !== state.leader);
  if (!mayRun("quorate-cluster:transfer-leadership")) return false;
  return isFit && button(`Make ${role}`, confirm, { class: "quiet", "aria-label": `Make ${role}: ${name}` });
}

/** @param {Member} member */
function clockText({ "clock-offset": offset }) {
  if (offset === undefined) return "Unknown";
  const seconds = Math.round(Number(offset) / 1000);
  if (seconds === 0) return "In step";

  const [size, unit] = TIME_UNITS.find(([size]) => Math.abs(seconds) >= 2 * size) ?? [1, "s"];
  return `${Math.round(Math.abs(seconds) / size)} ${unit} ${seconds > 0 ? "ahead" : "behind"}`;
}

/** @type {(state: ClusterState, member: Member) => import("./widgets.js").Cell[]} */
function memberRow(state, member) {
  const { text, tone } = roleOf(state, member);
  const lag = member.name === state.leader ? "0" : member.progress?.lag;
  return [
    html("strong", {}, member.name),
    badge(text, tone),
    lag ? `${lag} ${lag === "1" ? "entry" : "entries"}` : "Unknown",
    clockText(member),
    [div("code", member.address), member.site && div("muted small", `Site ${member.site}`)],
    leadButton(state, member),
  ];
}

/** @type {(state: ClusterState, alarms: Alarm[]) => HTMLElement} */
function health(state, alarms) {
  if (failure.value) return badge("Unknown");
  if (!state.leader) return badge("No leader", "bad");
  if (alarms.length === 0 && deviceAlarms.value.gaps.length > 0) return badge("Unknown");
  return alarms.some(({ severity }) => severity !== "info") ? badge("Needs attention", "warning") : badge("Healthy", "good");
}

/** @param {Unapplied} unapplied */
function askToRetry({ member, application }) {
  const text = "The application gets the whole configuration again.";
  ask(`Retry ${application} on ${member}?`, [text], "Retry", () =>
    invoke("quorate-cluster", "retry-application", { name: application, member }),
  );
}

/** @param {Unapplied[]} all */
function unappliedCard(all) {
  const rows = all
    .slice(0, UNAPPLIED_ROWS_MAX)
    .map((it) => [
      it.member,
      it.application,
      div("code", it.path),
      it.change,
      it.reason ?? it.cause,
      it.cause === "failed" && mayRun("quorate-cluster:retry-application") && button("Retry…", () => askToRetry(it)),
    ]);
  const rest = all.length - rows.length;
  const columns = ["Member", "Application", "Path", "Change", "Reason", "Actions"];
  return card("Not applied", table("Not applied", columns, rows), rest > 0 && div("muted small", `${rest} more: see quorate applications`));
}

/** @param {ClusterState} state */
function overview(state) {
  const members = (state.member ?? []).map((member) => memberRow(state, member));
  const applications = state.application?.map((it) => [it.name, it.presence, it["revisions-behind"]]);
  return div(
    "stack",
    heading(
      `Cluster ${state["cluster-name"] ?? ""}`,
      failure.value ? `As ${state["member-name"]} last saw it` : `Live, as ${state["member-name"]} sees it`,
      health(state, allAlarms()),
      mayRun("quorate-cluster:get-support-archive") && button("Support archive…", askForSupportArchive),
    ),
    figures(state),
    div(
      "columns",
      card("Topology", topology(state)),
      card("Members", table("Members", ["Name", "Role", "Lag", "Clock", "Address", "Actions"], members)),
    ),
    alarmsCard(),
    state.unapplied && unappliedCard(state.unapplied),
    applications &&
      card(`Applications on ${state["member-name"]}`, table("Applications", ["Name", "Presence", "Revisions behind"], applications)),
  );
}

/** @param {AbortSignal} signal */
export function clusterView(signal) {
  const page = div("deferred");
  function show() {
    const waiting = failure.value ? emptyState("cluster", "The state is not available", failure.value) : spinner();
    const content = cluster.value ? overview(cluster.value) : waiting;
    // An unchanged view keeps the focus and the selected text.
    if (!content.isEqualNode(page.firstChild)) replaceKeepingFocus(page, content);
  }
  cluster.watch(signal, show);
  failure.watch(signal, show);
  deviceAlarms.watch(signal, show);
  return div("page stack", page, sessionsCard(signal));
}
