// The picture of the members and their links.

/** @import { ClusterState, Member } from "./live.js" */
import { svg } from "./dom.js";
import { icon } from "./icons.js";

/** @type {(state: ClusterState, member: Member) => {text: string, tone: import("./widgets.js").Tone}} */
export function roleOf(state, member) {
  if (!member.active) return { text: "Unreachable", tone: "bad" };
  if (member.name === state.leader) return { text: state.pair ? "Active" : "Leader", tone: "info" };
  if (state.pair && !state.leader) return { text: "Waiting", tone: "neutral" };
  if (state.pair) return member.voting ? { text: "Standby", tone: "good" } : { text: "No vote", tone: "neutral" };
  if (!member.voting) return { text: "Learner", tone: "neutral" };
  return { text: member.witness ? "Witness" : "Follower", tone: "good" };
}

/** @param {ClusterState} state */
export function topology(state) {
  const members = state.member ?? [];
  const radius = members.length > 1 ? Math.max(95, 18 * members.length) : 0;
  const places = members.map((member, index) => {
    const angle = (2 * Math.PI * index) / members.length;
    return { member, x: 1.4 * radius * Math.sin(angle), y: -radius * Math.cos(angle) };
  });
  const links = places.flatMap((from, index) =>
    places.slice(index + 1).map((to) => {
      const ends = [from.member, to.member];
      const line = svg("line", { x1: from.x, y1: from.y, x2: to.x, y2: to.y });
      line.classList.toggle(
        "replicating",
        ends.some(({ name }) => name === state.leader),
      );
      line.classList.toggle(
        "broken",
        ends.some((end) => !end.active || ends.some(({ name }) => end["broken-link"]?.includes(name))),
      );
      return line;
    }),
  );
  const nodes = places.map(({ member, x, y }) => {
    const { text, tone } = roleOf(state, member);
    const label = y < 0 ? -58 : 50;
    return svg(
      "g",
      { class: tone, transform: `translate(${x} ${y})` },
      svg("circle", { r: 30 }),
      svg("g", { transform: "scale(1.5) translate(-9 -9)" }, icon("server")),
      svg("text", { y: label, class: "name" }, member.name),
      svg("text", { y: label + 17 }, text),
    );
  });
  const width = 2.8 * radius + 140;
  const height = radius + Math.max(0, ...places.map(({ y }) => y)) + 180;
  const label = state.leader ? `${state.leader} leads the cluster` : "The cluster has no leader";
  return svg(
    "svg",
    { class: "topology", viewBox: `${-width / 2} ${-radius - 90} ${width} ${height}`, role: "img", "aria-label": label },
    links,
    nodes,
  );
}
