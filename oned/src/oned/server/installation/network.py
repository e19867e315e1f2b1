"""Chooses the floating IP's interface, and a new server's own address and names.

``observe_interfaces``, ``source_address`` and ``own_hosts`` read the machine; the rest is pure.
"""

import re
import socket
from collections.abc import Mapping, Sequence
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_interface

from oned.base.errors import JoinError
from oned.config.kinds import is_host
from oned.leader_hooks import netlink
from oned.leader_hooks.addresses import Floating, Interface

type Interfaces = Mapping[str, Sequence[Interface]]
"""The addresses of each of a machine's network interfaces."""

HOSTS_MAX = 64
"""The most names and addresses of its own machine that a server's certificate gets."""

_SMALLEST_WITH_BROADCAST = 4
_DISCARD_PORT = 9


def observe_interfaces() -> Interfaces:
    """Return this machine's interfaces with their addresses."""
    return {
        name: [present.address for present in netlink.list_addresses(name) or ()]
        for _, name in socket.if_nameindex()
    }


def place_floating(text: str, interface: str | None, interfaces: Interfaces) -> Floating:
    """Parse a floating IP, and find its interface and prefix length where they are not given.

    Raises:
        JoinError: the address is unusable, or this machine's networks do not tell what is missing.
    """
    try:
        given = ip_interface(text.strip().strip("[]"))
    except ValueError:
        raise JoinError(
            f'"{text}" is not an IP address: give the floating IP, such as 192.0.2.10'
        ) from None
    ip = given.ip
    if ip.is_loopback or ip.is_multicast or ip.is_link_local or ip.is_unspecified or "%" in text:
        raise JoinError(f"{text} cannot be a floating IP, since other machines cannot reach it")
    name = choose_interface(given, interface, interfaces)
    if "/" not in text:
        lengths = [own.network.prefixlen for own in interfaces[name] if ip in own.network]
        if not lengths:
            raise JoinError(
                f"{name} has no address in the network of {ip}: add its prefix length, such as"
                f" {ip}/{24 if isinstance(ip, IPv4Address) else 64}"
            )
        given = ip_interface((ip, max(lengths)))
    network = given.network
    has_broadcast = (
        isinstance(ip, IPv4Address) and network.num_addresses >= _SMALLEST_WITH_BROADCAST
    )
    if has_broadcast and ip in (network.network_address, network.broadcast_address):
        raise JoinError(f"{ip} is the first or last address of {network}, which no machine can use")
    return Floating(name, given)


def choose_interface(
    floating: Interface, given: str | None, interfaces: Interfaces, usual: str = ""
) -> str:
    """Return the interface for a floating IP: ``given``, the one in its network, or ``usual``.

    ``usual`` is the interface on the zone's other servers.

    Raises:
        JoinError: there is no such interface, or several fit equally well.
    """
    if given is not None:
        if given not in interfaces:
            raise JoinError(f"this machine has no interface {given}. It has {describe(interfaces)}")
        return given
    fitting = [
        name
        for name, addresses in interfaces.items()
        if any(floating.ip in own.network for own in addresses)
    ]
    if len(fitting) == 1:
        return fitting[0]
    if usual in (fitting or interfaces):
        return usual
    cause = f"{' and '.join(fitting)} are both" if fitting else "no interface of this machine is"
    raise JoinError(
        f"{cause} in the network of the floating IP {floating.ip}. Check the address, or name the"
        f" interface with --interface. This machine has {describe(interfaces)}"
    )


def describe(interfaces: Interfaces) -> str:
    """Return a list of the interfaces with their addresses, for a message."""
    described = [
        " ".join((name, *(str(own) for own in addresses if not own.ip.is_link_local)))
        for name, addresses in interfaces.items()
        if not any(own.ip.is_loopback for own in addresses)
    ]
    return "; ".join(described[:HOSTS_MAX]) or "only loopback"


def require_unassigned(floating: Floating, interfaces: Interfaces) -> None:
    """Raise ``JoinError`` if this machine has the floating IP, which the hook would take away."""
    ip = floating.address.ip
    for name, addresses in interfaces.items():
        if any(own.ip == ip for own in addresses):
            raise JoinError(
                f"{ip} is taken: it is this machine's own address on {name}. The floating IP moves"
                " between the servers, so it must be an address that no machine has"
            )


def neighbour_of(floating: Floating, interfaces: Interfaces) -> str:
    """Return the interface's own address in the floating IP's network, or ""."""
    ip = floating.address.ip
    own = (own.ip for own in interfaces[floating.interface] if ip in own.network and own.ip != ip)
    return str(next(own, ""))


def source_address(host: str) -> str:
    """Return the address from which this machine reaches ``host``, or "". Nothing is sent."""
    with suppress(OSError):
        for family, kind, _, _, address in socket.getaddrinfo(
            host, _DISCARD_PORT, type=socket.SOCK_DGRAM
        ):
            with suppress(OSError), socket.socket(family, kind) as probe:
                probe.connect(address)
                return str(probe.getsockname()[0])
    return ""


def own_hosts(name: str, host: str, interfaces: Interfaces) -> tuple[str, ...]:
    """Return the names and addresses by which clients may call the server ``name`` at ``host``."""
    names = (host, name, socket.gethostname(), socket.getfqdn(), "localhost", "127.0.0.1", "::1")
    addresses = (
        str(own.ip) for each in interfaces.values() for own in each if not own.ip.is_link_local
    )
    return tuple(dict.fromkeys(filter(is_certifiable, (*names, *addresses))))[:HOSTS_MAX]


def is_certifiable(host: str) -> bool:
    """Return True if a certificate can name ``host``."""
    return is_host(host) and re.fullmatch(r"[A-Za-z0-9_.:-]{1,253}", host) is not None


def as_ip(host: str) -> IPv4Address | IPv6Address | None:
    """Return ``host`` as an IP address, or None if it is a name."""
    try:
        return ip_address(host)
    except ValueError:
        return None


def with_port(host: str, port: int) -> str:
    """Return ``host:port``, with brackets around an IPv6 address."""
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
