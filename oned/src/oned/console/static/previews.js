// Requests the preview of a form, with one request in flight at a time.
//
// The heartbeats on the page's WebSocket tell a slow server, which is awaited, from a frozen one,
// which is left. Aborting a request closes its connection, and so stops the server's work.

import { live, request } from "./connection.js";
import { h } from "./dom.js";

/** A preview that takes longer than this gets a visible sign. */
export const SLOW_MS = 1000;
export const CHECKING = "Checking what this would do…";

const POLL_MS = 100;
/** The first attempt's timeout once heartbeats were missed. Each timeout doubles the next. */
const SILENT_TIMEOUT_MS = 3000;
/** The same while heartbeats arrive: behind a load balancer, they may come from another server. */
const TIMEOUT_MS = 20000;
const RETRY_PAUSE_MS = 400;
/** No attempt starts later than this. */
const RETRY_MS = 30000;

/**
 * Return whether an answer says that the server is absent or busy, so that a retry may succeed.
 * @param {{ status: number }} answer
 */
export const isUnreachable = ({ status }) => status === 0 || status === 503;

/**
 * Post a form for its preview, retry while no server answers, and resolve to the last answer.
 * @param {object} body
 * @param {() => boolean} isWanted Once it returns false, the request is aborted and not retried.
 */
export async function requestPreview(body, isWanted) {
  const asked = Date.now();
  const deadline = asked + RETRY_MS;
  let timeoutFactor = 1;
  for (;;) {
    const controller = new AbortController();
    const started = Date.now();
    const poll = setInterval(() => {
      // Once a server has fallen silent, later attempts may reach it too, so none waits for long.
      const timeout = live.isOpenSince(asked) ? TIMEOUT_MS : SILENT_TIMEOUT_MS;
      if (!isWanted() || Date.now() - started > timeoutFactor * timeout) controller.abort();
    }, POLL_MS);
    const answer = await request("POST", "form", body, undefined, controller.signal);
    clearInterval(poll);
    if (!isUnreachable(answer) || !isWanted() || Date.now() > deadline) return answer;
    if (controller.signal.aborted) timeoutFactor *= 2;
    await new Promise((resolve) => setTimeout(resolve, RETRY_PAUSE_MS));
    if (!isWanted()) return answer;
  }
}

/**
 * Run `load`, and show a dialog with a Cancel button if it is slow.
 * Resolves to its result, or to null if the user has cancelled.
 * @template T
 * @param {string} title
 * @param {(isWanted: () => boolean) => Promise<T>} load
 */
export async function withWaitingDialog(title, load) {
  let isShown = false;
  const cancel = h("button", { type: "button", onclick: () => dialog.close() }, "Cancel");
  const status = h("p", { role: "status" }, CHECKING);
  const content = h("div.stack", h("h2", title), status, h("div.buttons", cancel));
  /** @type {HTMLDialogElement} */
  const dialog = h("dialog", { "aria-label": title }, content);
  const isWanted = () => !isShown || dialog.open;
  const timer = setTimeout(() => {
    document.body.append(dialog);
    dialog.showModal();
    isShown = true;
  }, SLOW_MS);
  const result = await load(isWanted);
  const isCancelled = !isWanted();
  clearTimeout(timer);
  dialog.close();
  dialog.remove();
  return isCancelled ? null : result;
}
