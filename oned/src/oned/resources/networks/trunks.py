"""Keeps a port without VLAN settings from being a trunk of all VLANs."""

from collections.abc import Mapping

from oned.model.calls.call import Call
from oned.model.common.former_defaults import FormerDefault
from oned.resources.networks import links, updates
from oned.resources.networks.drivers import DRIVERS, OPEN_VSWITCH, VLAN_LISTS
from oned.resources.networks.model import Network

UNTAGGED = "UNTAGGED_ONLY"
"""In a NIC whose port passes only untagged frames. A stored NIC without it may be a trunk."""


def lacks_vlans(link: Mapping[str, str]) -> bool:
    """Return True if a link or NIC is on Open vSwitch, and names no VLAN."""
    is_on_switch = link.get("BRIDGE_TYPE") == OPEN_VSWITCH
    return is_on_switch and not (link.get("VLAN_ID") or link.get("VLAN_TAGGED_ID"))


def passes_tags(link: Mapping[str, str]) -> bool:
    """Return True if a link's Linux bridge would, unasked, pass a guest's tags to other VLANs.

    A VLAN or VXLAN device keeps them inside the network.
    """
    driver = DRIVERS.get(link.get("VN_MAD", ""))
    return driver is not None and not driver.ids and not any(map(link.get, VLAN_LISTS))


def _has_trunks(call: Call, network: Network) -> bool:
    """Return True if a network has VMs, and gives NICs ports that name no VLAN."""
    whole = {"BRIDGE_TYPE": network.bridge_type, "VLAN_ID": network.vlan_id}
    found = [whole] if network.read_only else links.by_range(network).values()
    return any(map(lacks_vlans, found)) and bool(updates.vms_of(call, network))


TRUNK = FormerDefault(
    "TRUNK", Network, "Its guests can reach every VLAN of their Open vSwitch bridge.", _has_trunks
)


def items(call: Call, network: Network, link: Mapping[str, str]) -> dict[str, str]:
    """Return the item UNTAGGED_ONLY for the NICs on a network's link; it is empty if it is off."""
    return {UNTAGGED: "YES" if lacks_vlans(link) and not TRUNK.applies(call, network) else ""}
