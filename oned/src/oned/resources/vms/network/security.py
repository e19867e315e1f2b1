"""The security groups and spoofing filters of a VM's NICs."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from ipaddress import IPv6Address

from oned.agent.protocol.rulesets import Port
from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.networks import drivers, filtering
from oned.resources.networks.filtering import FILTERS, GROUPS, GROUPS_MAX, IP_FILTER, MAC_FILTER
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import SLAAC
from oned.resources.secgroups.enforcement import IP_KEYS
from oned.resources.secgroups.model import DEFAULT, MEMBERS, SecurityGroup
from oned.resources.vms.attributes.security import INHERITED, NONE
from oned.resources.vms.model import Vm
from oned.template import types

Items = Mapping[str, str]


def inherited(call: Call, network: Network, nic: Items, given: Items) -> dict[str, str]:
    """Complete a NIC that has its lease. ``given`` is the NIC without NIC_DEFAULT.

    Anybody may write NIC_DEFAULT, so it cannot turn off a filter of the network.
    """
    if not call.has(MEMBERS.level):
        return {**nic, GROUPS: str(DEFAULT)}
    leased = network.find_range(range_id := int(nic["AR_ID"]))
    found = dict(nic)
    for key, text in network.attributes(range_id, FILTERS).items():
        if key not in given and types.BOOLEAN.read(text, False):
            found[key] = "YES"
    named = filtering.group_ids(network.template)
    named |= filtering.group_ids(leased.attributes if leased else {})
    offered = existing(call, named)  # A network keeps the ID of a group that was deleted.
    instead = found.pop(INHERITED, "")
    groups = existing(call, filtering.group_ids({GROUPS: instead})) if instead else set(offered)
    groups |= filtering.group_ids(given if INHERITED in given else nic)
    with checks.about(GROUPS):
        for oid in sorted(groups):
            call.authorize(needs(Right.USE, call.view(SecurityGroup, oid), SecurityGroup.KIND))
    return found | group_items(call, groups, are_own=groups != offered)


def existing(call: Call, ids: Iterable[int]) -> set[int]:
    return {oid for oid in ids if call.peek(SecurityGroup, oid)}


def group_items(call: Call, groups: set[int], *, are_own: bool) -> dict[str, str]:
    """Return the items for the groups of a connected NIC; ``are_own`` if not its network's.

    OpenNebula's ``onevm save`` copies a NIC without SECURITY_GROUPS, so they are listed twice.
    """
    items = {GROUPS: filtering.listed(groups)}
    if are_own and call.has(Level.SAFEGUARDS):
        items[INHERITED] = items[GROUPS] or NONE
    return items


def alias_warnings(alias: Items, parent: Items, given: Items) -> Iterator[str]:
    """Name what an alias or its network asks for in vain: only its parent's port is filtered."""
    unused = filtering.group_ids(given) | filtering.group_ids(alias) - {DEFAULT}
    if unused := unused - filtering.group_ids(parent):
        yield (
            f"SECURITY_GROUPS {filtering.listed(unused)} of alias {alias['NIC_ID']} do not apply:"
            f" an alias has the groups of its parent. Attach them to NIC {parent['NIC_ID']}"
        )
    for key in FILTERS:
        if key in alias and checks.is_yes(alias, key) != checks.is_yes(parent, key):
            yield (
                f"{key} of alias {alias['NIC_ID']} does not apply: an alias has the filters of its"
                f" parent, NIC {parent['NIC_ID']}"
            )


def group_ids(vm: Vm) -> set[int]:
    """Return the groups of the NICs that have a network. An alias has those of its parent."""
    connected = (nic for nic in vm.spec.vectors("NIC") if "NETWORK_ID" in nic)
    found = {oid for nic in connected for oid in filtering.group_ids(nic)}
    if len(found) > GROUPS_MAX:
        raise action_error(
            f"A VM can have at most {GROUPS_MAX} security groups", attribute="SECGROUP_ID"
        )
    return found


def ports(vm: Vm) -> str:
    """Return the body of the VM's ``Ports`` rows; empty if it has no filtered NIC."""
    if vm.read_only:  # Its host keeps the rules that OpenNebula gave it.
        return ""
    filtered = filter(filtering.is_filtered, vm.spec.vectors("NIC"))
    found = {nic["TARGET"]: _port(vm, nic) for nic in filtered}
    return json.dumps(found, separators=(",", ":")) if found else ""


def _port(vm: Vm, nic: Items) -> Port:
    # A lease on another bridge or VLAN gives no right to the same address on this one.
    place = ("BRIDGE", "VLAN_ID") if filtering.is_on_switch(nic) else ("BRIDGE",)
    aliases = [
        alias
        for alias in vm.spec.vectors("NIC_ALIAS")
        if alias["PARENT_ID"] == nic["NIC_ID"] and all(alias.get(it) == nic.get(it) for it in place)
    ]

    def own(*keys: str) -> Iterator[str]:
        yield from (it[key] for it in map(_leased, (nic, *aliases)) for key in keys if key in it)
        if "VROUTER_ID" in vm.spec:  # In other VMs, these items are the user's own text.
            yield from filter(None, (nic.get(f"VROUTER_{key}") for key in keys))

    ips = {*own(*IP_KEYS), _link_local(nic["MAC"])}
    port = Port(
        bridge=nic["BRIDGE"],
        groups=list(map(str, sorted(filtering.group_ids(nic)))),
        macs=sorted(set(own("MAC"))) if checks.is_yes(nic, MAC_FILTER) else [],
        ips=sorted(ips) if checks.is_yes(nic, IP_FILTER) else [],
    )
    if filtering.is_on_switch(nic):
        port["is_on_switch"], port["has_vlans"] = True, any(map(nic.get, drivers.VLAN_LISTS))
    return port


def _leased(nic: Items) -> Items:
    """Beside a static IPv6 lease, the SLAAC items are the user's own text."""
    return checks.given(nic, without=SLAAC) if "IP6" in nic else nic


def _link_local(mac: str) -> str:
    """Return the EUI-64 address, which neighbour discovery needs with any type of range."""
    high, low = divmod(types.MAC.parse(mac), 1 << 24)
    return str(IPv6Address(0xFE80 << 112 | (high ^ 0x02_0000) << 40 | 0xFFFE << 24 | low))
