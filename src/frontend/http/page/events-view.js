// The alarms, and the notifications of the member that answers as they happen.

import { alarmsCard, deviceAlarms } from "./alarms.js";
import { dataLines, firstLines, linesContent } from "./difference.js";
import { div, fill, html } from "./dom.js";
import { followEvents } from "./event-stream.js";
import { maskedText, summaryOf } from "./event-summary.js";
import { cluster } from "./live.js";
import { nameOf } from "./path.js";
import { badge, card, heading, localTime, notice, spinner } from "./widgets.js";

const EVENTS_MAX = 500;
const LINES_MAX = 40;

/** The name of the row that stands for missing events. */
const GAP = "gap";

/** @typedef {{time: string, name: string, text: string, brief: string, lines: import("./difference.js").Line[]}} DeviceEvent The texts have no secrets. */

/** @type {(time: string, member: string, data: object) => Promise<DeviceEvent>} */
async function eventOf(time, member, data) {
  const all = await dataLines(`/${member}`, data).catch((error) => [{ text: error.message, secret: "" }]);
  const lines = firstLines(all, LINES_MAX);
  const name = nameOf(member);
  return { time, name, lines, text: maskedText(lines), brief: summaryOf(name, data, lines) };
}

/** A row stays open when the next event comes. */
const rows = /** @type {WeakMap<DeviceEvent, HTMLElement>} */ (new WeakMap());

/** @param {DeviceEvent} event */
function eventRow(event) {
  const known = rows.get(event);
  if (known) return known;

  const { time, name, brief, lines } = event;
  const summary = html(
    "summary",
    {},
    badge(name, name === GAP ? "warning" : "info"),
    html("span", { class: "brief muted" }, brief),
    html("span", { class: "muted small" }, localTime(time)),
  );

  const row = html("details", { class: "event" }, summary, div("code", linesContent(lines)));
  rows.set(event, row);
  return row;
}

/** @param {AbortSignal} signal */
function eventsCard(signal) {
  const filter = html("input", { type: "search", placeholder: "Filter", "aria-label": "Filter the events", class: "short" });
  const withSessions = html("input", { type: "checkbox" });
  const list = div("deferred");

  // Each reading client causes events of sessions. They must not push the others out.
  /** @type {Record<"sessions" | "others", DeviceEvent[]>} */
  const kept = { sessions: [], others: [] };
  let state = "loading";
  let frame = 0;
  function show() {
    const wanted = filter.value.trim().toLowerCase();
    const events = [...kept.others, ...(withSessions.checked ? kept.sessions : [])]
      .filter(({ name, text }) => name === GAP || `${name} ${text}`.toLowerCase().includes(wanted))
      .sort((a, b) => Date.parse(a.time) - Date.parse(b.time));

    const failure = state === "failed" && div("padded", notice("bad", "The events cannot be read now. The page keeps trying."));
    const empty = state === "live" ? div("padded muted", "No events so far.") : state === "loading" && spinner();
    fill(list, failure, events.length > 0 ? events.reverse().map(eventRow) : empty);
  }
  function showSoon() {
    cancelAnimationFrame(frame);
    frame = requestAnimationFrame(show);
  }
  /** @param {DeviceEvent} event */
  function add(event) {
    const events = event.name.startsWith("netconf-session-") ? kept.sessions : kept.others;
    events.push(event);
    if (events.length > EVENTS_MAX) events.shift();
    showSoon();
  }

  followEvents(signal, {
    event: (time, name, data) => eventOf(time, name, data).then(add),
    gap: (time, text) => add({ time, name: GAP, text, brief: text, lines: [{ text }] }),
    state(next) {
      state = next;
      showSoon();
    },
  });
  for (const input of [filter, withSessions]) input.addEventListener("input", show);
  show();
  return card("Events", list, html("label", { class: "choice" }, withSessions, "With logins"), filter);
}

/** @param {AbortSignal} signal */
export function eventsView(signal) {
  const alarms = div("deferred");
  function showAlarms() {
    const content = alarmsCard();
    if (!content.isEqualNode(alarms.firstChild)) fill(alarms, content);
  }
  cluster.watch(signal, showAlarms);
  deviceAlarms.watch(signal, showAlarms);
  const text = "The alarms of all members, and the events of the last hour on the member that answers";
  return div("page stack", heading("Alarms and events", text), alarms, eventsCard(signal));
}
