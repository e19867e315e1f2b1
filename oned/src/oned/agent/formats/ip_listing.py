"""Parses the JSON in which ``ip`` lists a host's interfaces, addresses and routes."""

from __future__ import annotations

import json
from ipaddress import ip_address, ip_network
from typing import Any, NamedTuple

_ZEROCONF_METRIC = 1000
"""The lowest metric of the default routes that avahi and dhcpcd give to unconfigured links."""


class Device(NamedTuple):
    """A network interface's place among the others, and the host's own use of it.

    Attributes:
        kind: its type in ``ip link``; empty for a physical one.
        master: the bridge or bond that it is a port of.
        parent: the interface that it is stacked on, or a veth's peer on this host.
        vlan: the ID of a VLAN device, else 0.
        use: describes one address or route of the host on it. Link-local ones do not count.
    """

    kind: str
    mtu: int
    master: str = ""
    parent: str = ""
    vlan: int = 0
    use: str = ""


def devices(addresses: str, routes: str) -> dict[str, Device]:
    """Return the host's interfaces by name.

    The arguments are the output of ``ip -json -details address`` and of
    ``ip -json route show table all``.
    """
    routed: dict[str, str] = {}
    for route in filter(_is_configured, json.loads(routes)):
        for hop in route.get("nexthops", [route]):
            routed.setdefault(hop.get("dev", ""), f"a route of the host ({route['dst']})")
    return {
        link["ifname"]: _device(link, routed.get(link["ifname"], ""))
        for link in json.loads(addresses)
    }


def _device(link: dict[str, Any], route: str) -> Device:
    """Convert one listed interface. ``route`` describes a route through it, or is empty."""
    details = link.get("linkinfo", {})
    kind = details.get("info_kind", "")
    settings = details.get("info_data", {})
    addresses = [
        address["local"]
        for address in link.get("addr_info", ())
        if address.get("family") in ("inet", "inet6")
        and not ip_address(address["local"]).is_link_local
    ]
    return Device(
        kind=kind,
        mtu=link["mtu"],
        master=link.get("master", ""),
        parent=link.get("link") or settings.get("link", ""),
        vlan=settings.get("id", 0) if kind == "vlan" else 0,
        use=f"an address of the host ({addresses[0]})" if addresses else route,
    )


def _is_configured(route: dict[str, Any]) -> bool:
    """Return True for a unicast route, except those that a spare interface gets by being up."""
    if route.get("type", "unicast") != "unicast" or route.get("protocol") in ("kernel", "ra"):
        return False
    if route.get("dst") == "default":
        return route.get("scope") != "link" or route.get("metric", 0) < _ZEROCONF_METRIC
    try:
        destination = ip_network(route.get("dst", ""), strict=False)
    except ValueError:  # another address family, such as MPLS
        return False
    return not (destination.is_link_local or destination.is_multicast)
