"""Address ranges and their leases.

Only leases are stored, so that the size of a range costs nothing. Ranges of a network may overlap:
an address is free when no lease of any range has its IP or its MAC.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass, field
from ipaddress import IPv4Address
from itertools import chain
from typing import NamedTuple, Self

from oned.model.calls.failures import internal_error
from oned.model.pools import xml
from oned.template import Vector, types
from oned.template.xml import element

HELD = -1
"""Stands for the VM of a lease that is on hold."""

LEASES_MAX = 2**16
"""Of one network: they are all in its row, which each new lease writes."""

DERIVED = ("AR_ID", "TYPE", "IP", "MAC", "SIZE", "NEXT_INDEX", "ALLOCATED")
COMPUTED = ("MAC_END", "IP_END", "USED_LEASES", "LEASES")


def parse_ip(text: str) -> int:
    try:
        return int(types.IP4.parse(text))
    except ValueError:
        raise internal_error(
            "Wrong or empty IP attribute, it must look like 192.168.0.10"
        ) from None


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
        leases: the VM of each index that is in use.
        attributes: those that override the network's.
    """

    id: int
    mac: int
    ip: int | None
    size: int
    next_index: int = 0
    leases: dict[int, int] = field(default_factory=dict)
    attributes: dict[str, str] = field(default_factory=dict)

    def address(self, index: int) -> dict[str, str]:
        """IP, if the range has one, and MAC."""
        mac = {"MAC": (self.mac + index).to_bytes(6).hex(":")}
        return mac if self.ip is None else {"IP": str(IPv4Address(self.ip + index)), **mac}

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
        allocated = " ".join([f"{index} {vm}" for index, vm in self.leases.items()])
        return element("AR", Vector({**self.values(), "ALLOCATED": allocated}))

    @classmethod
    def read(cls, stored: Mapping[str, str]) -> Self:
        numbers = map(int, stored["ALLOCATED"].split())
        return cls(
            id=int(stored["AR_ID"]),
            mac=parse_mac(stored["MAC"]),
            ip=parse_ip(stored["IP"]) if "IP" in stored else None,
            size=int(stored["SIZE"]),
            next_index=int(stored["NEXT_INDEX"]),
            leases=dict(zip(numbers, numbers, strict=True)),
            attributes={key: value for key, value in stored.items() if key not in DERIVED},
        )

    def shown(self, is_visible: Callable[[int], bool] | None) -> str:
        """As clients see it, with the leases of the visible VMs; without LEASES for None."""
        ends = [(f"{key}_END", it) for key, it in reversed(self.address(self.size - 1).items())]
        parts = [element(*item) for item in (*sorted(self.values().items()), *ends)]
        parts.append(f"<USED_LEASES>{len(self.leases)}</USED_LEASES>")
        if is_visible is not None:
            leases = [
                xml.record("LEASE", {**self.address(index), "VM": vm})
                for index, vm in sorted(self.leases.items())
                if is_visible(vm)
            ]
            parts.append(f"<LEASES>{''.join(leases)}</LEASES>")
        return f"<AR>{''.join(parts)}</AR>"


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


class _Leased:
    """The leased addresses of ranges, each given as its first address and its leases.

    The fullest range is not copied, since this is built for every new lease.
    """

    def __init__(self, ranges: Iterable[tuple[int, Mapping[int, int]]]) -> None:
        others = sorted(ranges, key=lambda each: len(each[1]))
        self._first, self._leases = others.pop() if others else (0, {})
        self._others = {first + index for first, leases in others for index in leases}

    def __contains__(self, address: int) -> bool:
        return address - self._first in self._leases or address in self._others


def take(ranges: list[Range], vm: int, among: Iterable[Lease]) -> Lease | None:
    """Lease the first of these addresses that is free; None when all are in use."""
    macs = _Leased((each.mac, each.leases) for each in ranges)
    ips = _Leased((each.ip, each.leases) for each in ranges if each.ip is not None)
    if sum(len(each.leases) for each in ranges) >= LEASES_MAX:
        raise internal_error(f"A virtual network has {LEASES_MAX} leases at most")
    for each, index in among:
        if each.mac + index not in macs and (each.ip is None or each.ip + index not in ips):
            each.leases[index] = vm
            return Lease(each, index)
    return None


def take_next(ranges: list[Range], vm: int) -> Lease | None:
    """Lease the next free address; None when there is none."""
    in_turn = (
        Lease(each, index)
        for each in ranges
        if len(each.leases) < each.size
        for index in chain(range(each.next_index, each.size), range(each.next_index))
    )
    lease = take(ranges, vm, in_turn)
    if lease is not None:
        lease.range.next_index = (lease.offset + 1) % lease.range.size
    return lease


def release(ranges: list[Range], vm: int) -> None:
    """Free all leases of a VM."""
    for each in ranges:
        each.leases = {index: owner for index, owner in each.leases.items() if owner != vm}
