"""The security groups and spoofing filters of a VM's NICs."""

import json
from collections.abc import Iterator, Mapping
from ipaddress import IPv6Address

from oned.agent.protocol.rulesets import Port
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.networks import drivers, filtering, groups
from oned.resources.networks.filtering import FILTERS, GROUPS, GROUPS_MAX, IP_FILTER, MAC_FILTER
from oned.resources.networks.ranges import SLAAC
from oned.resources.secgroups import peers
from oned.resources.secgroups.enforcement import IP_KEYS
from oned.resources.secgroups.model import DEFAULT
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_groups, nic_links
from oned.template import types

Items = Mapping[str, str]

FILTER_NAME = types.Pattern(r"[\w.:-]{1,128}", "the name of a network filter of libvirt")


def check_alias(call: Call, alias: Items, parent: Items, given: Items) -> None:
    """Refuse the groups that an alias names, and that neither its parent NIC nor its network has.

    Only the parent's port is filtered.
    """
    network = nic_groups.network_of(call, alias)
    offered = groups.listed(network, int(alias["AR_ID"])) if network else set()
    named = filtering.group_ids(given) - offered - filtering.group_ids(parent) - {DEFAULT}
    if named and call.has(Level.SAFE_DEFAULTS):
        raise action_error(
            f"An alias has the security groups of its parent. Attach {filtering.listed(named)} to"
            f" NIC {parent['NIC_ID']} instead",
            attribute=GROUPS,
        )


def alias_warnings(alias: Items, parent: Items, given: Items) -> Iterator[str]:
    """Yield warnings about an alias's groups and filters that differ from its parent NIC's.

    They have no effect, because only the parent's port is filtered.
    """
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
    """Return the security groups of the VM's connected NICs. Raise ``Failure`` if too many.

    An alias has those of its parent.
    """
    connected = (nic for nic in vm.spec.vectors("NIC") if "NETWORK_ID" in nic)
    ids = {oid for nic in connected for oid in filtering.group_ids(nic)}
    if len(ids) > GROUPS_MAX:
        raise action_error(
            f"A VM can have at most {GROUPS_MAX} security groups", attribute="SECGROUP_ID"
        )
    return ids


def ports(call: Call, vm: Vm) -> str:
    """Return the filters of the VM's NICs as JSON by tap name, or "" if there are none to enforce.

    This is the body of the VM's ``Ports`` rows.
    """
    if vm.read_only:  # Its host keeps the rules that OpenNebula gave it.
        return ""
    filtered = filter(filtering.is_filtered, vm.spec.vectors("NIC"))
    by_tap = {}
    for nic in filtered:
        port = by_tap[nic["TARGET"]] = _port(vm, nic)
        if "NETWORK_ID" in nic and call.has(Level.SAFE_DEFAULTS):
            port["peers"] = peers.key_of(nic, vm.gid)
    return json.dumps(by_tap, separators=(",", ":")) if by_tap else ""


def libvirt_filter(nic: Items) -> str:
    """Return the name of libvirt's network filter for a NIC, or "" if none applies.

    Only imported NICs have a FILTER. As in OpenNebula, it needs an IP and a Linux bridge.
    """
    name = nic.get("FILTER", "")
    if not name or types.is_off(name) or "IP" not in nic or filtering.is_on_switch(nic):
        return ""
    return FILTER_NAME.read(name, "")


def shares_segment(alias: Items, nic: Items) -> bool:
    """Return True if an alias has the bridge of ``nic``, and on Open vSwitch also its VLAN.

    A lease on another bridge or VLAN gives no right to the same address on this one.
    """
    place = ("BRIDGE", "VLAN_ID") if filtering.is_on_switch(nic) else ("BRIDGE",)
    return all(alias.get(key) == nic.get(key) for key in place)


def _port(vm: Vm, nic: Items) -> Port:
    """Return a NIC's filter for its host: bridge, security groups, and allowed source addresses."""
    aliases = [
        alias
        for alias in vm.spec.vectors("NIC_ALIAS")
        if alias["PARENT_ID"] == nic["NIC_ID"] and shares_segment(alias, nic)
    ]

    def own(*keys: str) -> Iterator[str]:
        """Yield the values of the address items ``keys``, such as IP, that the NIC may use as a
        source.

        They come from the NIC, its aliases on the same bridge, and a virtual router's floating
        addresses.
        """
        yield from (
            leased[key] for leased in map(_leased, (nic, *aliases)) for key in keys if key in leased
        )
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
        port["is_on_switch"] = True
        port["has_vlans"] = any(map(nic.get, drivers.VLAN_LISTS))
    if nic_links.is_untagged(nic):
        port["is_untagged"] = True
    return port


def _leased(nic: Items) -> Items:
    """Return a NIC without its SLAAC items if it has a static IPv6 lease, and else unchanged.

    In that case those items are the user's own text, not leased addresses.
    """
    return checks.given(nic, without=SLAAC) if "IP6" in nic else nic


def _link_local(mac: str) -> str:
    """Return a MAC's IPv6 link-local address (EUI-64), which neighbour discovery always needs."""
    high, low = divmod(types.MAC.parse(mac), 1 << 24)
    return str(IPv6Address(0xFE80 << 112 | (high ^ 0x02_0000) << 40 | 0xFFFE << 24 | low))
