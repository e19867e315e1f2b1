// The login form, and the step that asks for the code of a second factor.

import { live, request } from "./connection.js";
import { h } from "./dom.js";
import { signOnChoice, takeChallenge } from "./sign_on.js";

const RETRY_MS = 500;
const ELECTION_MS = 10000;

let problem = "";
/** The server's answer to the password, while it waits for a code. */
let asked = null;
let isSending = false;

const field = (label, attributes) => h("label", label, h("input", { required: true, ...attributes }));

const submitButton = (label, progress) => h("button.primary", { "aria-disabled": isSending && "true" }, isSending ? progress : label);

/** Send a code, and again while the zone has no leader. */
export async function sendCode({ challenge }, form) {
  const body = { challenge, code: new FormData(form).get("code") };
  const deadline = Date.now() + ELECTION_MS;
  for (;;) {
    const answer = await request("POST", "session/code", body, ELECTION_MS);
    if (![0, 503].includes(answer.status) || Date.now() > deadline) {
      form.elements.code.select();
      return answer;
    }
    await new Promise((resolve) => setTimeout(resolve, RETRY_MS));
  }
}

/** The field for a code. If the factor is new, what the user needs to set it up comes first. */
export const codeFields = ({ secret, image, recovery_codes }) => [
  secret && [
    h("p", "Scan this with an authenticator app, or enter the key."),
    h("div.factor", h("img", { src: image, alt: "QR code of the key" }), h("code.key", secret.match(/.{4}/g).join(" "))),
    h("p", "Save these recovery codes now. Each logs you in once if you lose the app."),
    h("ul.recovery", recovery_codes.map((it) => h("li.mono", it))),
  ],
  field(secret ? "Code from the app" : "Code from your app, or a recovery code",
    { name: "code", autocomplete: "one-time-code", autocapitalize: "none", spellcheck: "false", maxlength: 64 }),
];

/** Act on the answer to any step of a login. */
export function proceed(answer, redraw) {
  problem = answer.challenge ? "" : (answer.error ?? "");
  if (answer.ok || answer.status === 401) asked = answer.challenge ? answer : null;
  if (answer.ok) live.reset("starting");
  redraw();
  if (answer.challenge && !answer.secret) setTimeout(() => document.querySelector("[name=code]")?.focus());
}

function codeForm(brand, redraw) {
  async function verify(event) {
    event.preventDefault();
    if (isSending) return;
    [isSending, problem] = [true, ""];
    redraw();
    const answer = await sendCode(asked, event.target);
    isSending = false;
    proceed(answer, redraw);
  }

  return h("form.card", { "data-key": "code", onsubmit: verify },
    brand,
    h("h1", asked.secret ? "Set up a second factor" : "Enter your code"),
    asked.secret && h("p", "Your group requires one."),
    codeFields(asked),
    h("p.problem", { role: "alert" }, problem),
    submitButton("Verify", "Verifying…"),
    h("button", { type: "button", onclick: () => proceed({ status: 401 }, redraw) }, "Back"));
}

export function loginForm(brand, redraw) {
  asked ??= takeChallenge();
  if (asked) return codeForm(brand, redraw);

  async function logIn(event) {
    event.preventDefault();
    if (isSending) return;
    [isSending, problem] = [true, ""];
    redraw();
    const answer = await request("POST", "session", Object.fromEntries(new FormData(event.target)));
    isSending = false;
    proceed(answer, redraw);
  }

  return h("form.card", { onsubmit: logIn },
    brand,
    h("h1", "Log in"),
    field("User", { name: "user", autocomplete: "username", autocapitalize: "none", autofocus: true }),
    field("Password or login token", { name: "password", type: "password", autocomplete: "current-password" }),
    h("p.problem", { role: "alert" }, problem),
    submitButton("Log in", "Logging in…"),
    signOnChoice());
}
