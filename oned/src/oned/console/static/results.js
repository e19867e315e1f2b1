// Draws a form's result: whose SSH keys a VM or template has, what reaches it, and what it uses.

import { h } from "./dom.js";
import { badge, muted } from "./widgets.js";

/**
 * @typedef {{ comment: string, fingerprint: string, holder: string, is_foreign: boolean }} Key
 * @typedef {{ owner: string, rows: Key[], remarks: string[] }} Keys
 * @typedef {{ network: string, admits: string[], is_open: boolean }} Nic
 * @typedef {{ kind: string, name: string, owner: string }} Used
 * @typedef {{ title: string, owner: string, keys: Keys, nics: Nic[], uses: Used[], uses_others: boolean, survival?: string }} Result
 */

/**
 * Draw a list of SSH keys, and mark those that the owner's account lacks.
 * @param {Keys} keys
 */
export function drawKeys({ owner, rows, remarks }) {
  const drawKey = (/** @type {Key} */ key) => {
    const whose = key.holder ? `Key of ${key.holder}` : key.is_foreign && `Not in the account of ${owner}`;
    return h("li",
      h("bdi", key.comment || "No comment"), " ",
      whose && badge(key.is_foreign ? "warn" : "plain", whose),
      h("small.mono", key.fingerprint));
  };
  return h("ul.entries", rows.map(drawKey), remarks.map((remark) => h("li", muted(remark))));
}

/** @param {Nic} nic */
const drawNic = ({ network, admits, is_open }) =>
  h("li", h("bdi", network), " ", is_open && badge("warn", "Open"), admits.map((traffic) => h("small", traffic)));

/** @param {Used} used */
const drawUsed = ({ kind, name, owner }) => h("li", h("bdi", name), " ", muted(`${kind} of `, h("bdi", owner)));

/** @param {Result} result */
function drawResult({ title, owner, keys, nics, uses, uses_others, survival }) {
  const others = uses_others && h("li", muted("Other objects that cannot be shown."));
  return [
    title && h("h4", title),
    h("dl",
      h("dt", "Owned by"), h("dd", owner),
      h("dt", "SSH keys"), h("dd", drawKeys(keys)),
      h("dt", "Reached by"), h("dd", nics.length ? h("ul.entries", nics.map(drawNic)) : muted("Nothing: it has no network.")),
      survival && [h("dt", "If its host fails"), h("dd", survival)],
      (uses.length > 0 || others) && [h("dt", "Uses"), h("dd", h("ul.entries", uses.map(drawUsed), others))]),
  ];
}

/**
 * Draw the results in a form's preview, if it has any.
 * @param {{ results?: Result[], more_results?: number }} preview
 */
export const drawResults = ({ results = [], more_results = 0 }) =>
  results.length > 0 && h("section.result", { "data-key": "result" },
    h("h3", "Result"),
    results.map(drawResult),
    more_results > 0 && h("p.muted", `And ${more_results} more. Each VM's page shows its keys.`));
