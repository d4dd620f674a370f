// Follows the notifications of the member that answers, also across interruptions.

import { readSession } from "./live.js";
import { nameOf } from "./path.js";

const PAST_MS = 3_600_000;
const RETRY_MS = 2000;

/** After this many refused replays, the device is taken to have none. */
const REPLAY_ATTEMPTS = 2;

/**
 * @typedef {object} Listener
 * @property {(time: string, name: string, data: any) => void} event
 * @property {(time: string, reason: string) => void} gap Events before this time are missing.
 * @property {(state: "loading" | "live" | "failed") => void} state
 */

/**
 * Reads one stream until it fails. Returns whether it has opened.
 * @type {(signal: AbortSignal, start: string | null, opened: () => void, receive: (notification: any) => void) => Promise<boolean>}
 */
function readStream(signal, start, opened, receive) {
  const source = new EventSource(`/restconf/streams/NETCONF/json${start ? `?start-time=${encodeURIComponent(start)}` : ""}`);
  let hasOpened = false;
  source.addEventListener("open", () => (hasOpened = true));
  source.addEventListener("open", opened);
  source.addEventListener("message", ({ data }) => receive(JSON.parse(data)["ietf-restconf:notification"]));

  return new Promise((resolve) => {
    function close() {
      source.close();
      signal.removeEventListener("abort", close);
      resolve(hasOpened);
    }
    source.addEventListener("error", close);
    signal.addEventListener("abort", close);
  });
}

/**
 * All times are those of the device, because the clock of the browser can be wrong.
 * @type {(signal: AbortSignal, listener: Listener) => Promise<void>}
 */
export async function followEvents(signal, listener) {
  /** The place up to which the listener has all events. */
  let reached = /** @type {{member: string, time: string} | null} */ (null);
  let refusals = 0;

  /** @type {(member: string, now: string) => Promise<boolean>} */
  function attempt(member, now) {
    const isInPast = reached && Date.parse(reached.time) <= Date.parse(now);
    const wanted = reached ? (isInPast ? reached.time : null) : new Date(Date.parse(now) - PAST_MS).toISOString();
    const start = refusals < REPLAY_ATTEMPTS ? wanted : null;

    function opened() {
      if (!start) listener.gap(now, "The device cannot repeat earlier events.");
      else if (reached && reached.member !== member)
        listener.gap(now, `Events now come from ${member}. Some of ${reached.member} may be missing.`);
      reached = { member, time: start ?? now };
      listener.state(start ? "loading" : "live");
    }
    return readStream(signal, start, opened, ({ eventTime, ...content }) => {
      const [[name, data]] = Object.entries(content);
      if (nameOf(name) === "replayComplete") return listener.state("live");
      if (nameOf(name) === "events-missing") return listener.gap(eventTime, "The device no longer has some earlier events.");
      reached = { member, time: eventTime };
      listener.event(eventTime, name, [data].flat()[0]);
    });
  }

  while (!signal.aborted) {
    const session = await readSession().catch(() => null);
    if (signal.aborted) return;

    const hasOpened = session && (await attempt(session.member, session.time));
    // If even a stream without a replay fails, the replay was not the reason.
    refusals = session && !hasOpened ? (refusals + 1) % (REPLAY_ATTEMPTS + 1) : 0;
    listener.state("failed");
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}
