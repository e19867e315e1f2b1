"""Renders the files from which a gateway's dnsmasq serves DHCP, DNS and router advertisements.

Start it as ``dnsmasq --conf-file=<directory>/<CONFIG>``, with options for its user, log and PID
file. It may run on a standby too, because it answers only while the inside has its addresses.

It stores no leases: the zone's are static, and the other host renews them without knowing of them.
Every value is parsed and written anew. Names that are not valid are left out.
The files must work with every version from ``protocol.oldest.DNSMASQ``.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from ipaddress import (
    IPv4Address,
    IPv4Network,
    IPv6Address,
    IPv6Network,
    ip_address,
    ip_interface,
    ip_network,
)
from typing import NamedTuple, Union

from oned.agent.errors import Failed
from oned.agent.protocol.gateways import INSIDE, Gateway, Lease

CONFIG, LEASES, OPTIONS, NAMES = "dnsmasq.conf", "leases", "options", "names"
"""The files. dnsmasq reads all but the first again on SIGHUP, as its unprivileged user."""

DEFAULT_DOMAIN = "internal"
"""ICANN reserves it for private networks."""
LEASE_SECONDS = 3600
RENEWAL_SECONDS = 600

_LABEL = re.compile(r"(?!-)[a-z0-9-]{1,63}(?<!-)")
_SPECIAL_NAMES = ("localhost", "wpad", "isatap")
"""A VM with such a name would receive other guests' traffic."""
_DOMAINS_CHARACTERS = 180
"""With a label, a domain must fit into a name, and all domains into one DHCP option."""
_SUBNET_BITS = 64
_IPV6_MTU = 1280

_FIXED = (
    *(f"interface={INSIDE}", "except-interface=lo"),  # It ignores what arrives anywhere else.
    *("no-resolv", "no-hosts", "domain-needed", "cache-size=1000"),
    *("leasefile-ro", "dhcp-authoritative", "no-ping", "dhcp-lease-max=1000000"),
    *("dhcp-ignore=tag:!known", "dhcp-ignore-clid", "dhcp-ignore-names"),
    *("quiet-dhcp", "quiet-dhcp6", "quiet-ra"),
)

_Address = Union[IPv4Address, IPv6Address]
_Subnet = Union[IPv4Network, IPv6Network]


class _Guest(NamedTuple):
    """A validated lease, with the addresses that DHCP offers. ``name`` may be empty."""

    mac: str
    addresses: list[_Address]
    name: str


def render(gateway: Gateway, directory: str) -> dict[str, str]:
    """Return the content of each file by its name, for a dnsmasq that finds them in ``directory``.

    Raises ``Failed`` if an IP or MAC address is not valid.
    """
    try:
        subnets = _subnets(gateway["inside"]["addresses"])
        guests = [_guest(lease, subnets) for lease in gateway["leases"]]
        guests = [guest for guest in guests if guest.addresses]
        domains = _domains(gateway["domain"])
        files = {
            CONFIG: [
                *_FIXED,
                f"dhcp-hostsfile={directory}/{LEASES}",
                f"dhcp-optsfile={directory}/{OPTIONS}",
                f"addn-hosts={directory}/{NAMES}",
                *_forwarding(gateway, subnets, domains[0]),
                *_ipv4(gateway, subnets, domains),
                *_ipv6(gateway, subnets, domains, guests),
            ],
            LEASES: [_lease(guest) for guest in guests],
            OPTIONS: [f'tag:{_tag(it)},12,"{it.name}"' for it in guests if it.name],
            NAMES: [
                f"{address} {guest.name}.{domains[0]} {guest.name}"
                for guest in guests
                for address in guest.addresses
                if guest.name
            ],
        }
    except ValueError as error:
        raise Failed(f"Gateway {gateway['id']} has a bad address: {error}") from None
    return {name: "".join(f"{line}\n" for line in lines) for name, lines in files.items()}


def needs_restart(old: Mapping[str, str], new: Mapping[str, str]) -> bool:
    """Return True if SIGHUP is not enough to take a dnsmasq from the files ``old`` to ``new``.

    That includes the end of a lease: until it expired, dnsmasq would refuse its address to others.
    """
    ended = set(old.get(LEASES, "").splitlines()) - set(new[LEASES].splitlines())
    return old.get(CONFIG) != new[CONFIG] or bool(ended)


def _subnets(addresses: Sequence[str]) -> dict[_Subnet, _Address]:
    """Return the gateway's first address in each subnet. dnsmasq serves at most a /64 of IPv6."""
    subnets: dict[_Subnet, _Address] = {}
    for text in addresses:
        address = _address(text.partition("/")[0])
        length = ip_interface(text).network.prefixlen
        if isinstance(address, IPv6Address):
            length = max(length, _SUBNET_BITS)
        if isinstance(address, IPv4Address) or not address.is_link_local:
            subnets.setdefault(ip_network(f"{address}/{length}", strict=False), address)
    return subnets


def _guest(lease: Lease, subnets: Mapping[_Subnet, _Address]) -> _Guest:
    """Validate a lease, and keep its first IPv4 address and its first one in each IPv6 subnet."""
    offered: dict[_Subnet | None, _Address] = {}
    for address in map(_address, lease["addresses"]):
        subnet = next((it for it in subnets if address in it), None)
        if subnet and address != subnets[subnet]:
            offered.setdefault(subnet if isinstance(subnet, IPv6Network) else None, address)
    name = lease["name"].lower()
    is_valid = _LABEL.fullmatch(name) and name not in _SPECIAL_NAMES
    return _Guest(_mac(lease["mac"]), list(offered.values()), name if is_valid else "")


