"""Gives a NIC the guest settings of its network, and records which ones are not its own."""

from collections.abc import Iterable, Mapping

from oned.agent.protocol.links import ETHERNET_MTU
from oned.model.calls.call import Call
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.networks import guest_settings, links
from oned.resources.networks.guest_settings import MTU
from oned.resources.networks.model import Network
from oned.template import types

Items = Mapping[str, str]

INHERITED = "INHERITED_SETTINGS"
"""The item that lists the guest settings which a NIC and its context have from the network."""

ALWAYS_COPIED = ("METRIC", "METHOD", "GATEWAY", "DNS", "IP6_METRIC", "IP6_METHOD")
"""The settings that OpenNebula, too, copies into a NIC."""
COPIED = (*ALWAYS_COPIED, MTU)

_MTU_MIN = 68


def inherited(call: Call, network: Network, range_id: int, nic: Items) -> dict[str, str]:
    """Return the items that a new NIC gets for the guest settings that it does not set itself."""
    if not call.has(Level.SAFE_DEFAULTS):
        return network.attributes(range_id, ALWAYS_COPIED)
    offered = guest_settings.of(network, range_id, links.of(network, range_id))
    return checks.given(items({key: value for key, value in offered.items() if key not in nic}))


def items(settings: Items) -> dict[str, str]:
    """Return the items that store these inherited settings in a NIC; "" for those to remove.

    Only a small MTU is copied. It may be a default, which the network does not show.
    """
    copies = {key: value for key, value in settings.items() if key in COPIED}
    if types.Integer().read(copies.get(MTU, ""), 0) >= ETHERNET_MTU:
        copies[MTU] = ""
    return copies | {INHERITED: listed(checks.given(settings))}


def inherited_keys(nic: Items) -> set[str]:
    """Return the names of the guest settings that a NIC has from its network."""
    return set(nic.get(INHERITED, "").split()).intersection(guest_settings.KEYS)


def listed(keys: Iterable[str]) -> str:
    """Return the value of INHERITED_SETTINGS for these names."""
    return " ".join(sorted(keys))


def offered_mtu(nic: Items) -> int | None:
    """Return the MTU that a virtio NIC tells its guest, if VXLAN needs a smaller one than usual."""
    if MTU not in inherited_keys(nic) or not guest_settings.is_tunnelled(nic):
        return None
    mtu = types.Integer().read(nic.get(MTU, ""), 0)
    return mtu if mtu >= _MTU_MIN else None
