// What the user logs in with, apart from a password.

import { h } from "../dom.js";
import { formButton } from "../forms.js";
import { card } from "../widgets.js";

function showDialog(title, form) {
  const dialog = h("dialog", { "aria-label": title }, form);
  dialog.addEventListener("close", () => dialog.remove());
  document.body.append(dialog);
  dialog.showModal();
}

const closeButton = (label) => h("button", { type: "button", onclick: (event) => event.target.closest("dialog").close() }, label);

export function tokensCard(user) {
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
    h("p.muted", "With a token, commands and programs act as you."),
    h("div.buttons",
      formButton("Create token", { form: "user-token" }, { style: "small", prepare, done }),
      formButton("Delete all tokens", { form: "user-tokens-delete" }, { style: "small" })));
}
