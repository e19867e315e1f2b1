// Notices of what an action has done, and questions that the page itself asks.

import { h, patch } from "./dom.js";

const NOTICE_MS = 5000;

/** Show a message. Warnings and errors stay until they are dismissed. */
export function notice(tone, title, ...lines) {
  const element = h("div");
  const show = (newTone, newTitle, ...newLines) => {
    element.className = `notice ${newTone}`;
    patch(
      element,
      h("div", h("strong", newTitle), newLines.map((line) => line && h("p", line))),
      h("button.quiet", { "aria-label": "Dismiss", onclick: () => element.remove() }, "×"),
    );
  };
  show(tone, title, ...lines);
  const isPassing = tone === "good" || tone === "plain";
  if (isPassing) document.querySelector("#notices [data-passing]")?.remove(); // A pile would hide the page.
  element.toggleAttribute("data-passing", isPassing);
  document.getElementById("notices").append(element);
  if (isPassing) setTimeout(() => element.remove(), NOTICE_MS);
  return { show, isShown: () => element.isConnected, remove: () => element.remove() };
}

export const clearNotices = () => patch(document.getElementById("notices"));

/** Show a modal form. Resolves to its FormData, or to null if it is cancelled. */
export function ask({ title, content, confirm, isDangerous }) {
  return new Promise((resolve) => {
    let result = null;
    const onsubmit = (event) => {
      event.preventDefault();
      result = new FormData(event.target);
      dialog.close();
    };
    const cancel = h("button", { type: "button", autofocus: Boolean(isDangerous), onclick: () => dialog.close() }, "Cancel");
    const buttons = h("div.buttons", cancel, confirm && h(`button.${isDangerous ? "danger" : "primary"}`, confirm));
    const dialog = h("dialog", { "aria-label": title }, h("form", { onsubmit }, h("h2", title), content, buttons));
    dialog.addEventListener("close", () => {
      dialog.remove();
      resolve(result);
    });
    document.body.append(dialog);
    dialog.showModal();
  });
}
