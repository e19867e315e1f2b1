"""Address ranges, as a network's body stores them. The size of a range costs nothing."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from typing import NamedTuple, Self

from oned.model.calls.failures import internal_error
from oned.template import Vector, types
from oned.template.xml import element

HELD = -1
"""Stands for the VM of a lease that is on hold."""

DERIVED = ("AR_ID", "TYPE", "IP", "MAC", "SIZE", "NEXT_INDEX", "ALLOCATED")
COMPUTED = ("MAC_END", "IP_END", "USED_LEASES", "LEASES")


def parse_ip(text: str) -> int:
    try:
        return int(types.IP4.parse(text))
    except ValueError:
        raise internal_error(
            "Wrong or empty IP attribute, it must look like 192.168.0.10"
        ) from None


def _dotted(ip: int) -> str:
    return f"{ip >> 24}.{ip >> 16 & 255}.{ip >> 8 & 255}.{ip & 255}"


def parse_mac(text: str) -> int:
    try:
        return types.MAC.parse(text)
    except ValueError:
        raise internal_error(
            "Wrong format for MAC attribute, it must look like 02:00:c0:a8:00:0a"
        ) from None


@dataclass(slots=True, kw_only=True)
class Range:
    """Consecutive addresses; an index counts from the first.

    Attributes:
        ip: the first one; None in a range of type ETHER.
        next_index: where the search for a free address begins, so that a freed one is used last.
        inline: the VM of each index whose lease is in the body: see ``lease_rows``.
        attributes: those that override the network's.
    """

    id: int
    mac: int
    ip: int | None
    size: int
    next_index: int = 0
    inline: dict[int, int] = field(default_factory=dict)
    attributes: dict[str, str] = field(default_factory=dict)

    def address(self, index: int) -> dict[str, str]:
        """IP, if the range has one, and MAC."""
        mac = {"MAC": (self.mac + index).to_bytes(6).hex(":")}
        return mac if self.ip is None else {"IP": _dotted(self.ip + index), **mac}

    def values(self) -> dict[str, str]:
        return {
            **self.attributes,
            **self.address(0),
            "AR_ID": str(self.id),
            "NEXT_INDEX": str(self.next_index),
            "SIZE": str(self.size),
            "TYPE": "ETHER" if self.ip is None else "IP4",
        }

    def stored(self) -> str:
        allocated = " ".join([f"{index} {vm}" for index, vm in self.inline.items()])
        return element("AR", Vector.stored({**self.values(), "ALLOCATED": allocated}))

    @classmethod
    def read(cls, stored: Mapping[str, str]) -> Self:
        numbers = map(int, stored["ALLOCATED"].split())
        return cls(
            id=int(stored["AR_ID"]),
            mac=int(stored["MAC"].replace(":", ""), 16),
            ip=int.from_bytes(map(int, stored["IP"].split("."))) if "IP" in stored else None,
            size=int(stored["SIZE"]),
            next_index=int(stored["NEXT_INDEX"]),
            inline=dict(zip(numbers, numbers, strict=True)),
            attributes={key: value for key, value in stored.items() if key not in DERIVED},
        )


class Lease(NamedTuple):
    range: Range
    offset: int


def matching(ranges: Iterable[Range], wanted: Mapping[str, str]) -> list[Lease]:
    """Where the IP or the MAC in ``wanted`` is, whether it is free or not."""
    by_ip = "IP" in wanted
    if by_ip and "MAC" in wanted:
        raise internal_error("Only one attribute MAC, IP or IP6 can be set.")
    address = parse_ip(wanted["IP"]) if by_ip else parse_mac(wanted["MAC"])
    return [
        Lease(each, address - first)
        for each in ranges
        if (first := each.ip if by_ip else each.mac) is not None
        and 0 <= address - first < each.size
    ]


def sharing(ranges: Iterable[Range], address: Lease) -> Iterator[Lease]:
    """Yield each place in the ranges that has the IP or the MAC of an address, itself included."""
    own, index = address
    for each in ranges:
        shifts = {own.mac - each.mac}
        if own.ip is not None and each.ip is not None:
            shifts.add(own.ip - each.ip)
        for shift in shifts:
            if 0 <= index + shift < each.size:
                yield Lease(each, index + shift)
