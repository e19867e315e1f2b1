"""Derives a NIC's bridge, VLAN and bandwidth settings from its network, and passes them to
hosts.

These are its *link settings*. NIC_DEFAULT is the VM's attribute with defaults for all of its NICs.
"""

from collections.abc import Collection, Mapping
from ipaddress import IPv4Address
from zlib import crc32

from oned.agent.protocol.links import ETHERNET_MTU, Link, Tags, Uplink
from oned.config.restricted import BANDWIDTH_LIMITS
from oned.model.calls.call import Call
from oned.model.common import checks
from oned.resources.networks import bandwidth, drivers, links, trunks, updates
from oned.resources.networks.drivers import DRIVERS, OPEN_VSWITCH, OPTIONS
from oned.resources.networks.model import Network
from oned.resources.vms.network import own_links
from oned.resources.vms.network.own_links import OWN_LINK
from oned.template import types

Items = Mapping[str, str]

VERSION = own_links.VERSION
OWN_LIMITS = "OWN_LIMITS"
"""The directions in which a NIC has bandwidth limits of its own, which updates leave alone."""

DERIVED = (*links.FIXED, *links.LIVE, VERSION, OWN_LIMITS, OWN_LINK, trunks.UNTAGGED)
"""Never taken from a VM's template: the right to use one network opens no other link."""

_NAME_MAX = 15
_UNTAGGED_VLAN = "0"
_MULTICAST = range(0xE000_0000, 0xF000_0000)


def inherited(call: Call, network: Network, nic: Items, given: Items) -> dict[str, str]:
    """Return a copy of a leased NIC with its network's link settings and its bandwidth limits.

    ``given`` is the NIC as the user wrote it, without NIC_DEFAULT. Limits in ``given`` override the
    network's. Anybody may set limits in NIC_DEFAULT, so those apply only where the network has
    none. Raises ``Failure`` for invalid limits.
    """
    own = [key for key in BANDWIDTH_LIMITS if key in given]
    link = _current(call, network, nic)
    items = {**nic, **link, **_limits(link, nic), **{key: given[key] for key in own}}
    if bandwidth.limits(items) or bandwidth.limits(link):
        items |= own_limits(nic, own)
    bandwidth.check(items)
    return checks.given(items)


def own_limits(nic: Items, keys: Collection[str]) -> dict[str, str]:
    """Return {"OWN_LIMITS": directions} for a NIC that now sets the bandwidth limits ``keys``.

    OWN_LIMITS lists the directions, INBOUND and OUTBOUND, in which the NIC overrides its network's
    limits. Those that the NIC already lists are kept.
    """
    directions = {*nic.get(OWN_LIMITS, "").split(), *map(_direction, keys)}
    return {OWN_LIMITS: " ".join(sorted(directions))}


def _limits(link: Items, defaults: Items) -> dict[str, str]:
    """Return the network's bandwidth limits, or ``defaults`` for a direction in which it has none.

    The two are never mixed within a direction: a large default burst would lift the network's
    limit.
    """
    limited = {direction.upper() for direction in bandwidth.limits(link)}
    return {
        key: (link if _direction(key) in limited else defaults).get(key, "")
        for key in BANDWIDTH_LIMITS
    }


def _direction(key: str) -> str:
    """Return INBOUND or OUTBOUND for the name of a bandwidth limit, such as INBOUND_AVG_BW."""
    return key.partition("_")[0]


def _current(call: Call, network: Network, nic: Items) -> dict[str, str]:
    """Return the network's current link settings for the NIC's address range, with their
    version.
    """
    number = updates.version(call, network.oid)
    link = links.of(network, int(nic["AR_ID"]))
    return link | trunks.items(call, network, link) | {VERSION: str(number or "")}


def updated(call: Call, network: Network, nic: Items, defaults: Items) -> dict[str, str]:
    """Return a copy of a NIC, alias or PCI NIC, updated with the network's current link settings.

    ``defaults`` is the VM's NIC_DEFAULT. See ``relinked`` for the settings that the NIC keeps. A
    NIC whose address range is gone is copied unchanged.
    """
    if not network.find_range(int(nic["AR_ID"])):
        return dict(nic)
    link = _current(call, network, nic)
    return relinked(nic, link, defaults, own_links.kept(call, nic, link))


def relinked(nic: Items, link: Items, defaults: Items, own: Collection[str]) -> dict[str, str]:
    """Return a copy of a NIC, alias or PCI NIC with the settings of ``link``, except for ``own``.

    ``defaults`` is the VM's NIC_DEFAULT. The NIC also keeps its bridge and its own bandwidth
    limits. If ``link`` has another bridge or kind of driver, only limits and filtering are
    updated. A PCI NIC gets only VLAN_ID.
    """
    if "PCI_ID" in nic:
        if "VLAN_ID" in own or nic.get("VLAN_ID") == link.get("VLAN_ID"):
            return dict(nic)
        # With a version, the inherited ID is not taken for an imported NIC's own.
        keys = ("VLAN_ID", VERSION) if own_links.has_imported_form(nic) else ("VLAN_ID",)
        return checks.given({**nic, **{key: link.get(key, "") for key in keys}})
    own_directions = nic.get(OWN_LIMITS, "")
    limits = _limits(link, defaults)
    items = dict(nic) | {
        key: value for key, value in limits.items() if _direction(key) not in own_directions
    }
    items[trunks.UNTAGGED] = link.get(trunks.UNTAGGED, "")
    if follows(nic, link):
        items |= {key: link.get(key, "") for key in (*links.LIVE, VERSION) if key not in own}
        items[OWN_LINK] = " ".join(own)
    # A NIC that names groups is filtered also where its network has yet to decide.
    items |= {key: link.get(key) or nic.get(key, "") for key in drivers.SWITCHES}
    return checks.given(items)


