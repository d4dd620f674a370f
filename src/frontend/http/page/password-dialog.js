// The dialog in which users change their own password.

import { invoke, replacingCookie, user } from "./api.js";
import { html } from "./dom.js";
import { ask, toast } from "./overlays.js";
import { signIn } from "./session.js";
import { labelled, notice } from "./widgets.js";

export function askForNewPassword() {
  const old = html("input", { type: "password", autocomplete: "current-password", required: true });
  const next = html("input", { type: "password", autocomplete: "new-password", required: true });
  const repeated = html("input", { type: "password", autocomplete: "new-password", required: true });

  async function change() {
    if (next.value !== repeated.value) throw new Error("The two new passwords differ.");
    const name = user.value;
    await invoke("quorate-netconf", "change-password", { "old-password": old.value, "new-password": next.value });

    // The cookie has ended with the old password. If this fails, the page shows the form for the login.
    await signIn(`${name}:${next.value}`).catch(() => user.set(null));
    toast(notice("info", "Your password has been changed."));
  }

  const fields = [labelled("Old password", old), labelled("New password", next), labelled("Repeat the new one", repeated)];
  ask("Change your password", fields, "Change", () => replacingCookie(change));
}
