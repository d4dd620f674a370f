// The choice of the member whose data the tab shows, and the way to the others when the own one is lost.

import { member, read } from "./api.js";
import { Cell } from "./cell.js";
import { unconfirmed } from "./countdown.js";
import { div, fill, html } from "./dom.js";
import { draft } from "./draft.js";
import { activeMembers, cluster, failure } from "./live.js";
import { toast } from "./overlays.js";
import { staged } from "./staged.js";
import { notice } from "./widgets.js";

/** The member that the user has chosen in the menu. */
export const chosenMember = new Cell(/** @type {string | null} */ (null));

export const hasChanges = () =>
  Boolean(draft.value.length > 0 || staged.value || unconfirmed.value?.edits.length || unconfirmed.value?.source);

/** @param {AbortSignal} signal */
export function memberChooser(signal) {
  const select = html("select", { "aria-label": "Member", class: "member" });
  function show() {
    const names = cluster.value?.member?.map(({ name }) => name) ?? [];
    if (names.join() !== [...select.options].map(({ value }) => value).join()) {
      const options = names.map((name) => html("option", { value: name }, name));
      fill(select, options);
    }
    // The chosen member has left the cluster.
    if (cluster.value && chosenMember.value && !names.includes(chosenMember.value) && !hasChanges()) {
      chosenMember.set(null);
      member.set(cluster.value["member-name"]);
    }
    select.value = member.value ?? cluster.value?.["member-name"] ?? "";
    select.hidden = names.length < 2;
  }

  select.addEventListener("change", () => {
    if (hasChanges() && cluster.value?.["node-local"]?.local) {
      toast(notice("warning", `Your changes are for ${member.value}. Commit or discard them first.`));
      show();
    } else {
      chosenMember.set(select.value);
      member.set(select.value);
    }
  });
  cluster.watch(signal, show);
  member.watch(signal, show);
  return select;
}

/** @param {AbortSignal} signal */
export function memberNotice(signal) {
  const place = div("outcome");
  function show() {
    const connected = cluster.value?.["member-name"];
    const text = `This tab shows and edits the data of ${member.value}. Cluster and Events come from ${connected}, to which it is connected.`;
    fill(place, member.value && connected && connected !== member.value && notice("info", text));
  }
  cluster.watch(signal, show);
  member.watch(signal, show);
  return place;
}

/** @type {(name: string) => Promise<string | null>} */
async function pageOf(name) {
  /** @type {string[]} */
  const [listened] = (await read("/quorate-cluster:cluster-state/https-address", { member: name })).value ?? [];
  if (!listened) return null;

  // A member that listens on all its addresses is reached at the one that it has in the cluster.
  const host = cluster.value?.member?.find((it) => it.name === name)?.address?.replace(/:\d+$/, "");
  return `https://${listened.replace(/^(0\.0\.0\.0|\[::\])/, () => host ?? location.hostname)}/`;
}

/** @param {AbortSignal} signal */
export function connectionNotice(signal) {
  // They are asked for early, because nobody tells them when they are needed.
  /** @type {Map<string, string | null>} */
  const pages = new Map();
  cluster.watch(signal, () => {
    for (const name of activeMembers().filter((it) => !pages.has(it))) {
      pages.set(name, null);
      pageOf(name).then(
        (url) => pages.set(name, url),
        () => pages.delete(name),
      );
    }
  });

  const place = div("outcome");
  failure.watch(signal, (text) => {
    const others = [...pages].filter(([name, url]) => url && name !== cluster.value?.["member-name"] && activeMembers().includes(name));
    const links = others.map(([name, url]) => html("a", { href: url + location.hash, target: "_blank" }, `Open ${name}`));
    fill(place, text && notice("bad", div("grow", `The page may be out of date. ${text}`), links));
  });
  return place;
}
