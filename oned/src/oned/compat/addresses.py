"""Functions that earlier releases exported for moving the floating IP with ``ip`` commands."""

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
    """Return the Ethernet frames that announce ``address`` at ``mac`` to the neighbours.

    Raise ``ValueError`` if ``mac`` is not an Ethernet address.
    """
    hardware = bytes.fromhex(mac.replace(":", ""))
    if len(hardware) != _ETHERNET_BYTES:
        raise ValueError(f"{mac!r} is no Ethernet address")
    return neighbours.announcements(hardware, address)


def hardware_address(interface: str, links: Links | None = None) -> str | bytes | None:
    """Return an interface's Ethernet address, or None if it has none.

    With ``links``, the output of ``ip -j address show``, it is text from there. Otherwise it is
    bytes from the kernel.
    """
    if links is None:
        return netlink.hardware_address(interface)
    link = _link(interface, links) or {}
    return str(link["address"]) if link.get("link_type") == "ether" else None


def plan_addresses(request: Request, links: Links) -> list[tuple[str, ...]]:
    """Return the ``ip`` commands that add missing floating IPs or, on a follower, remove them.

    Raise ``HookError`` if an address is to be added to an interface that is not in ``links``.
    """
    commands: list[tuple[str, ...]] = []
    for floating in request.addresses:
        link = _link(floating.interface, links)
        device = ("dev", floating.interface)
        infos = [info for info in (link or {}).get("addr_info", ()) if "local" in info]
        present = [ip_interface(f"{info['local']}/{info['prefixlen']}") for info in infos]
        if request.side is Side.FOLLOWER:
            assigned = (address for address in present if address.ip == floating.address.ip)
            commands += [("address", "del", str(address), *device) for address in assigned]
        elif link is None:
            raise HookError(f"interface {floating.interface} does not exist")
        elif floating.address not in present:
            extra = ["nodad"] if isinstance(floating.address, IPv6Interface) else []
            commands.append(("address", "add", str(floating.address), *device, *extra))
    return commands


def _link(interface: str, links: Links) -> Mapping[str, Any] | None:
    """Return an interface's entry in the output of ``ip -j address show``, or None."""
    return next((it for it in links if it.get("ifname") == interface), None)
