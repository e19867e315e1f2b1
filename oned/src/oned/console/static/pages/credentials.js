// What the user logs in with, apart from a password.

import { live, request } from "../connection.js";
import { h } from "../dom.js";
import { moment } from "../format.js";
import { formButton } from "../forms.js";
import { codeFields, sendCode } from "../login.js";
import { badge, card, mono, muted, table } from "../widgets.js";
import { buttonFor } from "./common.js";

function showDialog(title, form) {
  const dialog = h("dialog", { "aria-label": title }, form);
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}

const closeButton = (label) => h("button", { type: "button", onclick: (event) => event.target.closest("dialog").close() }, label);

function tokensTable(page, user) {
  const start = (it) => (it.start ? `${it.start}…` : "");
  const revoke = (it) => buttonFor(user)("Revoke", "user-token-revoke", { item: it.id, subject: start(it) || user.name, style: "small", label: `Revoke token ${start(it)}`.trim() });
  const columns = {
    "Begins with": (it) => (it.start ? mono(start(it)) : muted("Hidden")),
    Expires: (it) => (it.expires === null ? "Never" : [moment(it.expires), it.expires <= page.live.now() && [" ", badge("plain", "Expired")]]),
    "Valid for": (it) => (it.gid === null ? "All groups" : h("bdi", it.group_name || muted("Another group"))),
    Actions: revoke,
  };
  return table(columns, user.tokens);
}

/** Only for a viewer who may manage the user. */
export function tokensCard(page, user) {
  if (!user.tokens) return null;
  let token;
  const prepare = async () => {
    token ??= Array.from(crypto.getRandomValues(new Uint8Array(32)), (it) => it.toString(16).padStart(2, "0")).join("");
    return { TOKEN: token };
  };
  const done = () => {
    showDialog("Your token", h("form",
      h("h2", "Your token"),
      h("p", "Save this line as ~/.one/one_auth. The part after the colon takes the place of your password."),
      h("code.key", `${user.name}:${token}`),
      h("div.buttons", closeButton("Close"))));
    token = undefined;
  };
  return card("API tokens",
    h("p.muted", `With a token, commands and programs act as ${user.is_own ? "you" : "this user"}.`, !user.tokens.length && " There are none."),
    user.tokens.length > 0 && tokensTable(page, user),
    h("div.buttons",
      user.is_own && formButton("Create token", { form: "user-token" }, { style: "small", prepare, done }),
      user.tokens.length > 0 && buttonFor(user)("Revoke all tokens", "user-tokens-delete", { style: "small" })));
}

async function enroll() {
  const asked = await request("POST", "session/enroll", {});
  const problem = h("p.problem", { role: "alert" }, asked.error);
  async function onsubmit(event) {
    event.preventDefault();
    const answer = await sendCode(asked, event.target);
    problem.textContent = answer.error ?? "";
    if (!answer.ok) return;
    event.target.closest("dialog")?.close();
    live.reset("starting"); // The login without a code has ended, and the answer brings a new one.
  }
  showDialog("Set up a second factor", h("form", { onsubmit },
    h("h2", "Set up a second factor"),
    asked.ok && codeFields(asked),
    problem,
    h("div.buttons", closeButton("Cancel"), asked.ok && h("button.primary", "Verify"))));
}

export function factorCard(user, isOwn) {
  const { has_one, is_required, recovery_codes } = user.second_factor;
  const left = recovery_codes === null ? "It was set up in Sunstone." : `Unused recovery codes: ${recovery_codes}.`;
  const api = user.id === 0 ? "The API accepts oneadmin's password without it." : "The API takes only tokens.";
  return card("Second factor",
    h("p.muted", has_one ? `The console asks for it at each login. ${api} ${left}` : "None.", is_required && " A group requires one."),
    h("div.buttons",
      has_one && (isOwn || user.may_manage) && buttonFor(user)("Reset second factor", "user-factor-reset", { style: "small" }),
      !has_one && isOwn && h("button.small", { type: "button", onclick: enroll }, "Set up a second factor")));
}
