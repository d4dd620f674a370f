// The sessions on all members.

import { ApiError, invoke, read } from "./api.js";
import { div, html, replaceKeepingFocus } from "./dom.js";
import { activeMembers, cluster, mayRun } from "./live.js";
import { ask } from "./overlays.js";
import { poll } from "./polling.js";
import { button, card, localTime, table } from "./widgets.js";

const LIST = "/ietf-netconf-monitoring:netconf-state/sessions/session";
const SESSIONS_MAX = 200;

/** @typedef {{"session-id": number, username: string, transport: string, "source-host"?: string, "login-time": string}} Session */

/** @type {(session: Session, done: () => unknown) => void} */
function askToEnd({ "session-id": id, username, transport }, done) {
  const isOfWeb = /restconf|gnmi/.test(transport);
  const everywhere = html("input", { type: "checkbox" });
  const content = [
    "Its locks are released, and its changes without a commit are lost.",
    ...(isOfWeb ? [" A web page or client that is still logged in opens a new session at once."] : []),
    mayRun("quorate-cluster:end-logins") &&
      html("label", { class: "choice" }, everywhere, `Also end all other logins of ${username}, with those on this page`),
  ];
  ask(`End session ${id} of ${username}?`, content, "End session", async () => {
    try {
      await invoke("ietf-netconf", "kill-session", { "session-id": id });
    } catch (error) {
      // The session may just have closed by itself.
      if (!everywhere.checked || !(error instanceof ApiError && error.hasTag("invalid-value"))) throw error;
    } finally {
      if (everywhere.checked) await invoke("quorate-cluster", "end-logins", { user: username });
    }
    done();
  });
}

/** @param {AbortSignal} signal */
export function sessionsCard(signal) {
  const body = div("deferred");

  /** @param {string} member */
  async function rowsOf(member) {
    /** @type {Session[]} */
    const sessions = (await read(LIST, { member, limit: SESSIONS_MAX, content: "nonconfig" })).value ?? [];
    return sessions.map((session) => [
      String(session["session-id"]),
      session.username,
      member,
      session.transport?.replace(/.*:/, ""),
      session["source-host"],
      localTime(session["login-time"]),
      mayRun("ietf-netconf:kill-session") &&
        button("End", () => askToEnd(session, refresh), { class: "quiet", "aria-label": `End session ${session["session-id"]}` }),
    ]);
  }
  async function refresh() {
    const rows = await Promise.all(activeMembers().map((member) => rowsOf(member).catch(() => [["Unknown", "", member, "", "", "", ""]])));
    const content = table("Sessions", ["Id", "User", "Member", "Transport", "From", "Since", "Actions"], rows.flat());
    if (!content.isEqualNode(body.firstChild)) replaceKeepingFocus(body, content);
  }

  if (cluster.value) refresh();
  else cluster.addEventListener("change", refresh, { once: true, signal });
  poll(() => !signal.aborted, refresh);
  return card("Sessions", body);
}
