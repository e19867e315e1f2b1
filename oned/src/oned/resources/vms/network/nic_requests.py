"""Turns a VM's NIC back into the vector that asks for the same one in a template."""

from collections.abc import Mapping
from contextlib import suppress

from oned.config.restricted import BANDWIDTH_LIMITS
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.common import checks
from oned.resources.networks import filtering, links, ranges
from oned.resources.networks.filtering import FILTERS, GROUPS
from oned.resources.networks.model import Network
from oned.resources.vm_sets.vrouters import interfaces
from oned.resources.vms.attributes.security import INHERITED, NONE
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.network import (
    nic_filters,
    nic_groups,
    nic_links,
    nic_settings,
    nics,
    own_links,
)
from oned.template.types import Integer

Items = Mapping[str, str]

_GENERATED = (
    *(*nics.DERIVED, *ranges.ADDRESSES, *interfaces.DERIVED, "FLOATING_IP", "FLOATING_ONLY"),
    *("NIC_ID", "AR_ID", "CLUSTER_ID", "TARGET", "NETWORK_UID", "NETWORK_UNAME"),
)


def build(call: Call, vm: Vm, nic: Items, *, has_ip: bool) -> dict[str, str]:
    """Return the template items that request the same NIC, alias or PCI NIC again.

    Generated and inherited items are left out. ``has_ip`` keeps its address.
    """
    if "NETWORK_ID" not in nic:  # It is still as it was written.
        return checks.given(nic, without=(*nics.DERIVED, "NIC_ID"))
    network = Network.load(call.reader, int(nic["NETWORK_ID"]))
    defaults = hardware.section(vm, "NIC_DEFAULT")
    if hardware.is_legacy(vm):  # OpenNebula does not record which limits are a NIC's own.
        link = _link(network, nic)
        own = [
            limit
            for limit in BANDWIDTH_LIMITS
            if nic.get(limit) not in (link.get(limit), defaults.get(limit))
        ]
        nic = {**nic, **nic_links.own_limits(nic, [key for key in own if key in nic])}
    # One address asks for the same lease, and the network derives the others.
    address = [key for key in ("IP", "IP6", "MAC") if nic.get(key)][:1] if has_ip else []
    return own_items(network, nic, defaults) | {key: nic[key] for key in address}


def own_items(network: Network | None, nic: Items, defaults: Items) -> dict[str, str]:
    """Return a NIC's items without its addresses, and without generated or inherited ones.

    ``defaults`` is the VM's NIC_DEFAULT. Anybody may write that, so a bandwidth limit or a disabled
    spoofing filter that comes from there counts as inherited.
    """
    inherited = nic_settings.inherited_keys(nic)
    items = checks.given(nic, without=(*_GENERATED, *BANDWIDTH_LIMITS, *FILTERS, *inherited))
    items |= nic_filters.own_items(nic, defaults)
    for key in nics.INHERITED:
        if network and items.get(key) == network.attribute(_range_id(nic), key):
            del items[key]
    link = _link(network, nic)
    directions = nic.get(nic_links.OWN_LIMITS, "").split()
    for key in BANDWIDTH_LIMITS:
        if key.partition("_")[0] in directions and (key in nic or key in link):
            items[key] = nic.get(key, "0")
    return items


def groups(
    call: Call, number: int, nic: Items, defaults: Items
) -> tuple[dict[str, str], list[str]]:
    """Return the template items that request exactly a NIC's security groups, and warnings.

    The copy of a NIC that follows its network does so too, unless ``defaults``, the VM's
    NIC_DEFAULT, would give it other groups. An empty item must be left out.

    Groups that are deleted, or that the caller may not use, are left out with a warning about NIC
    ``number``. That lets less traffic pass, whereas keeping them would prevent the VM's creation.
    """
    wanted = filtering.group_ids(nic)
    network = nic_groups.network_of(call, nic)
    usable = set()
    for oid in wanted:
        with suppress(Failure):
            call.authorize(*nic_groups.rights(call, network, nic, oid))
            usable.add(oid)
    own = nic_groups.own_ids(nic)
    if own is not None and usable == wanted and not {GROUPS, INHERITED} & defaults.keys():
        return {GROUPS: filtering.listed(own), INHERITED: ""}, []
    return {GROUPS: filtering.listed(usable), INHERITED: NONE}, [
        f"NIC {number} lacks security group {group_id}: it was deleted, or you may not use it."
        for group_id in sorted(wanted - usable)
    ]


def link_warnings(call: Call, number: int, nic: Items) -> list[str]:
    """Return a warning if the connected NIC ``number`` has link settings that a copy cannot get."""
    link = _link(Network.load(call.reader, int(nic["NETWORK_ID"])), nic)
    keys = own_links.differing(nic, link) if link else []
    return [f"NIC {number} gets the {', '.join(keys)} of its network, not its own."] if keys else []


def _link(network: Network | None, nic: Items) -> Items:
    """Return the network's link settings for the NIC's address range, or {} without a network."""
    return links.of(network, _range_id(nic)) if network else {}


def _range_id(nic: Items) -> int:
    """Return the ID of the NIC's address range, or -1 if it has none."""
    return Integer().read(nic.get("AR_ID", ""), -1)
