"""Address ranges, as a network's body stores them. Their cost does not depend on their size.

Addresses are integers here.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import NamedTuple, Self

from oned.model.calls.failures import internal_error
from oned.resources.networks import ipv6
from oned.template import Vector, types
from oned.template.xml import element

TYPES = {
    "ETHER": (),
    "IP4": ("IP",),
    "IP6": ("GLOBAL_PREFIX", "ULA_PREFIX"),
    "IP6_STATIC": ("IP6",),
    "IP4_6": ("IP", "GLOBAL_PREFIX", "ULA_PREFIX"),
    "IP4_6_STATIC": ("IP", "IP6"),
}
"""The attributes that define the IP addresses of each type of range."""

CAPACITY_MAX = 2**32
"""Each lease needs its own MAC address, so only this many addresses of a range are leased."""

PARENT = "PARENT_NETWORK_AR_ID"
SLAAC = ("IP6_GLOBAL", "IP6_ULA", "IP6_LINK")
IP_KEYS = ("IP", "IP6", *SLAAC)
ADDRESSES = ("IP", "IP6", "MAC", *SLAAC)
PORTS = ("EXTERNAL_PORT_RANGE", "INTERNAL_PORT_RANGE")

DERIVED = ("AR_ID", "TYPE", "IP", "MAC", "SIZE", "NEXT_INDEX", "ALLOCATED")
COMPUTED = (*(f"{key}_END" for key in ADDRESSES), *SLAAC, "USED_LEASES", "LEASES")


def parse_ip(text: str) -> int:
    try:
        return int(types.IP4.parse(text))
    except ValueError:
        raise internal_error(
            "Wrong or empty IP attribute, it must look like 192.168.0.10", attribute="IP"
        ) from None


def parse_ip6(text: str) -> int:
    try:
        return int(types.IP6.parse(text))
    except ValueError:
        raise internal_error(
            "Wrong or empty IP6 attribute, it must look like 2001:db8::10", attribute="IP6"
        ) from None


def _dotted(ip: int) -> str:
    """Format an IPv4 address in dotted decimal."""
    return f"{ip >> 24}.{ip >> 16 & 255}.{ip >> 8 & 255}.{ip & 255}"


def written(key: str, address: int) -> str:
    """Format ``address`` as IPv4 if ``key`` is "IP", as a MAC if it is "MAC", or else as IPv6."""
    if key == "IP":
        return _dotted(address)
    return types.MAC.format(address) if key == "MAC" else ipv6.written(address)


def parse_mac(text: str) -> int:
    try:
        return types.MAC.parse(text)
    except ValueError:
        raise internal_error(
            "Wrong format for MAC attribute, it must look like 02:00:c0:a8:00:0a", attribute="MAC"
        ) from None


@dataclass(slots=True, kw_only=True)
class Range:
    """Consecutive addresses; an index counts from the first.

    Attributes:
        ip: the first IPv4 address, if its type has them.
        ip6: the first static IPv6 address. ``attributes`` has it as written, which clients compare.
        has_slaac: its IPv6 addresses are derived from the MAC addresses.
        next_index: where the search for a free address begins, so that a freed one is used last.
        inline: the VM of each index whose lease is in the body: see ``lease_rows``.
        attributes: those that override the network's.
    """

    id: int
    mac: int
    ip: int | None
    size: int
    ip6: int | None = None
    has_slaac: bool = False
    next_index: int = 0
    inline: dict[int, int] = field(default_factory=dict)
    attributes: dict[str, str] = field(default_factory=dict)

    @property
    def type(self) -> str:
        """The range's TYPE, such as IP4 or IP6_STATIC, derived from the addresses that it has."""
        if self.ip6 is None and not self.has_slaac:
            return "ETHER" if self.ip is None else "IP4"
        return ("IP6" if self.ip is None else "IP4_6") + ("" if self.has_slaac else "_STATIC")

    @property
    def capacity(self) -> int:
        """The number of addresses that can be leased: the size, up to ``CAPACITY_MAX``."""
        return min(self.size, CAPACITY_MAX)

    @property
    def is_shared(self) -> bool:
        """Whether several NICs may have the same IP address. Such a range has no MAC addresses."""
        return "SHARED" in self.attributes and types.BOOLEAN.read(self.attributes["SHARED"], False)

    @property
    def is_draining(self) -> bool:
        """Whether DRAINING is on, so that the range leases only explicitly requested addresses."""
        text = self.attributes.get("DRAINING")
        return text is not None and types.BOOLEAN.read(text, False)

    def firsts(self) -> dict[str, int]:
        """Return the first MAC, IP and IP6, as far as the range has them."""
        addresses = {"MAC": None if self.is_shared else self.mac, "IP": self.ip, "IP6": self.ip6}
        return {key: first for key, first in addresses.items() if first is not None}

    def prefixes(self) -> dict[str, int]:
        """Return the range's /64 SLAAC prefixes, under the keys IP6_GLOBAL, IP6_ULA and IP6_LINK.

        Unset prefixes are left out. The result is empty if the range does not use SLAAC.
        """
        if not self.has_slaac:
            return {}
        by_key = {
            f"IP6_{scope}": ipv6.read_prefix(self.attributes.get(f"{scope}_PREFIX", ""))
            for scope in ("GLOBAL", "ULA")
        }
        return {key: prefix for key, prefix in by_key.items() if prefix} | {
            "IP6_LINK": ipv6.LINK_LOCAL
        }

    def ports(self, index: int) -> range:
        """Return the external ports of the address at ``index``; empty without PORT_START."""
        if "PORT_START" not in self.attributes:
            return range(0)
        start, size = (
            types.Integer().read(self.attributes.get(key, ""), 0)
            for key in ("PORT_START", "PORT_SIZE")
        )
        return range(start + index * size + 1, start + (index + 1) * size + 1)

    def numbers(self, index: int) -> dict[str, int]:
        """Return the addresses at an index as integers, by NIC attribute (IP, MAC and so on)."""
        mac = self.mac + min(index, CAPACITY_MAX - 1)
        addresses = {} if self.ip is None else {"IP": self.ip + index}
        if self.ip6 is not None:
            addresses["IP6"] = self.ip6 + index
        for key, prefix in self.prefixes().items():
            addresses[key] = ipv6.from_mac(prefix, mac)
        if not self.is_shared:
            addresses["MAC"] = mac
        return addresses

    def address(self, index: int) -> dict[str, str]:
        """Return the addresses and ports of a lease, as items of a NIC."""
        items = {key: written(key, number) for key, number in self.numbers(index).items()}
        if ports := self.ports(index):
            items["EXTERNAL_PORT_RANGE"] = f"{ports[0]}:{ports[-1]}"
            items["INTERNAL_PORT_RANGE"] = f"1-{len(ports)}/{ports[0]}"
        return items

    def part(self, start: int, size: int) -> Self:
        """Return a new range of ``size`` addresses from index ``start`` on, without leases."""
        part = replace(self, mac=self.mac + start, size=size, next_index=0, inline={})
        part.attributes = dict(self.attributes)
        if self.ip is not None:
            part.ip = self.ip + start
        if self.ip6 is not None:
            part.ip6 = self.ip6 + start
            part.attributes["IP6"] = ipv6.written(part.ip6)
        if ports := self.ports(start):
            part.attributes["PORT_START"] = str(ports[0] - 1)
        return part

    def values(self) -> dict[str, str]:
        """Return the items of the range's AR attribute as text, without its leases."""
        return {
            **self.attributes,
            **({} if self.ip is None else {"IP": _dotted(self.ip)}),
            "MAC": types.MAC.format(self.mac),
            "AR_ID": str(self.id),
            "NEXT_INDEX": str(self.next_index),
            "SIZE": str(self.size),
            "TYPE": self.type,
        }

    def stored(self) -> str:
        """Return the range's ``<AR>`` element as the network's body stores it."""
        allocated = " ".join([f"{index} {vm}" for index, vm in self.inline.items()])
        return element("AR", Vector.stored({**self.values(), "ALLOCATED": allocated}))

    @classmethod
    def read(cls, stored: Mapping[str, str]) -> Self:
        """Build a range from the items of its stored ``<AR>`` element."""
        numbers = map(int, stored["ALLOCATED"].split())
        defined_by = TYPES[stored["TYPE"]]
        return cls(
            id=int(stored["AR_ID"]),
            mac=int(stored["MAC"].replace(":", ""), 16),
            ip=int.from_bytes(map(int, stored["IP"].split("."))) if "IP" in stored else None,
            ip6=parse_ip6(stored["IP6"]) if "IP6" in defined_by else None,
            has_slaac="GLOBAL_PREFIX" in defined_by,
            size=int(stored["SIZE"]),
            next_index=int(stored["NEXT_INDEX"]),
            inline=dict(zip(numbers, numbers, strict=True)),
            attributes={key: value for key, value in stored.items() if key not in DERIVED},
        )


