// The list of security groups, and one group with its rules.

import { h } from "../dom.js";
import { words } from "../format.js";
import { by, card, facts, heading, mono, reference, wholeTable } from "../widgets.js";
import { addButton, buttonFor, factsCard, listPage, nameColumn, ownerButtons, ownerColumn, ownerFacts } from "./common.js";

export const secgroups = listPage("secgroups", {
  title: "Security groups",
  columns: () => ({ Name: nameColumn("secgroups"), Owner: ownerColumn, "Inbound rules": by("inbound"), "Outbound rules": by("outbound") }),
  buttons: () => addButton("Add security group", "secgroup-create", "secgroups"),
  advice: "Add a security group to say which traffic a VM's network interface passes.",
});

const protocolOf = (it) => ({ ALL: "All", ICMPV6: "ICMPv6", IPSEC: "IPsec" })[it.protocol] ?? it.protocol;
const portsOf = (it) => it.range || (it.icmp_type ? `Type ${it.icmp_type}` : "All");
const otherSide = (it) => (it.network_id ? reference("networks", it.network_id, it.network_id_name, "A network") : it.addresses ? mono(it.addresses) : "Any");

export const secgroup = {
  views: ({ id }) => ({ main: { view: "secgroup", id } }),

  render(page, { main }) {
    if (!main) return null;
    const button = buttonFor(main);
    const actions = (it) => {
      const called = `${it.rule_type.toLowerCase()} rule for ${protocolOf(it)}, ${portsOf(it)}`;
      return h("div.buttons",
        button("Edit", "secgroup-rule", { item: it.id, style: "small", label: `Edit the ${called}` }),
        button("Delete", "secgroup-delete-rule", { item: it.id, subject: called, style: "small.risky", label: `Delete the ${called}` }));
    };
    const columns = {
      Direction: by("rule_type", (it) => words(it.rule_type)), Protocol: by("protocol", protocolOf), Ports: by("range", portsOf),
      "Other side": by("addresses", otherSide), ...(main.may_manage && { Actions: actions }),
    };
    return [
      heading(main.name, { parent: ["secgroups", "Security groups"], detail: main.description }, main.may_manage && ownerButtons("secgroup", main, "secgroups")),
      factsCard(facts(ownerFacts(main))),
      card("Rules",
        main.may_manage && button("Add rule", "secgroup-rule", { style: "small.corner" }),
        h("p.muted", "An interface passes what any rule of any of its groups allows. A change applies to running VMs too."),
        main.admits_own_group && h("p", "It also lets in everything from the VMs that have the same network, and belong to the same group of users."),
        main.rules.length > 0 && !main.outbound && h("p", "No rule is outbound, so a VM that has only this group can only answer."),
        main.rules.length ? wholeTable(page, "rules", columns, main.rules) : h("p", main.admits_own_group ? "It has no rules." : "None, so this group allows nothing.")),
    ];
  },
};
