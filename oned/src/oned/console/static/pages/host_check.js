// Runs a host's check, and shows its result until the user leaves the host's page.

import { h } from "../dom.js";
import { moment } from "../format.js";
import { submit } from "../forms.js";
import { callout, cited } from "../widgets.js";

/**
 * @typedef {{isRunning?: boolean, error?: string, notes?: string[], time?: number}} Check
 * @typedef {{id: number, has: {check?: Check}, live: {now: () => number}, redraw: () => void}} Page
 */

/** Longer than the server's own limit for a check. */
const CHECK_MS = 100000;

/** Checks the page's host, unless a check is running, and keeps the result in the page. @param {Page} page */
async function runCheck(page) {
  if (page.has.check?.isRunning) return;
  page.has.check = { isRunning: true };
  page.redraw();
  const { error, notes } = await submit({ form: "host-check", id: page.id, answerMs: CHECK_MS });
  page.has.check = { error, notes, time: page.live.now() };
  page.redraw();
}

/** Removes the result of a finished check, which a change of the host has outdated. @param {Page} page */
export function forgetCheck(page) {
  if (!page.has.check?.isRunning) page.has.check = undefined;
  page.redraw();
}

/** @param {Page} page */
export const checkButton = (page) =>
  h("button", { type: "button", "data-key": "check", "aria-disabled": page.has.check?.isRunning && "true", onclick: () => runCheck(page) }, "Check");

/** The check's progress or result. The problems themselves are part of the host. @param {Page} page @param {{error: string, warning: string}} host */
export function checkResult({ has: { check } }, host) {
  if (!check) return null;
  const { isRunning, error, notes = [], time } = check;
  const isClean = !notes.length && !host.error && !host.warning;
  let result;
  if (isRunning) result = callout("info", "Checking…", h("p", "This can take a minute."));
  else if (error) result = callout("bad", "The check could not run", h("p.text", error));
  else result = callout(isClean ? "good" : "info", `Checked on ${moment(time)}`, isClean && h("p", "No problems found."), notes.map((note) => h("p.text", cited(note))));
  return h("div", { "data-key": "check", role: "status" }, result);
}
