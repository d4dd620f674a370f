// The alarms, and the notifications of the member that answers as they happen.

import { alarmsCard, deviceAlarms } from "./alarms.js";
import { dataLines, firstLines, linesContent } from "./difference.js";
import { div, fill, html } from "./dom.js";
import { cluster } from "./live.js";
import { nameOf } from "./path.js";
import { MASK } from "./pem.js";
import { badge, card, heading, localTime } from "./widgets.js";

const PAST_MS = 3_600_000;
const EVENTS_MAX = 500;
const LINES_MAX = 40;
const RETRY_MS = 2000;

/** @typedef {{time: string, name: string, text: string, lines: import("./difference.js").Line[]}} DeviceEvent The text has no secrets. */

/** @type {(time: string, member: string, data: object) => Promise<DeviceEvent>} */
async function eventOf(time, member, data) {
  const all = await dataLines(`/${member}`, data).catch((error) => [{ text: error.message, secret: "" }]);
  const lines = firstLines(all, LINES_MAX);
  return { time, name: nameOf(member), lines, text: lines.map(({ text, secret }) => (secret ? text + MASK : text)).join("\n") };
}

/**
 * After an interruption, the stream goes on behind the last event.
 * @type {(signal: AbortSignal, start: string | null, receive: (event: DeviceEvent) => void) => void}
 */
function listen(signal, start, receive) {
  if (signal.aborted) return;
  const source = new EventSource(`/restconf/streams/NETCONF/json${start ? `?start-time=${encodeURIComponent(start)}` : ""}`);
  let next = /** @type {string | null} */ (null);

  source.addEventListener("open", () => (next = start));
  source.addEventListener("message", ({ data }) => {
    const { eventTime, ...content } = JSON.parse(data)["ietf-restconf:notification"];
    const [[member, value]] = Object.entries(content);
    next = eventTime;
    if (nameOf(member) !== "replayComplete") eventOf(eventTime, member, [value].flat()[0]).then(receive);
  });
  // The agent refuses a start in its future, so an attempt that has not opened is repeated without one.
  source.addEventListener("error", () => {
    source.close();
    setTimeout(() => listen(signal, next, receive), RETRY_MS);
  });
  signal.addEventListener("abort", () => source.close());
}

/** A row stays open when the next event comes. */
const rows = /** @type {WeakMap<DeviceEvent, HTMLElement>} */ (new WeakMap());

/** @param {DeviceEvent} event */
function eventRow(event) {
  const known = rows.get(event);
  if (known) return known;

  const { time, name, text, lines } = event;
  const brief = text.replace(/\s*\n\s*/g, " · ");
  const summary = html(
    "summary",
    {},
    badge(name, "info"),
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
  let frame = 0;
  function show() {
    const wanted = filter.value.trim().toLowerCase();
    const events = [...kept.others, ...(withSessions.checked ? kept.sessions : [])]
      .filter(({ name, text }) => `${name} ${text}`.toLowerCase().includes(wanted))
      .sort((a, b) => Date.parse(a.time) - Date.parse(b.time));
    fill(list, events.length > 0 ? events.reverse().map(eventRow) : div("padded muted", "No events so far."));
  }
  listen(signal, new Date(Date.now() - PAST_MS).toISOString(), (event) => {
    const events = event.name.startsWith("netconf-session-") ? kept.sessions : kept.others;
    events.push(event);
    if (events.length > EVENTS_MAX) events.shift();
    cancelAnimationFrame(frame);
    frame = requestAnimationFrame(show);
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