class Lease(NamedTuple):
    """One address, free or not: its range, and its index there."""

    range: Range
    offset: int


def names_address(wanted: Mapping[str, str]) -> bool:
    """Return True if ``wanted`` asks for a specific MAC, IPv4 or IPv6 address."""
    return not wanted.keys().isdisjoint(ADDRESSES)


def matching(ranges: Iterable[Range], wanted: Mapping[str, str]) -> list[Lease]:
    """Return a ``Lease`` for each range that contains the address in ``wanted``, free or not.

    Refuses a malformed address, or more than one of MAC, IP and IP6.
    """
    key, *others = [key for key in ADDRESSES if key in wanted]
    if any(other not in SLAAC for other in others):
        raise internal_error("Only one attribute MAC, IP or IP6 can be set.")
    address = {"IP": parse_ip, "MAC": parse_mac}.get(key, parse_ip6)(wanted[key])
    return [
        Lease(part, index)
        for part in ranges
        if 0 <= (index := _index(part, key, address)) < part.capacity
        and all(_index(part, other, parse_ip6(wanted[other])) == index for other in others)
    ]


def _index(within: Range, key: str, address: int) -> int:
    """Return the index that ``address`` would have in ``within``. It may be out of bounds.

    ``key`` is the kind of address, such as IP or MAC. Returns -1 if the range has no such
    addresses, or if no SLAAC prefix matches.
    """
    if (first := within.firsts().get(key)) is not None:
        return address - first
    mac = ipv6.to_mac(address)
    for name, prefix in within.prefixes().items():
        if key in ("IP6", name) and ipv6.from_mac(prefix, mac) == address:
            return mac - within.mac
    return -1