def _lease(guest: _Guest) -> str:
    """Return a guest's line in ``LEASES``.

    Its name is no field, where "ignore" or "12h" would be a keyword. As a comment, it shows that
    another VM has got the same addresses, which matters because DHCPv6 remembers the client.
    """
    ipv4 = [str(it) for it in guest.addresses if isinstance(it, IPv4Address)]
    ipv6 = [f"[{it}]" for it in guest.addresses if isinstance(it, IPv6Address)]
    line = ",".join((guest.mac, f"set:{_tag(guest)}", *ipv4, *ipv6))
    return f"{line} # {guest.name}" if ipv6 else line


def _tag(guest: _Guest) -> str:
    """Return the tag that selects a guest's own options."""
    return "nic" + guest.mac.replace(":", "")


def _domains(text: str) -> list[str]:
    """Return the valid search domains in ``text`` as far as they fit, or else the default one."""
    domains: list[str] = []
    for word in text.lower().split():
        domain = word.removesuffix(".")
        fits = len(" ".join((*domains, domain))) <= _DOMAINS_CHARACTERS
        if fits and all(map(_LABEL.fullmatch, domain.split("."))):
            domains.append(domain)
    return domains or [DEFAULT_DOMAIN]


def _forwarding(
    gateway: Gateway, subnets: Mapping[_Subnet, _Address], domain: str
) -> Iterator[str]:
    """Yield the name servers that the gateway can ask, and the domain that it keeps from them.

    Unknown names of its domain are passed on if that may be public, or have a server on the inside.
    """
    outside = gateway["outside"]
    public = [ip_interface(it).ip for it in outside["addresses"]] if outside else []
    servers = [
        server
        for server in dict.fromkeys(map(_address, gateway["name_servers"]))
        if server not in (*subnets.values(), *public)
        and not (server.is_loopback or server.is_unspecified)
        and not (server.is_multicast or server.is_link_local)
        and (any(server.version == it.version for it in public) or _is_in(server, subnets))
    ]
    yield from (f"server={server}" for server in servers)
    is_private = domain.rpartition(".")[2] == DEFAULT_DOMAIN
    if not servers or (is_private and not any(_is_in(it, subnets) for it in servers)):
        yield f"local=/{domain}/"


def _ipv4(
    gateway: Gateway, subnets: Mapping[_Subnet, _Address], domains: Sequence[str]
) -> Iterator[str]:
    """Yield the settings of DHCP. By default, dnsmasq names itself as router and name server."""
    for subnet in subnets:
        if isinstance(subnet, IPv4Network):
            yield f"dhcp-range={subnet.network_address},static,{subnet.netmask},{LEASE_SECONDS}"
    yield f"dhcp-option=option:T1,{RENEWAL_SECONDS}"
    yield f"dhcp-option-force=option:mtu,{gateway['inside']['mtu']:d}"
    yield f"dhcp-option=option:domain-name,{domains[0]}"
    yield f"dhcp-option=option:domain-search,{','.join(domains)}"
    if not _leads_out(gateway, IPv4Address):
        yield "dhcp-option=option:router"  # The guest may have a real way out on another NIC.


def _ipv6(
    gateway: Gateway,
    subnets: Mapping[_Subnet, _Address],
    domains: Sequence[str],
    guests: Sequence[_Guest],
) -> Iterator[str]:
    """Yield the settings of DHCPv6 and router advertisements, if the inside has IPv6.

    Guests are told to use SLAAC only in a subnet where that gives each one its leased address.
    """
    served = [it for it in subnets if isinstance(it, IPv6Network)]
    for subnet in served:
        derived = {_is_derived(ip, it.mac) for it in guests for ip in it.addresses if ip in subnet}
        modes = (
            "static,slaac" if derived == {True} and subnet.prefixlen == _SUBNET_BITS else "static"
        )
        yield f"dhcp-range={subnet.network_address},{modes},{subnet.prefixlen},{LEASE_SECONDS}"
    if not served:
        return
    mtu = gateway["inside"]["mtu"]
    lifetime = LEASE_SECONDS if _leads_out(gateway, IPv6Address) else 0
    yield "enable-ra"
    yield f"ra-param={INSIDE},mtu:{mtu if mtu >= _IPV6_MTU else 'off'},{RENEWAL_SECONDS},{lifetime}"
    yield f"dhcp-duid=0,{_mac(gateway['inside']['mac'])}"  # the same on both hosts
    yield f"dhcp-option=option6:dns-server,[{subnets[served[0]]}]"
    yield f"dhcp-option=option6:domain-search,{','.join(domains)}"


def _leads_out(gateway: Gateway, family: type[_Address]) -> bool:
    """Return True if the gateway has an outside address of this family."""
    outside = gateway["outside"]
    addresses = outside["addresses"] if outside else []
    return any(isinstance(ip_interface(it).ip, family) for it in addresses)


def _is_in(address: _Address, subnets: Mapping[_Subnet, _Address]) -> bool:
    return any(address in subnet for subnet in subnets)


def _is_derived(address: _Address, mac: str) -> bool:
    """Return True if SLAAC derives an IPv6 address from this MAC address (modified EUI-64)."""
    first, *rest = bytes.fromhex(mac.replace(":", ""))
    return address.packed[8:] == bytes((first ^ 2, *rest[:2], 0xFF, 0xFE, *rest[2:]))


def _address(text: str) -> _Address:
    """Parse an IP address, and drop its scope, which could be any text."""
    return ip_address(ip_address(text).packed)


def _mac(text: str) -> str:
    """Return a MAC address in lower case, or raise ``ValueError``."""
    if not re.fullmatch(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}", text.lower()):
        raise ValueError(f"{text!r} is not a MAC address")
    return text.lower()
