"""Compares the leases of each address range with the NICs and reservations that hold them.

A lease's holder is stored as one integer, its *holder code*.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from ipaddress import ip_address
from typing import NamedTuple

from oned.fsck.content import Content, Derived
from oned.fsck.findings import Finding, Rows
from oned.fsck.objects import NETWORK, NICS, ROUTER, VM, Items, Key
from oned.model.access.acl import ObjectType

type Address = tuple[int, int, int]
"""The IDs of a network and a range, and the index in that range."""

_HELD = -1
_TYPES = {NETWORK: ObjectType.NET.value, ROUTER: ObjectType.VROUTER.value}
_ID_BITS = 0xFFFF_FFFF


class _Range(NamedTuple):
    """An address range. ``by`` (MAC, IP or IP6) identifies its leases, starting at ``first``."""

    by: str
    first: int
    size: int
    is_shared: bool
    first_ip: int | None


def _number(text: str) -> int:
    """Convert a MAC, IPv4 or IPv6 address to an integer."""
    is_mac = re.fullmatch(r"(\w\w:){5}\w\w", text)
    return int(text.replace(":", ""), 16) if is_mac else int(ip_address(text.strip()))


def _code(holder: Key) -> int:
    """Return a holder's code: the ID for a VM, and ``-(type bits | ID)`` for another object."""
    return holder.oid if holder.table == VM else -(_TYPES[holder.table] | holder.oid)


def _holder(code: int) -> Key:
    """Decode a holder's code to its table and ID. An administrator's hold decodes to VM ID -1."""
    tables = {bits: table for table, bits in _TYPES.items()}
    return Key(tables.get(-code & ~_ID_BITS, VM), code if code >= _HELD else -code & _ID_BITS)


def _describe(network: int, range_id: int, index: int, code: int, nics: int = 1) -> str:
    """Describe a lease in words, for the text of a finding."""
    holder = "an administrator's hold" if code == _HELD else _holder(code)
    lease = "the lease" if nics == 1 else f"{nics} leases"
    return f"{lease} of {holder} on address {index} of range {range_id} in network {network}"


