// Begins, renews and ends the session. Its cookie is not visible to scripts.

import { ApiError, member, request, user } from "./api.js";
import { toast } from "./overlays.js";
import { base64 } from "./pem.js";
import { errorNotice } from "./widgets.js";

const RENEWAL_MS = 60_000;

/**
 * Without a password, the agent uses the cookie or the client certificate.
 * @param {string} [credentials] NAME:PASSWORD
 */
export async function signIn(credentials) {
  const headers = new Headers();
  if (credentials) headers.set("Authorization", `Basic ${base64(credentials)}`);
  const { body } = await request("/session", {}, { method: "POST", headers });
  if (user.value === null || member.value === null) member.set(body.member ?? null);
  user.set(body.user);
}

export async function signOut() {
  try {
    await request("/session", {}, { method: "DELETE" });
  } catch (error) {
    // With any answer of the agent, this browser has lost its cookie, although other members may accept a copy.
    if (!(error instanceof ApiError) || error.problems.length === 0) throw error;
    toast(errorNotice(error));
  }
  user.set(null);
  sessionStorage.clear();
}

/**
 * Only input renews the session, so that an unattended page signs out although it polls.
 * @param {AbortSignal} signal
 */
export function renewOnInput(signal) {
  let renewed = Date.now();
  const renew = () => {
    if (Date.now() - renewed < RENEWAL_MS) return;
    renewed = Date.now();
    signIn().catch(() => (renewed = 0));
  };
  for (const type of ["pointerdown", "keydown"]) addEventListener(type, renew, { signal });
}
