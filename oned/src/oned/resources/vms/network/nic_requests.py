"""Turns a VM's NIC back into the vector that asks for the same one in a template."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress

from oned.config.restricted import BANDWIDTH_LIMITS
from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.common import checks
from oned.resources.networks import filtering, links, ranges
from oned.resources.networks.filtering import FILTERS, GROUPS
from oned.resources.networks.model import Network
from oned.resources.secgroups.model import SecurityGroup
from oned.resources.vm_sets.vrouters import interfaces
from oned.resources.vms.attributes.security import INHERITED, NONE
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_links, nics
from oned.template.types import Integer

Items = Mapping[str, str]

_GENERATED = (
    *(*nics.DERIVED, *ranges.ADDRESSES, *interfaces.DERIVED, "FLOATING_IP", "FLOATING_ONLY"),
    *("NIC_ID", "AR_ID", "CLUSTER_ID", "TARGET", "NETWORK_UID", "NETWORK_UNAME"),
)


def build(call: Call, vm: Vm, nic: Items, *, has_ip: bool) -> dict[str, str]:
    """Keep what was set on a NIC, alias or PCI NIC. The rest follows the network again."""
    if "NETWORK_ID" not in nic:  # It is still as it was written.
        return checks.given(nic, without=(*nics.DERIVED, "NIC_ID"))
    network = Network.load(call.reader, int(nic["NETWORK_ID"]))
    defaults = hardware.section(vm, "NIC_DEFAULT")
    if hardware.is_legacy(vm):  # OpenNebula does not record which limits are a NIC's own.
        link = _link(network, nic)
        own = [it for it in BANDWIDTH_LIMITS if nic.get(it) not in (link.get(it), defaults.get(it))]
        nic = {**nic, **nic_links.own_limits(nic, [key for key in own if key in nic])}
    # One address asks for the same lease, and the network derives the others.
    address = [key for key in ("IP", "IP6", "MAC") if nic.get(key)][:1] if has_ip else []
    return own_items(network, nic, defaults) | {key: nic[key] for key in address}


def own_items(network: Network | None, nic: Items, defaults: Items) -> dict[str, str]:
    """Leave out the lease, and whatever a NIC has from its network.

    Anybody may write NIC_DEFAULT, so a limit or an exemption from there is never the NIC's own.
    """
    items = checks.given(nic, without=(*_GENERATED, *BANDWIDTH_LIMITS))
    for key in nics.INHERITED:
        if network and items.get(key) == network.attribute(_range_id(nic), key):
            del items[key]
    for key in FILTERS:
        if key in items and items[key] == defaults.get(key) and not checks.is_yes(items, key):
            del items[key]
    link = _link(network, nic)
    directions = nic.get(nic_links.OWN_LIMITS, "").split()
    for key in BANDWIDTH_LIMITS:
        if key.partition("_")[0] in directions and (key in nic or key in link):
            items[key] = nic.get(key, "0")
    return items


def groups(call: Call, number: int, nic: Items) -> tuple[dict[str, str], list[str]]:
    """Return the items for exactly the groups of a connected NIC, and warnings of those left out.

    A NIC passes less without a group, but would not start with one that the caller cannot use.
    """
    wanted = filtering.group_ids(nic)
    found = set()
    for oid in wanted:
        with suppress(Failure):
            call.authorize(needs(Right.USE, call.view(SecurityGroup, oid), SecurityGroup.KIND))
            found.add(oid)
    return {GROUPS: filtering.listed(found), INHERITED: NONE}, [
        f"NIC {number} lacks security group {it}: it was deleted, or you may not use it."
        for it in sorted(wanted - found)
    ]


def _link(network: Network | None, nic: Items) -> Items:
    return links.of(network, _range_id(nic)) if network else {}


def _range_id(nic: Items) -> int:
    return Integer().read(nic.get("AR_ID", ""), -1)
