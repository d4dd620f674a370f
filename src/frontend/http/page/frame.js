// The top bar, and the view that the address selects: #VIEW or #configuration/PATH.

import { member, user } from "./api.js";
import { changesView } from "./changes-view.js";
import { clusterView } from "./cluster-view.js";
import { configurationView } from "./configuration-view.js";
import { countdown } from "./countdown.js";
import { div, fill, html } from "./dom.js";
import { draft } from "./draft.js";
import { historyView } from "./history-view.js";
import { icon } from "./icons.js";
import { cluster, failure } from "./live.js";
import { ask } from "./overlays.js";
import { askForNewPassword } from "./password-dialog.js";
import { signOut } from "./session.js";
import { switchTheme } from "./theme.js";
import { badge, button, notice } from "./widgets.js";

const VIEWS = /** @type {const} */ ([
  { name: "cluster", title: "Cluster", render: clusterView },
  { name: "configuration", title: "Configuration", render: configurationView },
  { name: "changes", title: "Changes", render: changesView },
  { name: "history", title: "History", render: historyView },
]);

function leave() {
  return draft.value.length === 0 ? signOut() : ask("Sign out?", ["Your pending changes will be discarded."], "Sign out", signOut);
}

/** @param {AbortSignal} signal */
function memberNotice(signal) {
  const place = div("outcome");
  cluster.watch(signal, (state) => {
    const connected = state?.["member-name"];
    const text =
      `This tab shows and edits the data of ${member.value}, although ${connected} answers now. ` +
      `To edit those of ${connected}, commit or discard your changes, and reload the page.`;
    fill(place, member.value && connected && connected !== member.value && notice("info", text));
  });
  return place;
}

/** @type {(links: HTMLElement[], signal: AbortSignal) => HTMLElement} */
function topBar(links, signal) {
  const place = div("place");
  cluster.watch(signal, (state) => fill(place, user.value, state && ` @ ${state["member-name"]}`));
  return html(
    "header",
    {},
    div("brand", html("img", { src: "/page/logo.svg", alt: "", width: 28, height: 28 }), "Quorate"),
    html("nav", { "aria-label": "Views" }, links),
    div(
      "row end grow",
      place,
      button(icon("theme"), switchTheme, { "aria-label": "Switch between light and dark" }),
      button("Password", askForNewPassword),
      button("Sign out", leave),
    ),
  );
}

/** @param {AbortSignal} signal */
export function frame(signal) {
  const count = badge("", "warning");
  draft.watch(signal, (edits) => fill(count, edits.length > 0 && String(edits.length)));
  const connection = div("outcome");
  failure.watch(signal, (text) => fill(connection, text && notice("bad", `The page may be out of date. ${text}`)));
  const links = VIEWS.map(({ name, title }) => html("a", { href: `#${name}` }, icon(name), title, name === "changes" && count));
  const main = html("main", { tabindex: -1 });
  let lifetime = new AbortController();

  function route() {
    const view = VIEWS.find(({ name }) => location.hash.startsWith(`#${name}`)) ?? VIEWS[0];
    if (main.dataset.view === view.name) return;
    lifetime.abort();
    lifetime = new AbortController();
    main.dataset.view = view.name;
    document.title = `${view.title} · Quorate`;
    for (const link of links) link.ariaCurrent = link.hash === `#${view.name}` ? "page" : null;
    fill(main, view.render(AbortSignal.any([signal, lifetime.signal])));
    main.focus({ preventScroll: true });
    scrollTo(0, 0);
  }

  addEventListener("hashchange", route, { signal });
  route();
  const notices = [connection, memberNotice(signal), countdown(signal)];
  return [topBar(links, signal), html("section", { class: "banners", "aria-label": "Notices" }, notices), main];
}