def follows(nic: Items, link: Items) -> bool:
    """Return True if a NIC has the bridge of ``link``, and a driver that uses the same VLAN IDs.

    OpenNebula lets a network change to any driver, while its NICs keep the former one.
    """
    driver = DRIVERS[link["VN_MAD"]]
    own_driver = DRIVERS.get(nic.get("VN_MAD", ""), driver)
    return link["BRIDGE"] == nic.get("BRIDGE") and driver.is_compatible(own_driver)


def link(nic: Items) -> Link | None:
    """Return the uplink, MTU and bridge options for a NIC's host, or None if a bridge suffices."""
    driver = DRIVERS[nic["VN_MAD"]]
    conf = OPTIONS.read(nic.get("CONF", ""), dict[str, str]())
    mtu = types.Integer().read(nic.get("MTU") or conf.get(f"{driver.uplink}_mtu", ""), 0)
    version = types.Integer().read(nic.get(VERSION, ""), 0)
    if not (driver.ids or "PHYDEV" in nic or version or mtu > ETHERNET_MTU):
        return None
    if version and driver.uplink and "MTU" in nic.get(OWN_LINK, "").split():
        version -= 1  # Hosts prefer newer links, so its neighbours keep the network's MTU.
    options = OPTIONS.read(nic.get("OVS_BRIDGE_CONF", ""), dict[str, str]())
    return Link(
        network=nic["NETWORK_ID"],
        version=version,
        uplink=uplink(nic),
        mtu=mtu or ETHERNET_MTU,
        keeps_bridge=not driver.uplink or checks.is_yes(conf, "keep_empty_bridge"),
        bridge_options=[f"{name}={value}" for name, value in options.items()],
    )


def uplink(nic: Items) -> Uplink | None:
    """Describe the physical, VLAN or VXLAN device that connects a NIC's bridge; None without
    one.
    """
    driver = DRIVERS[nic["VN_MAD"]]
    phydev = nic.get("PHYDEV", "")
    device = Uplink(name=phydev, kind=driver.uplink, phydev=phydev, options=[], is_routed=False)
    if not driver.uplink:
        return device if phydev else None
    number = nic[driver.uplink_id]
    device["name"] = f"{phydev}.{number}"
    options = {"id": number}
    if len(device["name"]) > _NAME_MAX:
        device["name"] = f"v{crc32(phydev.encode()) >> 12:05x}.{number}"
    if driver.uplink == "vxlan":
        conf = OPTIONS.read(nic.get("CONF", ""), dict[str, str]())
        conf |= {key.lower(): value for key, value in nic.items() if key in links.LIVE}
        options |= {"ttl": conf.get("vxlan_ttl", "16"), "dstport": "8472"}
        if conf.get("vxlan_mode") == "evpn":
            device["is_routed"] = conf.get("vxlan_tep") == "local_ip"
        else:
            group = int(IPv4Address(conf.get("vxlan_mc", "239.0.0.0"))) + int(number)
            options["group"] = str(IPv4Address(_MULTICAST[group % len(_MULTICAST)]))
    options |= OPTIONS.read(nic.get("IP_LINK_CONF", ""), dict[str, str]())
    words = [word for pair in options.items() for word in pair if word]
    device["options"] = [{"true": "on", "false": "off"}.get(word, word) for word in words]
    return device


def is_untagged(nic: Items) -> bool:
    """Return True if a NIC's port passes only untagged frames, and is in no VLAN."""
    return trunks.UNTAGGED in nic and (trunks.lacks_vlans(nic) or trunks.passes_tags(nic))


def tags(nic: Items) -> Tags | None:
    """Return the VLAN settings of a NIC's Open vSwitch port, or None if it is on another bridge."""
    if nic.get("BRIDGE_TYPE") != OPEN_VSWITCH:
        return None
    return Tags(
        vlan=drivers.ID.read(nic.get("VLAN_ID", ""), 0),
        trunks=_UNTAGGED_VLAN if is_untagged(nic) else nic.get("VLAN_TAGGED_ID", ""),
        inner=nic.get("CVLANS", ""),
        outer_type=nic.get("QINQ_TYPE", "802.1q"),
    )


def first_tag(port: Tags) -> int | None:
    """Return the VLAN with which libvirt creates an Open vSwitch port; None to allow all VLANs.

    That is the port's own VLAN, or else the first one of its trunk, where 0 stands for untagged
    frames. The host's agent sets the complete tags afterwards.
    """
    if port["trunks"] == _UNTAGGED_VLAN:
        return port["vlan"]
    spans = drivers.TRUNKS.read(port["trunks"], ())
    return port["vlan"] or next((span.start for span in spans), None)
