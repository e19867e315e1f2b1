// The login form.

import { live, request } from "./connection.js";
import { h } from "./dom.js";
import { signOnChoice } from "./sign_on.js";

let problem = "";

const field = (label, attributes) => h("label", label, h("input", { required: true, ...attributes }));

export function loginForm(brand, redraw) {
  async function logIn(event) {
    event.preventDefault();
    const answer = await request("POST", "session", Object.fromEntries(new FormData(event.target)));
    problem = answer.error ?? "";
    if (answer.ok) live.reset("starting");
    redraw();
  }

  return h("form.card", { onsubmit: logIn },
    brand,
    h("h1", "Log in"),
    field("User", { name: "user", autocomplete: "username", autocapitalize: "none", autofocus: true }),
    field("Password or login token", { name: "password", type: "password", autocomplete: "current-password" }),
    h("p.problem", { role: "alert" }, problem),
    h("button.primary", "Log in"),
    signOnChoice());
}
