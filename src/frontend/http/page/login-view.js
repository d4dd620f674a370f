// The form for the name and the password.

import { ApiError, replacingCookie, request } from "./api.js";
import { div, fill, html } from "./dom.js";
import { logo, product } from "./product.js";
import { signIn } from "./session.js";
import { errorNotice, exclusive, heading, labelled } from "./widgets.js";

export function loginView() {
  document.title = product.name;
  const name = html("input", { autocomplete: "username", autocapitalize: "none", required: true, autofocus: true });
  const password = html("input", { type: "password", autocomplete: "current-password", required: true });
  const outcome = div("outcome");
  const banner = div("outcome login-banner");
  request("/banner").then(
    ({ body }) => fill(banner, body.banner),
    (error) => fill(outcome, errorNotice(error)),
  );

  async function submit() {
    try {
      await replacingCookie(() => signIn(`${name.value}:${password.value}`));
    } catch (error) {
      fill(outcome, errorNotice(error instanceof ApiError && error.status === 401 ? "The user name or the password is wrong." : error));
      password.select();
    }
  }
  return html(
    "main",
    { class: "login" },
    html(
      "form",
      { class: "card stack", onsubmit: exclusive(submit) },
      logo(44),
      heading(`Sign in to ${product.name}`, product.version ? `Version ${product.version} on ${location.host}` : location.host),
      banner,
      labelled("User name", name),
      labelled("Password", password),
      outcome,
      html("button", { class: "primary" }, "Sign in"),
    ),
  );
}
