// The maintenance of a host: a badge for its stage, and a card with the progress of its VMs.

import { h } from "../dom.js";
import { count } from "../format.js";
import { badge, link, meter, named, table } from "../widgets.js";
import { buttonFor } from "./common.js";

/**
 * @typedef {"EMPTYING" | "EMPTIED" | "RETURNING"} Stage
 * @typedef {"WAITING" | "BUSY" | "BLOCKED" | "FAILED" | "MOVED" | "GONE"} Standing
 * @typedef {{id: number, name: string, standing: Standing, text: string}} Mover
 * @typedef {{id: number, maintenance?: Stage, may_manage?: boolean, movers?: {moved: number, total: number, rows: Mover[]}}} Host
 */

const STAGES = { EMPTYING: "Being emptied", EMPTIED: "In maintenance", RETURNING: "VMs returning" };
/** @type {Record<Standing, [string, string]>} */
const STANDINGS = {
  WAITING: ["plain", "Waiting"], BUSY: ["plain", "In progress"], BLOCKED: ["warn", "Cannot move yet"],
  FAILED: ["bad", "Stays"], MOVED: ["good", "Moved"], GONE: ["plain", "Gone"],
};

/** @type {Record<string, (vm: Mover) => unknown>} */
const COLUMNS = {
  VM: (vm) => (vm.name ? named(link(`vms/${vm.id}`, vm.name), `#${vm.id}`) : `#${vm.id}`),
  Progress: (vm) => badge(...STANDINGS[vm.standing]),
  Details: (vm) => h("span.text", vm.text),
};

/** @param {Host} host */
export const isInMaintenance = ({ maintenance }) => maintenance === "EMPTYING" || maintenance === "EMPTIED";

/** @param {Host} host */
export const maintenanceBadge = ({ maintenance }) => maintenance && badge("warn", STAGES[maintenance]);

/** The card on a host's page, while there are VMs to show. @param {Host} host */
export function maintenanceCard(host) {
  const { maintenance, movers } = host;
  if (!maintenance || !movers?.rows.length) return null;
  const mayRetry = host.may_manage && movers.rows.some(({ standing }) => standing === "FAILED");
  const retry = maintenance === "RETURNING" ? "host-maintenance-end" : "host-flush";
  return h("section.card", { "data-key": "maintenance" },
    h("h2", "Maintenance"),
    movers.total > 0 && meter(movers.moved, movers.total, `${count(movers.moved)} of ${count(movers.total)} VMs moved`, { isProgress: true }),
    table(COLUMNS, movers.rows),
    mayRetry && h("div.buttons", buttonFor(host)("Try again", retry, { style: "small" })));
}
