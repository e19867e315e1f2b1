"""Gives a NIC the spoofing filters of its network, and keeps them current."""

from collections.abc import Mapping

from oned.model.calls.call import Call
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.networks import links, spoofing, tenancy, trunks
from oned.resources.networks.filtering import FILTERS, IP_FILTER
from oned.resources.networks.model import Network
from oned.resources.networks.spoofing import SPOOFING
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm

Items = Mapping[str, str]

INHERITED = "INHERITED_FILTERS"
"""The item that lists the filters which a NIC has only because of its network."""


def inherited(call: Call, network: Network, vm: Vm, nic: Items, given: Items) -> dict[str, str]:
    """Return a copy of a leased NIC with the filters of its network.

    ``given`` is the NIC as the user wrote it, without NIC_DEFAULT. Only that can turn a filter off,
    because anybody may write NIC_DEFAULT.
    """
    range_id = int(nic["AR_ID"])
    named = spoofing.named(network, range_id)
    items = dict(nic)
    if SPOOFING.applies(call, network):
        wanted = {key for key, is_on in named.items() if is_on}
    else:
        wanted = spoofing.of(network, range_id)
    wanted = {key for key in wanted - given.keys() if not checks.is_yes(nic, key)}
    if IP_FILTER in wanted - named.keys() and _may_forward(call, network, vm, range_id):
        wanted.remove(IP_FILTER)
        items[IP_FILTER] = "NO"
    items |= dict.fromkeys(sorted(wanted), "YES")
    if wanted and call.has(Level.SAFE_DEFAULTS):
        items[INHERITED] = " ".join(sorted(wanted))
    return items


def untagged(call: Call, network: Network, nic: Items) -> dict[str, str]:
    """Return a copy of a linked NIC, with UNTAGGED_ONLY if nothing else holds it to its VLAN.

    That is so on a plain Linux bridge without the IP filter, which drops tagged frames too.
    The network's own host-only bridge leads to no other VLAN.
    """
    if checks.is_yes(nic, IP_FILTER) or not trunks.passes_tags(nic):
        return dict(nic)
    if SPOOFING.applies(call, network) or tenancy.is_exclusive(call, network, nic):
        return dict(nic)
    return {**nic, trunks.UNTAGGED: "YES"}


def updated(call: Call, network: Network, vm: Vm, nic: Items) -> dict[str, str]:
    """Return a copy of a NIC or alias with the current filters of its network.

    It keeps its own filters and exemptions, and all of them under the former default.
    """
    if "PCI_ID" in nic or not network.find_range(int(nic["AR_ID"])):
        return dict(nic)
    if SPOOFING.applies(call, network):
        return dict(nic)
    own = own_items(nic, hardware.section(vm, "NIC_DEFAULT"))
    rest = checks.given(nic, without=(INHERITED, *nic.get(INHERITED, "").split()))
    return untagged(call, network, inherited(call, network, vm, rest, own))


def own_items(nic: Items, defaults: Items) -> dict[str, str]:
    """Return the filters that a NIC sets itself, on or off.

    Anybody may write NIC_DEFAULT (``defaults``), so an exemption from there is not the NIC's own.
    """
    inherited_keys = nic.get(INHERITED, "").split()
    return {
        key: nic[key]
        for key in FILTERS
        if key in nic
        and key not in inherited_keys
        and (checks.is_yes(nic, key) or nic[key] != defaults.get(key))
    }


def _may_forward(call: Call, network: Network, vm: Vm, range_id: int) -> bool:
    """Return True if a VM is a virtual router that may send other machines' packets into a range.

    It may if it is an administrator's, or if its owner has the network and its link alone.
    """
    if "VROUTER_ID" not in vm.spec:
        return False
    if not tenancy.is_tenant(call, vm.uid):
        return True
    link = links.of(network, range_id)
    return vm.uid == network.uid and tenancy.is_exclusive(call, network, link)
