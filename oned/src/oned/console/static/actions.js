// Sends actions, asks before dangerous ones, and reports their outcomes.

import { request } from "./connection.js";
import { h, patch } from "./dom.js";

const NOTICE_MS = 5000;
const OUTCOME_PAUSE_MS = 1000;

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
  document.getElementById("notices").append(element);
  if (tone === "good") setTimeout(() => element.remove(), NOTICE_MS);
  return { show, isShown: () => element.isConnected, remove: () => element.remove() };
}

export const clearNotices = () => patch(document.getElementById("notices"));

/**
 * Carry out an action, and return the server's answer. If that is lost, the action is never sent
 * again: the notice says so, and then what the zone shows once it has a leader.
 */
export async function act(live, title, action, { reportsRefusal = true } = {}) {
  const asked = { ...action, since: live.now() };
  const answer = await request("POST", "action", asked);
  if (answer.ok) {
    notice(answer.notes.length ? "warn" : "good", title, "Accepted.", ...answer.notes);
  } else if (answer.status === 0 || answer.is_unknown) {
    answer.is_unknown = true;
    findOutcome(title, { ...asked, inputs: {} });
  } else if (reportsRefusal) {
    notice("bad", title, answer.error);
  }
  return answer;
}

async function findOutcome(title, asked) {
  const shown = notice("warn", title, "Outcome unknown: the answer was lost. Finding out what happened…");
  while (shown.isShown()) {
    await new Promise((resolve) => setTimeout(resolve, OUTCOME_PAUSE_MS));
    const answer = await request("POST", "outcome", asked, 3000);
    if (answer.status === 0 || answer.status === 503) continue;
    if (!answer.ok) return shown.show("bad", title, "The outcome is still unknown.", answer.error);
    const verdict = answer.took_effect ? "it was carried out" : "it has not been carried out";
    return shown.show(answer.took_effect ? "good" : "bad", title, `The answer was lost, and ${verdict}.`, answer.text);
  }
}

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

/** A button for an action on a named object. With a warning, it asks first. */
export function actionButton(live, label, name, action, { warning, style = "", isDangerous = true } = {}) {
  const title = `${label}: ${name}`;
  const onclick = async () => {
    if (!warning || (await ask({ title, content: h("p", warning), confirm: label, isDangerous }))) act(live, title, action);
  };
  return h(`button.${style}`, { "data-key": action.action, onclick }, label);
}
