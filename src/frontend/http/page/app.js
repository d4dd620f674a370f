// The entry point: shows the login or the frame with the views.

import { followDeviceAlarms } from "./alarms.js";
import { member, user } from "./api.js";
import { rollbackNotice, unconfirmed } from "./countdown.js";
import { fill } from "./dom.js";
import { NO_CHANGES, draft, preview, refresh } from "./draft.js";
import { frame } from "./frame.js";
import { followCluster } from "./live.js";
import { loginView } from "./login-view.js";
import { chosenMember, hasChanges } from "./members.js";
import { closeDialogs, toast, toasts } from "./overlays.js";
import { loadProduct } from "./product.js";
import { revealed } from "./secrets.js";
import { renewOnInput, signIn } from "./session.js";
import { staged } from "./staged.js";
import { errorNotice } from "./widgets.js";

let session = new AbortController();

function show() {
  session.abort();
  session = new AbortController();
  closeDialogs();
  revealed.clear();
  if (user.value === null) {
    fill(document.body, loginView(), toasts);
    return;
  }
  const { signal } = session;
  draft.persist(signal, `draft/${user.value}`, []);
  unconfirmed.persist(signal, `unconfirmed/${user.value}`, null);
  rollbackNotice.persist(signal, `rollback/${user.value}`, "");
  staged.persist(signal, `staged/${user.value}`, null);
  chosenMember.persist(signal, `chosen/${user.value}`, null);
  // Pending changes stay with their member, whichever one answers after a reload.
  const memberKey = `member/${user.value}`;
  if (!hasChanges()) sessionStorage.removeItem(memberKey);
  member.persist(signal, memberKey, chosenMember.value ?? member.value);
  preview.set(NO_CHANGES);
  // Changes shows the reason if this fails.
  refresh().catch(() => {});
  renewOnInput(signal);
  followCluster(signal);
  followDeviceAlarms(signal);
  fill(document.body, frame(signal), toasts);
}

addEventListener("unhandledrejection", (event) => toast(errorNotice(event.reason)));
addEventListener("hashchange", () => revealed.clear());
await Promise.all([loadProduct(), signIn().catch(() => user.set(null))]);
user.addEventListener("change", show);
show();
