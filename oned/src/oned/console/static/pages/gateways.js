// A network's gateway, and the forwards of a gateway or to a VM.

import { h } from "../dom.js";
import { words } from "../format.js";
import { formButton } from "../forms.js";
import { badge, by, card, facts, link, mono, muted, reference, wholeTable } from "../widgets.js";
import { buttonFor } from "./common.js";

/**
 * @typedef {{id: number, address: string, ports: string, protocol: string, target: string, target_port: string, vm: number, vm_name: string}} Forward
 * @typedef {Forward & {router: number, may_remove?: boolean}} Row
 * @typedef {{id: number, name: string, may_manage?: boolean}} Named
 * @typedef {{id: number, name: string, role: string, reason?: string}} Host
 * @typedef {Named & {exists: boolean, state?: string, address: string, public_address?: string, public: number | null, public_name: string, forwards: Forward[], hosts: Host[] | null}} Gateway
 */

/** @type {Record<string, [string, string]>} */
const STATES = { STARTING: ["info", "Starting"], RUNNING: ["good", "Running"], NO_STANDBY: ["warn", "No standby"], DOWN: ["bad", "Down"] };
const corner = { style: "small.corner" };
/** @param {string} address @param {string} port */
const withPort = (address, port) => (port ? `${address}:${port.replace(":", "-")}` : address);

/** @param {object} page @param {Row[]} rows @param {object} [more] further columns */
function forwardTable(page, rows, more) {
  const remove = (/** @type {Row} */ it, subject = withPort(it.address, it.ports)) => it.may_remove &&
    formButton("Remove", { form: "vrouter-unforward", id: it.router, item: it.id }, { subject, style: "small.risky", label: `Remove the forward from ${subject}` });
  const columns = {
    From: by("address", (/** @type {Row} */ it) => mono(withPort(it.address, it.ports))),
    Protocol: by("protocol", (/** @type {Row} */ it) => (it.ports ? it.protocol : "All")),
    ...more,
    To: by("target", (/** @type {Row} */ it) => mono(withPort(it.target, it.target_port))),
    ...(rows.some((it) => it.may_remove) && { Actions: (/** @type {Row} */ it) => remove(it) }),
  };
  return rows.length ? wholeTable(page, "forwards", columns, rows) : h("p.muted", "None, so no connection from outside comes in through the gateway.");
}

/** The cards about the gateway of `network`. @param {object} page @param {Named} network @param {Gateway} gateway */
export function gatewayCards(page, network, gateway) {
  const set = (/** @type {string} */ label, /** @type {object} */ style) => network.may_manage && buttonFor(network)(label, "vn-gateway", style);
  if (!gateway.exists) return network.may_manage && card("Gateway", set("Add gateway", corner), h("p.muted", "None. A gateway gives VMs their addresses by DHCP, their names, and a way out."));
  if (!gateway.state) return card("Gateway", h("p.muted", "It has one, which is not shared with you."));
  const button = buttonFor(gateway);
  const host = (/** @type {Host} */ it) => h("div.text", link(`hosts/${it.id}`, it.name), muted(` · ${words(it.role)}`), it.reason && ` · ${it.reason}`);
  const rows = gateway.forwards.map((it) => ({ ...it, router: gateway.id, may_remove: gateway.may_manage }));
  return [
    card("Gateway",
      facts({
        State: badge(...(STATES[gateway.state] ?? ["plain", words(gateway.state)])),
        Address: mono(gateway.address),
        "Public address": gateway.public_address ? mono(gateway.public_address) : "None, so it serves only DHCP and DNS",
        "Public network": gateway.public !== null && reference("networks", gateway.public, gateway.public_name, "A network"),
        Hosts: gateway.hosts && (gateway.hosts.length ? gateway.hosts.map(host) : "None"),
      }),
      gateway.may_manage && h("div.buttons", set("Change public network", { style: "small" }), button("Delete gateway", "vrouter-delete-gateway", { style: "small.risky" }))),
    gateway.public_address && card("Forwards",
      gateway.may_manage && button("Add forward", "vrouter-forward", corner),
      forwardTable(page, rows, { VM: by("vm_name", (/** @type {Row} */ it) => reference("vms", it.vm, it.vm_name, "A VM")) })),
  ];
}

/** The card with the forwards to `vm`, if it has or can get any. @param {object} page @param {Named} vm @param {{rows: Row[], gateways: Named[]}} found */
export function vmForwards(page, vm, { rows, gateways }) {
  const add = (/** @type {Named} */ it) => buttonFor(it)(gateways.length > 1 ? `Add forward on ${it.name}` : "Add forward", "vrouter-forward", { item: vm.id, style: "small" });
  return rows.length + gateways.length > 0 && card("Forwards", forwardTable(page, rows), h("div.buttons", gateways.map(add)));
}
