// Which VMs would restart if their host failed: a page for all, and cards for a host, a VM and the overview.

import { h } from "../dom.js";
import { count } from "../format.js";
import { formButton } from "../forms.js";
import { selectionOf } from "../selected.js";
import { badge, card, empty, facts, heading, link, list, listQuery, muted, named, table } from "../widgets.js";
import { buttonFor, offersForm } from "./common.js";

/**
 * @typedef {"protected" | "recreated" | "blocked" | "unprotected"} Group
 * @typedef {{counts: Record<Group, number>}} Totals
 * @typedef {{id: number, name: string, host: string, host_id: number, state?: string, actions?: string[]}} Vm
 * @typedef {{id: number, name: string, policy: string}} Cluster
 * @typedef {{group?: Group, policy: string, is_inherited?: boolean, is_recreated?: boolean, is_local?: boolean, reasons: {cause: string, text: string}[]}} Outlook
 * @typedef {{id: number, params: Record<string, string>, account?: {is_admin: boolean}}} Page
 */

const TONES = { protected: "good", recreated: "warn", blocked: "bad", unprotected: "plain" };

/** The query for the totals of the zone or of one host, if the user may see them. @param {Page} page */
export const totalsQuery = (page, host = -1) => page.account?.is_admin && { availability: { view: "availability-counts", host } };

/** The query for the outlook of the page's VM. @param {Page} page */
export const outlookQuery = (page) => ({ availability: { view: "vm-availability", id: page.id } });

/** @param {Outlook} outlook */
function verdict({ group, is_recreated }) {
  if (group === "blocked" || group === "unprotected") return badge(TONES[group], "Stays down");
  return is_recreated ? badge("warn", "Recreated without its data") : group && badge("good", "Restarts");
}

/** Lists what is in the way of a restart. The host's page is where fencing is repaired. @param {Outlook} outlook @param {Vm} vm */
const obstacles = ({ reasons }, vm) =>
  reasons.map(({ cause, text }) => h("div.obstacle", cause === "fencing" ? link(`hosts/${vm.host_id}`, text) : text));

/** The button that moves a VM to another system datastore. @param {Vm} vm @param {boolean | undefined} isLocal */
function moveButton({ id, name }, isLocal) {
  const text = isLocal ? "Move to shared storage" : "Move storage";
  return formButton(text, { form: "vm-move-storage", id }, { subject: name, style: "small", label: `${text}: ${name}` });
}

/** @param {Totals} totals */
const share = ({ counts }) => `${count(counts.protected)} of ${count(counts.protected + counts.recreated + counts.blocked + counts.unprotected)}`;

/** @param {unknown} buttons @param {unknown[]} content */
const availabilityCard = (buttons, ...content) =>
  h("section.card", { "data-key": "availability" }, h("header.panel", h("h2", "High availability"), h("div.buttons", buttons)), content);

/** The overview's tile. @param {Totals} totals */
export const availabilityTile = (totals) =>
  h("div.card.tile", { "data-key": "availability" }, muted(link("availability", "VMs that survive their host")), h("b", share(totals)),
    h("small.dots", Object.entries(TONES).map(([group, tone]) => {
      const number = totals.counts[/** @type {Group} */ (group)];
      return number > 0 && h(`span.${tone}`, `${count(number)} ${group}`);
    })));

/** The card on a VM's page. @param {Vm} vm @param {Outlook} outlook */
export const vmAvailability = (vm, outlook) =>
  vm.state !== "DONE" && availabilityCard([
    offersForm(vm, "ha-policy") && buttonFor(vm)("Set restart policy", "vm-ha-policy", { style: "small" }),
    vm.actions?.includes("migrate") && moveButton(vm, outlook.is_local),
  ],
    facts({
      "Restart policy": named(outlook.policy, outlook.is_inherited && "The cluster's default"),
      "If its host fails": verdict(outlook),
    }),
    outlook.reasons.length > 0 && h("div", obstacles(outlook, vm)),
    !outlook.group && h("p.muted", "Only a running VM is restarted, and only if its host can be fenced and another one has room."));

/**
 * The card on a host's page.
 * @param {{id: number, fence_agent: string, may_manage: boolean}} host
 * @param {Totals | undefined} totals
 * @param {() => void} done Is called after the fence device has been changed.
 */
export function hostAvailability(host, totals, done) {
  const button = buttonFor(host);
  const buttons = [button("Set fencing", "host-fencing", { style: "small", done }), host.fence_agent && button("Remove fencing", "host-fencing-remove", { style: "small.risky", done })];
  return availabilityCard(host.may_manage && buttons,
    facts({
      "Fence device": host.fence_agent || "None",
      "VMs that survive this host": totals && link(`availability?host=${host.id}`, share(totals)),
    }),
    h("p.muted", host.fence_agent
      ? "“Check” tests the device from another host. It only asks for the power status."
      : "With a fence device, the zone can power this host off when it fails, and restart its VMs elsewhere."));
}

/** @type {Record<string, (vm: Vm & Outlook) => unknown>} */
const VM_COLUMNS = {
  Name: (vm) => named(link(`vms/${vm.id}`, vm.name), `#${vm.id}`),
  Host: (vm) => link(`hosts/${vm.host_id}`, vm.host),
  "If its host fails": verdict,
  Why: (vm) => [obstacles(vm, vm), vm.is_local && moveButton(vm, true)],
};

/** @type {Record<string, (cluster: Cluster) => unknown>} */
const CLUSTER_COLUMNS = {
  Cluster: (cluster) => cluster.name,
  Policy: (cluster) => cluster.policy,
  Actions: ({ id, name }) => formButton("Set default policy", { form: "cluster-ha-policy", id }, { subject: name, style: "small", label: `Set default policy of ${name}` }),
};

/** The ID of the host to which the page's URL limits the list, or -1. @param {Page} page */
const chosenHost = ({ params }) => (/^\d{1,9}$/.test(params.host) ? Number(params.host) : -1);

export const availability = {
  /** @param {Page} page */
  views: (page) => ({ main: { ...listQuery("availability", page), host: chosenHost(page) } }),

  /** @param {Page} page @param {{main?: {rows: (Vm & Outlook)[], clusters: Cluster[], is_outdated: boolean}}} data */
  render: (page, { main }) => [
    heading("High availability", { detail: "What would happen to each running VM if its host failed now. A VM restarts elsewhere if it has a restart policy and shared storage, and its host has a fence device." },
      chosenHost(page) >= 0 && h("a.button", { href: "#/availability" }, "Show all hosts")),
    list(page, main, {
      search: "Search name, ID or host",
      columns: VM_COLUMNS,
      selection: main && selectionOf(page, main.rows),
      nothing: empty("vms", "No VM is running", h("p", "To prepare, set the fencing of each of the ", link("hosts", "hosts"), ".")),
    }),
    main?.is_outdated && h("p.muted", "The latest changes are not included for all hosts yet."),
    main && main.clusters.length > 0 && card("Default restart policy", table(CLUSTER_COLUMNS, main.clusters)),
  ],
};
