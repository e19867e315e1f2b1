"""Released functions of the floating IP's hook, from when it read and ran ``ip`` commands."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from ipaddress import IPv4Address, IPv6Address, IPv6Interface, ip_interface
from typing import Any

from oned.errors import HookError
from oned.leader_hooks import neighbours, netlink
from oned.leader_hooks.addresses import Request
from oned.leader_hooks.resident import Side

Links = Sequence[Mapping[str, Any]]
"""The output of ``ip -j address show``."""

_ETHERNET_BYTES = 6


def frames(mac: str, address: IPv4Address | IPv6Address) -> list[bytes]:
    hardware = bytes.fromhex(mac.replace(":", ""))
    if len(hardware) != _ETHERNET_BYTES:
        raise ValueError(f"{mac!r} is no Ethernet address")
    return neighbours.announcements(hardware, address)


def hardware_address(interface: str, links: Links | None = None) -> str | bytes | None:
    """Return text from ``links``, or else the bytes that the kernel has."""
    if links is None:
        return netlink.hardware_address(interface)
    link = _link(interface, links) or {}
    return str(link["address"]) if link.get("link_type") == "ether" else None


def plan_addresses(request: Request, links: Links) -> list[tuple[str, ...]]:
    commands: list[tuple[str, ...]] = []
    for floating in request.addresses:
        link = _link(floating.interface, links)
        device = ("dev", floating.interface)
        found = [it for it in (link or {}).get("addr_info", ()) if "local" in it]
        present = [ip_interface(f"{it['local']}/{it['prefixlen']}") for it in found]
        if request.side is Side.FOLLOWER:
            own = (it for it in present if it.ip == floating.address.ip)
            commands += [("address", "del", str(it), *device) for it in own]
        elif link is None:
            raise HookError(f"interface {floating.interface} does not exist")
        elif floating.address not in present:
            extra = ["nodad"] if isinstance(floating.address, IPv6Interface) else []
            commands.append(("address", "add", str(floating.address), *device, *extra))
    return commands


def _link(interface: str, links: Links) -> Mapping[str, Any] | None:
    return next((it for it in links if it.get("ifname") == interface), None)
