// The top bar, and the view that the address selects: #VIEW, #configuration/PATH or #state/PATH.

import { allAlarms, deviceAlarms } from "./alarms.js";
import { member, user } from "./api.js";
import { changesView } from "./changes-view.js";
import { clusterView } from "./cluster-view.js";
import { configurationView } from "./configuration-view.js";
import { countdown } from "./countdown.js";
import { div, fill, html } from "./dom.js";
import { countOf, draft, preview } from "./draft.js";
import { eventsView } from "./events-view.js";
import { historyView } from "./history-view.js";
import { icon } from "./icons.js";
import { cluster, device, mayRun } from "./live.js";
import { connectionNotice, memberChooser, memberNotice } from "./members.js";
import { operationsView } from "./operations-view.js";
import { ask, closeDialogs } from "./overlays.js";
import { askForNewPassword } from "./password-dialog.js";
import { logo, product } from "./product.js";
import { signOut } from "./session.js";
import { staged } from "./staged.js";
import { switchTheme } from "./theme.js";
import { badge, button } from "./widgets.js";

const VIEWS = /** @type {const} */ ([
  { name: "cluster", title: "Cluster", render: clusterView },
  { name: "configuration", title: "Configuration", render: configurationView },
  { name: "state", title: "State", render: configurationView },
  { name: "operations", title: "Operations", render: operationsView },
  { name: "events", title: "Events", render: eventsView },
  { name: "changes", title: "Changes", render: changesView },
  { name: "history", title: "History", render: historyView },
]);

function leave() {
  return draft.value.length === 0 && !staged.value
    ? signOut()
    : ask("Sign out?", ["Your pending changes will be discarded."], "Sign out", signOut);
}

/**
 * Returns the numbers beside the names of views.
 * @type {(signal: AbortSignal) => Record<string, HTMLElement>}
 */
function counts(signal) {
  const changes = badge("", "warning");
  const events = badge("", "bad");
  function show() {
    const pending = (preview.value.edits.length > 0 ? countOf(preview.value) : draft.value.length) + (staged.value?.changes.length ?? 0);
    const alarms = allAlarms().filter(({ severity }) => severity !== "info").length;
    fill(changes, pending > 0 && String(pending));
    fill(events, alarms > 0 && String(alarms));
  }
  for (const cell of [draft, preview, staged, cluster, deviceAlarms]) cell.watch(signal, show);
  return { changes, events };
}

/** @type {(links: HTMLElement[], signal: AbortSignal) => HTMLElement} */
function topBar(links, signal) {
  const place = div("place");
  const password = button("Password", askForNewPassword);
  function show() {
    const name = device.value.hostName ?? (cluster.value?.member?.[1] ? "" : cluster.value?.["member-name"]);
    fill(place, user.value, name !== undefined && ` @ ${name}`.trimEnd());
    password.hidden = !mayRun("quorate-netconf:change-password");
  }
  for (const cell of [cluster, device]) cell.watch(signal, show);
  return html(
    "header",
    {},
    div("brand", logo(28), product.name, product.version && div("muted small", product.version)),
    html("nav", { "aria-label": "Views" }, links),
    div(
      "row end grow",
      place,
      memberChooser(signal),
      button(icon("theme"), switchTheme, { "aria-label": "Switch between light and dark" }),
      password,
      button("Sign out", leave),
    ),
  );
}

/** @param {AbortSignal} signal */
export function frame(signal) {
  const badges = counts(signal);
  const links = VIEWS.map(({ name, title }) => html("a", { href: `#${name}` }, icon(name), title, badges[name]));
  const main = html("main", { tabindex: -1 });
  let lifetime = new AbortController();

  function showTitle() {
    document.title = `${VIEWS.find(({ name }) => name === main.dataset.view)?.title} · ${device.value.hostName ?? product.name}`;
  }

  function route() {
    const view = VIEWS.find(({ name }) => location.hash.startsWith(`#${name}`)) ?? VIEWS[0];
    if (main.dataset.view === view.name) return;
    lifetime.abort();
    lifetime = new AbortController();
    main.dataset.view = view.name;
    showTitle();
    for (const link of links) link.ariaCurrent = link.hash === `#${view.name}` ? "page" : null;
    fill(main, view.render(AbortSignal.any([signal, lifetime.signal])));
    main.focus({ preventScroll: true });
    scrollTo(0, 0);
  }

  device.watch(signal, showTitle);
  addEventListener("hashchange", closeDialogs, { signal });
  addEventListener("hashchange", route, { signal });
  member.watch(signal, () => {
    delete main.dataset.view;
    route();
  });
  const notices = [connectionNotice(signal), memberNotice(signal), ...countdown(signal)];
  return [topBar(links, signal), html("section", { class: "banners", "aria-label": "Notices" }, notices), main];
}
