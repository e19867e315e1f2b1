"""Derives the subnets and MTUs of a gateway's networks, and the settings that its guests get."""

import re
from collections.abc import Iterable, Mapping
from ipaddress import IPv4Address, IPv4Network
from itertools import pairwise

from oned.agent.protocol.links import ETHERNET_MTU, Link, Tags
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.resources.networks import guest_settings, links
from oned.resources.networks.gateways import Gateways
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import Lease, Range
from oned.resources.vm_sets.vrouters.gateway_differences import Wire
from oned.resources.vms.network import nic_links
from oned.template import types

Items = Mapping[str, str]

_USUAL_PREFIX = 24
"""What guests assume without NETWORK_MASK."""
_WIDEST_PREFIX = 8
_LABEL_MAX = 63
_MTU = types.Integer(68, 65535)
_DHCP_MTU, _IPV6_MTU = 576, 1280
"""The smallest MTUs with which they work."""


def label(name: str) -> str:
    """Reduce a name to a DNS label. The result is empty if it has no ASCII letter or digit."""
    return re.sub("[^a-z0-9]+", "-", name.lower()).strip("-")[:_LABEL_MAX].rstrip("-")


def served(network: Network) -> list[Range]:
    """Return the ranges in which each lease has an IPv4 address of its own."""
    return [it for it in network.ranges if it.ip is not None and not it.is_shared]


def subnet(network: Network, range_id: int, address: str, *others: Range) -> IPv4Network:
    """Return the subnet of an address in a range.

    Without NETWORK_MASK, it is the smallest of at least 256 addresses that has the ``others``.
    """
    if mask := types.MASK.read(network.attribute(range_id, "NETWORK_MASK"), None):
        return IPv4Network(f"{address}/{mask}", strict=False)
    own = int(IPv4Address(address))
    bits = max(((own ^ end).bit_length() for end in _ends(others)), default=0)
    return IPv4Network((own, min(_USUAL_PREFIX, 32 - bits)), strict=False)


def _ends(parts: Iterable[Range]) -> list[int]:
    """Return the first and the last IPv4 address of each range."""
    return [end for it in parts if it.ip is not None for end in (it.ip, it.ip + it.size - 1)]


def mtu(network: Network, range_id: int) -> int:
    """Return the MTU that a range's guests have."""
    settings = guest_settings.of(network, range_id, links.of(network, range_id))
    return _MTU.read(settings.get(guest_settings.MTU, ""), 0) or ETHERNET_MTU


def segment(network: Network, range_id: int) -> tuple[str, ...]:
    """Return what two ranges have in common if their guests reach each other without a router."""
    link = links.of(network, range_id)
    return link["BRIDGE"], link.get("VLAN_ID", ""), link.get("VLAN_TAGGED_ID", "")


def wire(bridge: str, link: Link | None, tags: Tags | None) -> Wire:
    """Return what a host connects a side with these settings to."""
    options = link["uplink"]["options"] if link and link["uplink"] else []
    numbers = {types.Integer().read(value, 0) for name, value in pairwise(options) if name == "id"}
    return Wire(bridge, tuple(sorted({*numbers, tags["vlan"] if tags else 0} - {0})))


def wire_of(network: Network, range_id: int) -> Wire:
    """Return what a host connects the guests of a range to."""
    items = {**links.of(network, range_id), "NETWORK_ID": str(network.oid)}
    return wire(items["BRIDGE"], nic_links.link(items), nic_links.tags(items))


def is_host_only(network: Network, range_id: int) -> bool:
    """Return True if a range has a generated bridge that leads to no other host."""
    link = links.of(network, range_id)
    return "PHYDEV" not in link and link["BRIDGE"] == f"onebr{network.oid}"