def count_addresses(spans: Iterable[tuple[Mapping[str, int], int]]) -> int:
    """Return how many NICs fit into ranges that may overlap, given their ``firsts`` and sizes."""
    spans = list(spans)

    def distinct(key: str) -> int:
        """Count each address of this kind once, and the ranges without that kind in full."""
        total = sum(size for firsts, size in spans if key not in firsts)
        end = 0
        for first, size in sorted((firsts[key], size) for firsts, size in spans if key in firsts):
            total += max(first + size - max(first, end), 0)
            end = max(end, first + size)
        return total

    return min(map(distinct, ("MAC", "IP", "IP6")))


class Overlaps:
    """Finds the ranges that share addresses."""

    def __init__(self, among: Iterable[Range]) -> None:
        """Index the MAC and IP addresses of the ranges ``among``, for finding overlaps."""
        self._spans: dict[str, list[tuple[int, int, int]]] = {}
        self._ranges = list(among)
        self._found: dict[int, list[tuple[Range, int]]] = {}
        for at, part in enumerate(self._ranges):
            for key, first in part.firsts().items():
                self._spans.setdefault(key, []).append((first, first + part.capacity, at))

    def of(self, own: Range) -> list[tuple[Range, int]]:
        """Return (range, shift) for each indexed range that overlaps ``own``, even ``own`` itself.

        Adding the shift to an index of ``own`` gives that range's index of the same address.
        """
        if own.id not in self._found:
            size = own.capacity
            shifts = {
                (at, first - start)
                for key, first in own.firsts().items()
                for start, end, at in self._spans.get(key, ())
                if start - size < first < end
            }
            self._found[own.id] = [(self._ranges[at], shift) for at, shift in sorted(shifts)]
        return self._found[own.id]