def _sources(network: int, _range: int, _index: int, code: int, *_: int) -> list[Rows]:
    """Return selectors for the rows that must stay unchanged for a lease's repair to be valid.

    These are the network, the holder and, if the holder is a router, its ports. The arguments are
    the columns of the lease's row.
    """
    sources = [Key(NETWORK, network).unchanged, _holder(code).unchanged]
    if _holder(code).table == ROUTER:  # Its VMs keep the address when it is deleted.
        sources.append(Rows("vrouter_ports", (network, _holder(code).oid)))
        sources.append(Rows("gateway_retired_addresses", (_holder(code).oid,)))
    return sources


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
        inline: the leases that are in a network's body, as before its conversion.
        lost: warnings about NICs whose range was removed by force.
    """

    def __init__(self, content: Content) -> None:
        """Collect all address ranges, and the addresses of reservations, routers and live VMs."""
        self.ranges: dict[tuple[int, int], _Range] = {}
        self.holders = defaultdict[Address, Counter[int]](Counter)
        self.inline: dict[Address, int] = {}
        self.lost: list[Finding] = []
        for network in content.pools[NETWORK].values():
            for address_range in network.each("AR_POOL/AR"):
                self._add_range(address_range)
        for network in content.pools[NETWORK].values():
            if (parent := network.number("PARENT_NETWORK_ID", -1)) >= 0:
                for address_range in network.each("AR_POOL/AR"):
                    self._add_reserved(parent, address_range)
        for router in content.pools[ROUTER].values():
            for nic in router.each(*NICS):
                self._add_floating(router.key, nic)
        columns = "router_id, network_id, range_id, address"
        whole = content.select("gateway_forwards", columns, "WHERE protocol = 'ALL'")
        for row in (*whole, *content.select("gateway_retired_addresses", columns)):
            self._add_public(*row)
        for vm in content.live_vms.values():
            router_id = vm.first("TEMPLATE").number("VROUTER_ID", -1)
            for nic in (nic for nic in vm.each(*NICS) if "NETWORK_ID" in nic):
                is_routers = router_id >= 0 and "VROUTER_NIC_ID" in nic and "PCI_ID" not in nic
                if is_routers:
                    self._add_floating(Key(ROUTER, router_id), nic)
                if not (is_routers and nic.is_yes("FLOATING_ONLY")) and (
                    address := self._find(nic)
                ):
                    self.holders[address][vm.oid] += 1

    def _add_range(self, address_range: Items) -> None:
        """Add an address range to ``self.ranges``.

        Leases that are stored in the range's XML, which is the older format, go to ``self.inline``.
        """
        key = (address_range.key.oid, address_range.number("AR_ID"))
        is_shared = address_range.is_yes("SHARED")
        by = "MAC" if not is_shared else "IP" if "IP" in address_range else "IP6"
        first_ip = address_range.read("IP", _number) if "IP" in address_range else None
        self.ranges[key] = _Range(
            by, address_range.read(by, _number), address_range.number("SIZE"), is_shared, first_ip
        )
        numbers = iter(address_range.read("ALLOCATED", lambda text: list(map(int, text.split()))))
        self.inline |= {(*key, index): code for index, code in zip(numbers, numbers, strict=False)}

    def _add_reserved(self, parent: int, part: Items) -> None:
        """Record a reservation as the holder of the addresses that its range ``part`` takes.

        Nothing is recorded if the range of the network ``parent`` is missing or shared.
        """
        key = parent, part.number("PARENT_NETWORK_AR_ID")
        if (whole := self.ranges.get(key)) and not whole.is_shared:
            start = part.read("MAC", _number) - whole.first
            for index in range(max(start, 0), min(start + part.number("SIZE"), whole.size)):
                self.holders[*key, index][_code(part.key)] = 1

    def _add_floating(self, router: Key, nic: Items) -> None:
        """Record ``router`` as the holder of the NIC's floating address, if it has one."""
        if "VROUTER_AR_ID" in nic and (at := self._find(nic, "VROUTER_")):
            self.holders[at][_code(router)] = 1

    def _add_public(self, router: int, network: int, range_id: int, address: str) -> None:
        """Record a gateway as the holder of an address that it forwards, or is giving up."""
        if (part := self.ranges.get((network, range_id))) and part.first_ip is not None:
            if 0 <= (index := _number(address) - part.first_ip) < part.size:
                self.holders[network, range_id, index][_code(Key(ROUTER, router))] = 1

    def _find(self, nic: Items, prefix: str = "") -> Address | None:
        """Return a NIC's address as (network ID, range ID, index in the range).

        With the ``prefix`` "VROUTER_", return the NIC's floating address instead. If the range is
        gone or does not contain the address, add a warning to ``self.lost`` and return None.
        """
        key = nic.number("NETWORK_ID"), nic.number(f"{prefix}AR_ID")
        if (address_range := self.ranges.get(key)) and prefix + address_range.by in nic:
            index = nic.read(prefix + address_range.by, _number) - address_range.first
            if 0 <= index < address_range.size:
                return *key, index
        text = f"{nic.key} has an address of range {key[1]} in network {key[0]}, which is gone"
        self.lost.append(Finding(text, is_warning=True))
        return None

    def can_be_held(self, network: int, range_id: int, index: int, *, is_shared: bool) -> bool:
        """Return True if the address exists, in a range whose sharing equals ``is_shared``."""
        address_range = self.ranges.get((network, range_id))
        return (
            address_range is not None
            and address_range.is_shared == is_shared
            and 0 <= index < address_range.size
        )


def check(content: Content) -> Iterator[Finding]:
    """Yield findings for wrong leases, and for wrong rows in the tables that locate free addresses.

    A NIC whose range is gone gives a warning. ``lease_gaps`` is checked only if no lease of an
    unshared range needs a fix.
    """
    held = _Holdings(content)
    yield from dict.fromkeys(held.lost)
    stored = content.select(_LEASES.table)
    wrong = [*_check_exclusive(content, held, stored)]
    yield from wrong
    yield from _check_shared(content, held)
    if not any(
        finding.fixes for finding in wrong
    ):  # Otherwise the gaps would fit the wrong leases.
        used = {row[:3] for row in stored}
        yield from content.compare(_GAPS, {(*at[:2], at[2] + 1) for at in used} - used)
    cursors = content.select(_CURSORS.table)
    yield from content.compare(_CURSORS, [it for it in cursors if it[:2] in held.ranges], cursors)


def _check_exclusive(
    content: Content, held: _Holdings, stored: list[tuple[int, int, int, int]]
) -> Iterator[Finding]:
    """Yield findings for the leases of unshared ranges that are wrong, missing or held twice.

    ``held`` has the addresses that objects actually use. ``stored`` has the rows of the table
    ``leases``: (network ID, range ID, index, holder's code).
    """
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
    """Yield findings where the table of shared leases differs from the actual holders."""
    stored = content.select(_SHARED.table)
    expected = [
        row for row in stored if row[3] == _HELD and held.can_be_held(*row[:3], is_shared=True)
    ]
    for address, holders in held.holders.items():
        if held.ranges[address[:2]].is_shared:
            expected += [(*address, code, nics) for code, nics in holders.items()]
    yield from content.compare(_SHARED, expected, stored)