def offered(network: Network, inside: Items, outside: Items | None) -> dict[str, str]:
    """Return the GATEWAY_SETTINGS of a network that has none, given its gateway's NICs."""
    range_id = int(inside["VROUTER_AR_ID"])
    own = subnet(network, range_id, inside["VROUTER_IP"], *served(network))
    settings = {
        "DNS": inside["VROUTER_IP"],
        "NETWORK_ADDRESS": str(own.network_address),
        "NETWORK_MASK": str(own.netmask),
        "SEARCH_DOMAIN": f"{label(network.name) or f'network-{network.oid}'}.internal",
    }
    if outside:
        settings["GATEWAY"] = inside["VROUTER_IP"]
        if "VROUTER_IP6" in inside and outside.keys() & {"VROUTER_IP6", "VROUTER_IP6_GLOBAL"}:
            settings["GATEWAY6"] = inside["VROUTER_IP6"]
    return settings


def check_inside(network: Network, inside: Items, *, has_outside: bool) -> IPv4Network:
    """Return a gateway's subnet. Refuse a network that it could not serve completely."""
    range_id = int(inside["VROUTER_AR_ID"])
    address = inside["VROUTER_IP"]
    own = subnet(network, range_id, address, *served(network))
    if IPv4Address(address) in (own.network_address, own.broadcast_address):
        raise action_error(
            f"A gateway cannot have {address}, the first or last address of {own}. Let the address"
            " range begin at the next one",
            attribute="AR/IP",
        )
    for part in served(network):
        is_within = all(IPv4Address(end) in own for end in _ends([part]))
        if not is_within or own.prefixlen < _WIDEST_PREFIX:
            raise action_error(
                f"A gateway serves one subnet, and address range {part.id} does not fit in that of"
                f" {address}. Change the range or NETWORK_MASK",
                attribute="AR/IP",
            )
        if segment(network, part.id) != segment(network, range_id):
            raise action_error(
                f"A gateway serves one bridge and VLAN, and address range {part.id} has another",
                attribute="AR/VLAN_ID",
            )
        if has_outside and (named := network.attribute(part.id, "GATEWAY")) not in ("", address):
            raise action_error(
                f"GATEWAY is {named}, but the network's gateway has {address}. Remove GATEWAY",
                attribute="GATEWAY",
            )
    return own


def check_guest_settings(call: Call, network: Network, inside: Items) -> None:
    """Refuse an MTU that is too small for a gateway. Warn of settings that DHCP will not give."""
    range_id = int(inside["VROUTER_AR_ID"])
    link = links.of(network, range_id)
    given = types.Integer().read(network.attribute(range_id, guest_settings.MTU), 0)
    carried = types.Integer().read(link.get("MTU", ""), 0)
    has_ipv6 = any(key.startswith("VROUTER_IP6") for key in inside)
    least, user = (_IPV6_MTU, "IPv6") if has_ipv6 else (_DHCP_MTU, "DHCP")
    for name, value in ((guest_settings.MTU, given), ("MTU", carried)):
        if 0 < value < least:
            raise action_error(
                f"{name} is {value}, but the gateway needs at least {least} for {user}",
                attribute=name,
            )
    if given > (carried or ETHERNET_MTU):
        call.warn(
            f"GUEST_MTU is {given}, but the network's MTU is {carried or ETHERNET_MTU}. The gateway"
            " offers no more than its bridge carries"
        )
    for name in (guest_settings.MTU, "DNS", "SEARCH_DOMAIN"):
        values = {
            it.id: it.attributes.get(name) or network.template.get(name) for it in served(network)
        }
        if others := [oid for oid, it in values.items() if it and it != values.get(range_id)]:
            call.warn(
                f"The gateway ignores the {name} of address range {others[0]}: it uses that of its"
                f" own range, {range_id}"
            )


def check_public(network: Network, lease: Lease) -> None:
    """Refuse a lease that cannot be a gateway's public address."""
    if lease.range.ip is None or lease.range.is_shared:
        raise action_error(
            f"A gateway needs an IPv4 address of its own in the network “{network.name}”",
            attribute="NETWORK_ID",
        )
    if lease.offset in Gateways(network).indexes(lease.range):
        raise action_error(
            f"The network “{network.name}” has no such free address, apart from its own GATEWAY",
            attribute="NETWORK_ID",
        )
