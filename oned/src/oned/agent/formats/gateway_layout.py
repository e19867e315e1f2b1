"""Derives a gateway's names and addresses on a host, and validates its wanted state."""

from __future__ import annotations

import hashlib
import re
from ipaddress import IPv6Address, ip_address, ip_interface, ip_network

from oned.agent.errors import Failed
from oned.agent.protocol.gateways import INSIDE, OUTSIDE, PORT_PREFIX, Forward, Gateway, Side

CONTROL_ADDRESSES = ("169.254.255.1", "169.254.255.2")
"""The address of each rank on the control links. RFC 3927 keeps this block from being assigned."""
ACTIVE_ADDRESS = "169.254.255.3"
ACTIVE_LABEL = "lo:active"
"""keepalived puts ``ACTIVE_ADDRESS`` under this label while the gateway is active."""

_ID_MAX = 10**9 - 1
"""An interface's name has at most 15 characters."""
_PORTS = range(1, 65536)
_MTUS = range(68, 65536)
_RATES = range(1, 2**32)
_IPV6_MTU_MIN = 1280


def namespace(gateway_id: int) -> str:
    """Return the name of a gateway's network namespace."""
    return f"{PORT_PREFIX}{gateway_id}"


def loose_end(port: str) -> str:
    """Return the name of a port's other end, until the keeper takes it into the namespace."""
    return port[:-1] + port[-1].upper()


def sides(gateway: Gateway) -> dict[str, Side]:
    """Return the sides that a gateway has, by the names of their interfaces."""
    outside = gateway["outside"]
    return {INSIDE: gateway["inside"], **({OUTSIDE: outside} if outside else {})}


def control_link(side: str) -> str:
    """Return the name of a side's control link."""
    return f"vrrp-{side}"


def control_addresses(gateway: Gateway) -> tuple[str, str]:
    """Return this host's address on the control links, and its peer's."""
    return CONTROL_ADDRESSES[gateway["rank"]], CONTROL_ADDRESSES[1 - gateway["rank"]]


def control_mac(gateway: Gateway, host: int, side: str) -> str:
    """Return the MAC address of a host's control link: private, and not from a zone's pool."""
    seed = f"{gateway['id']} {gateway['inside']['mac']} {host} {side}"
    return "0e:" + hashlib.sha256(seed.encode()).digest()[:5].hex(":")


def addresses(side: Side, version: int) -> list[str]:
    """Return a side's addresses of one IP version, without their prefix lengths."""
    return [str(it.ip) for it in map(ip_interface, side["addresses"]) if it.version == version]


def subnets(side: Side, version: int) -> list[str]:
    """Return a side's subnets of one IP version."""
    parsed = map(ip_interface, side["addresses"])
    return sorted({str(it.network) for it in parsed if it.version == version})


def link_local(mac: str) -> str:
    """Return the IPv6 link-local address that belongs to a MAC address."""
    octets = bytes.fromhex(mac.replace(":", ""))
    suffix = bytes([octets[0] ^ 2]) + octets[1:3] + b"\xff\xfe" + octets[3:]
    return str(IPv6Address(b"\xfe\x80" + bytes(6) + suffix))


def check(gateway: Gateway) -> None:
    """Raise ``Failed`` unless all that goes into commands and configurations is well-formed.

    ``formats.dnsmasq`` checks the leases and names itself.
    """
    try:
        _require(_is_in(gateway["id"], range(_ID_MAX + 1)), f"the ID is not from 0 to {_ID_MAX}")
        _require(_is_in(gateway["rank"], range(2)), "the rank is neither 0 nor 1")
        _require(gateway["peer"] != gateway["host"], "the host is its own peer")
        for side in sides(gateway).values():
            _check_side(side)
        for forward in gateway["forwards"]:
            _check_forward(gateway, forward)
    except (ValueError, TypeError, KeyError, AttributeError) as error:
        raise Failed(f"The gateway's settings are invalid: {error}") from error


def networks(texts: list[str]) -> list[str]:
    """Return addresses and networks as sorted CIDR networks. Raise ``Failed`` for anything else."""
    try:
        return sorted({str(ip_network(_plain(text), strict=False)) for text in texts})
    except (ValueError, TypeError) as error:
        raise Failed(f"A protected address is invalid: {error}") from error


def _check_side(side: Side) -> None:
    """Raise ``ValueError`` unless a side's MAC address, MTU, addresses and limits are usable."""
    is_unicast = re.fullmatch(r"[\da-f][02468ace](:[\da-f]{2}){5}", side["mac"].lower(), re.ASCII)
    _require(is_unicast, f"{side['mac']!r} is not a unicast MAC address")
    _require(_is_in(side["mtu"], _MTUS), f"{side['mtu']!r} is not an MTU")
    for text in side["addresses"]:
        if ":" in str(ip_interface(_plain(text))):
            _require(side["mtu"] >= _IPV6_MTU_MIN, f"IPv6 needs an MTU of {_IPV6_MTU_MIN}")
    for text in side["next_hops"]:
        ip_address(_plain(text))
    for rates in side.get("limits", {}).values():
        is_valid = "average" in rates and all(_is_in(it, _RATES) for it in rates.values())
        _require(is_valid, f"{rates!r} is not a bandwidth limit")


def _check_forward(gateway: Gateway, forward: Forward) -> None:
    """Raise ``ValueError`` unless a forward leads from an outside address to an inside one."""
    public, target = ip_address(_plain(forward["address"])), ip_address(_plain(forward["target"]))
    outside = gateway["outside"]
    is_own = outside and str(public) in addresses(outside, public.version)
    _require(is_own, f"the forwarded address {public} is not the gateway's")
    inside = map(ip_network, subnets(gateway["inside"], public.version))
    _require(any(target in it for it in inside), f"{public} cannot be forwarded to {target}")
    if (protocol := forward["protocol"]) != "all":
        _require(protocol in ("tcp", "udp"), f"{protocol!r} is not a protocol")
        first, last, start = forward["first"], forward["last"], forward["target_port"]
        is_valid = all(_is_in(it, _PORTS) for it in (first, last, start, start + last - first))
        _require(is_valid and first <= last, f"{first}-{last} to {start} are not port ranges")


def _is_in(value: object, allowed: range) -> bool:
    """Return True if a value is an integer of a range. ``in`` also admits 1.0 and True."""
    return type(value) is int and value in allowed


def _plain(text: str) -> str:
    """Return an address unchanged, or raise ``ValueError``. A scope could be any text."""
    _require(re.fullmatch(r"[\da-fA-F.:/]+", text, re.ASCII), f"{text!r} is not an IP address")
    return text


def _require(condition: object, fault: str) -> None:
    if not condition:
        raise ValueError(fault)
