"""Compares the leases of each address range with the NICs and reservations that hold them."""

from __future__ import annotations

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from ipaddress import ip_address
from typing import NamedTuple, TypeAlias

from oned.fsck.content import Content, Derived
from oned.fsck.findings import Finding, Rows
from oned.fsck.objects import NETWORK, NICS, ROUTER, VM, Items, Key
from oned.model.access.acl import ObjectType

Address: TypeAlias = tuple[int, int, int]
"""The IDs of a network and a range, and the index in that range."""

_HELD = -1
_TYPES = {NETWORK: ObjectType.NET.value, ROUTER: ObjectType.VROUTER.value}
_ID_BITS = 0xFFFF_FFFF


class _Range(NamedTuple):
    """``first`` is the first address of the kind ``by``, which identifies a lease."""

    by: str
    first: int
    size: int
    is_shared: bool


def _number(text: str) -> int:
    is_mac = re.fullmatch(r"(\w\w:){5}\w\w", text)
    return int(text.replace(":", ""), 16) if is_mac else int(ip_address(text.strip()))


def _code(holder: Key) -> int:
    return holder.oid if holder.table == VM else -(_TYPES[holder.table] | holder.oid)


def _holder(code: int) -> Key:
    tables = {bits: table for table, bits in _TYPES.items()}
    return Key(tables.get(-code & ~_ID_BITS, VM), code if code >= _HELD else -code & _ID_BITS)


def _describe(network: int, range_id: int, index: int, code: int, nics: int = 1) -> str:
    holder = "an administrator's hold" if code == _HELD else _holder(code)
    lease = "the lease" if nics == 1 else f"{nics} leases"
    return f"{lease} of {holder} on address {index} of range {range_id} in network {network}"


def _sources(network: int, _range: int, _index: int, code: int, *_: int) -> list[Rows]:
    found = [Key(NETWORK, network).unchanged, _holder(code).unchanged]
    if _holder(code).table == ROUTER:  # Its VMs keep the address when it is deleted.
        found.append(Rows("vrouter_ports", (network, _holder(code).oid)))
    return found


_LEASES = Derived("leases", _describe, _sources)
_SHARED = Derived("shared_leases", _describe, _sources)
_GAPS = Derived(
    "lease_gaps",
    lambda network, range_id, index: f"the gap {index} of range {range_id} in network {network}",
    lambda *at: [Rows("leases", (*at[:2], index)) for index in (at[2] - 1, at[2])],
)
_CURSORS = Derived(
    "lease_cursors",
    lambda network, range_id, _: f"the cursor of range {range_id} in network {network}",
    lambda network, *_: [Key(NETWORK, network).unchanged],
)


