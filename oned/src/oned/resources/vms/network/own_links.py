"""Finds the link settings, such as VLAN_ID and MTU, in which a NIC overrides its network.

Only NICs that were imported from OpenNebula have such own values. As in OpenNebula, an update of
the network changes only the values that a NIC lacks, or that equal the network's former ones.
"""

from collections.abc import Mapping

from oned.model import activation
from oned.model.calls.call import Call
from oned.resources.networks import drivers, first_links, links
from oned.template.types import TEXT

Items = Mapping[str, str]

VERSION = "NETWORK_VERSION"
OWN_LINK = "OWN_LINK"
"""The item that lists a NIC's own settings, from the first update of its network on."""


def differing(nic: Items, link: Items) -> list[str]:
    """Return the settings that ``nic`` may override, and sets to another value than ``link``.

    It cannot override the filtering, or the VLAN or VXLAN device that all NICs of its bridge share.
    """
    driver = drivers.DRIVERS.get(nic.get("VN_MAD", ""), drivers.Driver())
    shared = (*drivers.SWITCHES, *(("PHYDEV", driver.uplink_id) if driver.uplink else ()))
    return [
        key
        for key in links.LIVE
        if key in nic and key not in shared and value(nic, key) not in ("", link.get(key))
    ]


def value(nic: Items, key: str) -> str:
    """Return a link setting of a NIC in canonical form, or "" if it is unset, off or invalid."""
    kind = drivers.INHERITED.get(key, TEXT)
    text = nic.get(key, "")
    return "" if kind.read(text, None) is None else kind.canonical(text)


def has_imported_form(nic: Items) -> bool:
    """Return False for a PCI NIC that OneZone created: only OpenNebula gives those a VN_MAD."""
    return "VN_MAD" in nic


def kept(call: Call, nic: Items, link: Items) -> list[str]:
    """Return the settings that ``nic`` keeps when it is updated with its network's new ``link``."""
    keys = differing(nic, link) if has_imported_form(nic) else []
    if not keys or activation.read(call.reader) is None:
        return []
    if VERSION in nic:
        return [key for key in keys if key in nic.get(OWN_LINK, "").split()]
    first = first_links.read(call, int(nic["NETWORK_ID"]), int(nic["AR_ID"]))
    if first is None:  # The first update recorded nothing. In doubt, do not untag a port.
        return [key for key in keys if key not in link]
    return [key for key in differing(nic, first) if key in keys]
