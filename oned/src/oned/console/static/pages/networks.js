// The list of networks, and one network with its ranges and leases.

import { h } from "../dom.js";
import { count } from "../format.js";
import { formButton } from "../forms.js";
import { by, card, facts, heading, listCard, meter, mono, muted, paging, reference, wholeTable } from "../widgets.js";
import { addButton, buttonFor, factsCard, listPage, nameColumn, ownerButtons, ownerColumn, ownerFacts } from "./common.js";
import { gatewayCards } from "./gateways.js";

const RANGE_TYPES = { ETHER: "MAC only", IP4: "IPv4", IP6: "IPv6", IP6_STATIC: "IPv6, static", IP4_6: "IPv4 and IPv6", IP4_6_STATIC: "IPv4 and static IPv6" };
const DRIVERS = { fw: "Filtered bridge", bridge: "Bridge", "802.1Q": "VLAN", vxlan: "VXLAN", ovswitch: "Open vSwitch", ovswitch_vxlan: "Open vSwitch with VXLAN", dummy: "Set up by hand" };
const driverOf = (it) => DRIVERS[it.driver] ?? it.driver;
const leases = by("used", (it) => meter(it.used, it.size, `${count(it.used)} of ${count(it.size)} leased`));
const all = (addresses, instead) => (addresses?.length ? addresses : [instead]).map((it) => it && h("div.mono.text", it));
const first = by("first", (it) => all(it.addresses, it.first));

export const networkColumns = () => ({
  Name: nameColumn("networks"),
  Owner: ownerColumn,
  "First address": first,
  Driver: by("driver", (it) => [driverOf(it), it.vlan && muted(` · ID ${it.vlan}`)]),
  Bridge: by("bridge", (it) => it.bridge && mono(it.bridge)),
  Leases: leases,
});

export const networks = listPage("networks", {
  title: "Networks",
  columns: networkColumns,
  mayAdd: ({ account }) => account.may_create.includes("networks") || account.sees_network_templates,
  buttons: ({ account }, mayDefine = account.may_create.includes("networks")) => [
    mayDefine && addButton("Add network", "vn-create", "networks"),
    account.sees_network_templates && addButton("Add private network", "vn-instantiate", "networks", mayDefine ? "" : "primary"),
  ],
  advice: "Add a network, which gives VMs their addresses.",
});

function holder({ vm, vm_name, network: reservation, network_name, router, router_name }) {
  if (vm !== null) return vm < 0 ? "On hold" : reference("vms", vm, vm_name, "A VM");
  return reservation !== null ? reference("networks", reservation, network_name, "A reservation") : router !== null && (router_name ?? "A router");
}

export const network = {
  views: (page) => ({ main: { view: "network", id: page.id, ...paging(page) }, gateway: { view: "gateway", id: page.id } }),

  render(page, { main, gateway }) {
    if (!main) return null;
    const button = buttonFor(main);
    const remove = (it) => button("Remove", "vn-remove-range", { item: it.id, style: "small.risky", label: `Remove the range from ${it.first}` });
    const ranges = { "First address": first, Type: by("type", (it) => RANGE_TYPES[it.type] ?? it.type), Leases: leases, ...(main.may_manage && { Actions: remove }) };
    const columns = { Address: by("address", (it) => all(it.addresses, it.mac)), MAC: by("mac", (it) => mono(it.mac)), Holder: by("holder", holder) };
    const release = ({ vm, address }) => vm < 0 && address &&
      formButton("Release", { form: "vn-release", id: main.id, values: { IP: address } }, { subject: address, style: "small", label: `Release ${address}` });
    if (main.may_manage && main.rows.some((it) => it.vm < 0)) columns.Actions = release;
    const groups = main.security_groups.map(({ id, name }, index) => [index > 0 && ", ", reference("secgroups", id, name, "A group that is not shared with you")]);
    const others = main.used - main.total;
    return [
      heading(main.name, { parent: ["networks", "Networks"] }, main.may_manage && [button("Edit", "vn-edit"), button("Hold address", "vn-hold"), ownerButtons("vn", main, "networks")]),
      factsCard(facts({
        ...ownerFacts(main), Driver: driverOf(main), Bridge: main.bridge, Uplink: main.uplink, VLAN: main.vlan, Mask: main.mask, Gateway: main.gateway, "IPv6 gateway": main.gateway6, DNS: main.dns,
        "Security groups": groups.length > 0 && (main.is_filtered ? groups : "Not enforced on this network"),
      })),
      gateway && gatewayCards(page, main, gateway),
      card("Address ranges",
        main.may_manage && button("Add range", "vn-add-range", { style: "small.corner" }),
        main.ranges.length ? wholeTable(page, "ranges", ranges, main.ranges) : h("p.muted", "None, so no VM can join this network.")),
      listCard(page, "Leases", main, columns, others > 0 ? "None that you may see." : "None.", (it) => `${it.mac} ${it.vm}`),
      others > 0 && main.total > 0 && h("p.muted", `It has ${count(others)} more that you may not see.`),
    ];
  },
};