class _Holdings:
    """The addresses that objects say they have.

    Attributes:
        holders: for each address, the number of NICs of each holder.
        inline: the leases that are in a network's body, as below level 4.
        lost: warnings about NICs whose range was removed by force.
    """

    def __init__(self, content: Content) -> None:
        self.ranges: dict[tuple[int, int], _Range] = {}
        self.holders = defaultdict[Address, Counter[int]](Counter)
        self.inline: dict[Address, int] = {}
        self.lost: list[Finding] = []
        for network in content.pools[NETWORK].values():
            for each in network.each("AR_POOL/AR"):
                self._add_range(each)
        for network in content.pools[NETWORK].values():
            if (parent := network.number("PARENT_NETWORK_ID", -1)) >= 0:
                for each in network.each("AR_POOL/AR"):
                    self._add_reserved(parent, each)
        for router in content.pools[ROUTER].values():
            for nic in router.each(*NICS):
                self._add_floating(router.key, nic)
        for vm in content.live_vms.values():
            router_id = vm.first("TEMPLATE").number("VROUTER_ID", -1)
            for nic in (nic for nic in vm.each(*NICS) if "NETWORK_ID" in nic):
                is_routers = router_id >= 0 and "VROUTER_NIC_ID" in nic and "PCI_ID" not in nic
                if is_routers:
                    self._add_floating(Key(ROUTER, router_id), nic)
                if not (is_routers and nic.is_yes("FLOATING_ONLY")) and (at := self._find(nic)):
                    self.holders[at][vm.oid] += 1

    def _add_range(self, each: Items) -> None:
        key = (each.key.oid, each.number("AR_ID"))
        is_shared = each.is_yes("SHARED")
        by = "MAC" if not is_shared else "IP" if "IP" in each else "IP6"
        self.ranges[key] = _Range(by, each.read(by, _number), each.number("SIZE"), is_shared)
        numbers = iter(each.read("ALLOCATED", lambda text: list(map(int, text.split()))))
        self.inline |= {(*key, index): code for index, code in zip(numbers, numbers, strict=False)}

    def _add_reserved(self, parent: int, part: Items) -> None:
        key = parent, part.number("PARENT_NETWORK_AR_ID")
        if (whole := self.ranges.get(key)) and not whole.is_shared:
            start = part.read("MAC", _number) - whole.first
            for index in range(max(start, 0), min(start + part.number("SIZE"), whole.size)):
                self.holders[*key, index][_code(part.key)] = 1

    def _add_floating(self, router: Key, nic: Items) -> None:
        if "VROUTER_AR_ID" in nic and (at := self._find(nic, "VROUTER_")):
            self.holders[at][_code(router)] = 1

    def _find(self, nic: Items, prefix: str = "") -> Address | None:
        key = nic.number("NETWORK_ID"), nic.number(f"{prefix}AR_ID")
        if (found := self.ranges.get(key)) and prefix + found.by in nic:
            index = nic.read(prefix + found.by, _number) - found.first
            if 0 <= index < found.size:
                return *key, index
        text = f"{nic.key} has an address of range {key[1]} in network {key[0]}, which is gone"
        self.lost.append(Finding(text, is_warning=True))
        return None

    def can_be_held(self, network: int, range_id: int, index: int, *, is_shared: bool) -> bool:
        found = self.ranges.get((network, range_id))
        return found is not None and found.is_shared == is_shared and 0 <= index < found.size


def check(content: Content) -> Iterator[Finding]:
    held = _Holdings(content)
    yield from dict.fromkeys(held.lost)
    stored = content.select(_LEASES.table)
    wrong = [*_check_exclusive(content, held, stored)]
    yield from wrong
    yield from _check_shared(content, held)
    if not any(each.fixes for each in wrong):  # Otherwise the gaps would fit the wrong leases.
        used = {row[:3] for row in stored}
        yield from content.compare(_GAPS, {(*at[:2], at[2] + 1) for at in used} - used)
    cursors = content.select(_CURSORS.table)
    yield from content.compare(_CURSORS, [it for it in cursors if it[:2] in held.ranges], cursors)


def _check_exclusive(
    content: Content, held: _Holdings, stored: list[tuple[int, int, int, int]]
) -> Iterator[Finding]:
    leased = {row[:3]: row[3] for row in stored}
    expected = {
        at: code
        for at, code in leased.items()
        if code == _HELD and held.can_be_held(*at, is_shared=False)
    }
    for at, holders in held.holders.items():
        if not held.ranges[at[:2]].is_shared:
            expected[at] = leased[at] if leased.get(at) in holders else min(holders)
            if len(holders) > 1:
                others = ", ".join(str(_holder(it)) for it in holders if it != expected[at])
                yield Finding(f"{_describe(*at, expected[at])} is also used by {others}")
    for at, code in held.inline.items():
        if expected.pop(at, _HELD) != code:
            yield Finding(f"a network's body has {_describe(*at, code)}, which does not exist")
    yield from content.compare(_LEASES, [(*at, code) for at, code in expected.items()], stored)


def _check_shared(content: Content, held: _Holdings) -> Iterator[Finding]:
    stored = content.select(_SHARED.table)
    expected = [it for it in stored if it[3] == _HELD and held.can_be_held(*it[:3], is_shared=True)]
    for at, holders in held.holders.items():
        if held.ranges[at[:2]].is_shared:
            expected += [(*at, code, nics) for code, nics in holders.items()]
    yield from content.compare(_SHARED, expected, stored)
