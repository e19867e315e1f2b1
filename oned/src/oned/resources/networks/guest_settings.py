"""The *guest settings* of a network, such as DNS and GUEST_MTU, which only guests act on."""

from collections.abc import Mapping

from oned.agent.protocol.links import ETHERNET_MTU, VXLAN_HEADERS
from oned.resources.networks.attributes import GUEST
from oned.resources.networks.drivers import DRIVERS, OPTIONS
from oned.resources.networks.model import Network
from oned.template import types

MTU = "GUEST_MTU"
KEYS = tuple(GUEST)

_TAG_BYTES = 4


def of(network: Network, range_id: int, link: Mapping[str, str]) -> dict[str, str]:
    """Return the guest settings of an address range with this ``link``, without the unset ones.

    GUEST_MTU defaults to what fits, where Ethernet's default might not.
    """
    settings = network.attributes(range_id, KEYS)
    is_given = types.Integer().read(settings.get(MTU, ""), 0)
    if not is_given and (fitting := _fitting_mtu(link)) < ETHERNET_MTU:
        settings[MTU] = str(fitting)
    return settings


def is_tunnelled(link: Mapping[str, str]) -> bool:
    """Return True if a link, or a NIC, is carried by VXLAN."""
    driver = DRIVERS.get(link.get("VN_MAD", ""))
    return driver is not None and driver.uplink == "vxlan"


def _fitting_mtu(link: Mapping[str, str]) -> int:
    """Return the largest packet that a link's VLAN or VXLAN device is sure to carry.

    Hosts verify an MTU above Ethernet's default. Otherwise PHYDEV may have just that default.
    """
    driver = DRIVERS.get(link.get("VN_MAD", ""))
    if driver is None or not driver.uplink:
        return ETHERNET_MTU
    conf = OPTIONS.read(link.get("CONF", ""), dict[str, str]())
    given = link.get("MTU") or conf.get(f"{driver.uplink}_mtu", "")
    wanted = types.Integer().read(given, 0) or ETHERNET_MTU
    if wanted > ETHERNET_MTU or not is_tunnelled(link):
        return wanted
    has_inner_tag = driver.uplink_id != "VLAN_ID" and {"VLAN_ID", "VLAN_TAGGED_ID"} & link.keys()
    tags = bool(has_inner_tag) + ("CVLANS" in link)
    return min(wanted, ETHERNET_MTU - VXLAN_HEADERS - tags * _TAG_BYTES)
