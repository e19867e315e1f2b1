"""Finds free addresses, and takes and releases leases.

The ranges of a network may overlap: an address is free when no lease of any range has its IP or its
MAC. Every network given to these functions must be in the draft.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping

from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.calls.migrations import Migration
from oned.model.pools import objects
from oned.model.tables.levels import Level
from oned.resources.networks import ranges, shared_leases
from oned.resources.networks.holders import HELD
from oned.resources.networks.lease_rows import LeaseEditor, StoredLeases
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import Lease, Range

LEASES_MAX = 2**16
"""A network with this many leases takes no further holds or reservations."""

PROBES_MAX = 2**14
"""Lookups in one search. Only overlapping ranges with interleaved leases need more than a few."""

BATCH = 1000
"""The leases that one entry of the migration moves."""


def take(draft: Draft, network: Network, holder: int, nic: Mapping[str, str]) -> Lease:
    """Lease the address that a NIC asks for, or else the next free address.

    Raises:
        Failure: no such address is free.
    """
    if not draft.call.has(Level.OPERATIONS):
        _check_count(draft, network)  # they are all in the network's row
    if not any(each.has_slaac for each in network.ranges):  # release 0.2 ignored these items
        nic = {key: value for key, value in nic.items() if key not in ranges.SLAAC}
    search = _Search(draft, network)
    if ranges.names_address(nic):
        lease = search.take_any(ranges.matching(network.ranges, nic), holder)
    else:
        lease = search.take_next(holder)
    if lease is None:
        raise internal_error(f"Cannot get IP/MAC lease from virtual network {network.oid}.")
    return lease


def release(draft: Draft, holder: int, nic: Mapping[str, str]) -> None:
    """Free the lease of a NIC, unless it was lost when its range was removed by force."""
    oid = int(nic["NETWORK_ID"])
    if objects.exists(draft.call.reader, Network.KIND, oid):
        network = draft.edit(Network, oid)
        if found := network.find_range(int(nic["AR_ID"])):
            key = next(iter(found.firsts()))
            if key in nic:
                free(draft, network, ranges.matching([found], {key: nic[key]}), holder)


def hold(draft: Draft, network: Network, among: Iterable[Lease]) -> None:
    """Put the first free one of these addresses on hold, or raise a ``Failure``."""
    _check_count(draft, network)
    if _Search(draft, network).take_any(among, HELD) is None:
        raise internal_error("Address is not part of the address range or in use.")


def reserve(
    draft: Draft, network: Network, holder: int, size: int, windows: Iterable[tuple[Range, range]]
) -> Lease | None:
    """Lease consecutive addresses within one of these spans of indexes, and return the first."""
    _check_count(draft, network, size)
    search = _Search(draft, network)
    for each, window in windows:
        if not each.is_shared and (first := search.find_block(each, window, size)) is not None:
            editor = LeaseEditor.of(draft, network.oid, each)
            for index in range(first, first + size):
                editor.take(index, holder)
            return Lease(each, first)
    return None


def free(draft: Draft, network: Network, among: Iterable[Lease], holder: int) -> None:
    """Free those of the addresses that ``holder`` has."""
    for each, index in among:
        editor = LeaseEditor.of(draft, network.oid, each)
        if each.is_shared:
            shared_leases.free(draft, network.oid, Lease(each, index), holder)
        elif editor.holder(index) == holder:
            editor.free(index)


def _check_count(draft: Draft, network: Network, added: int = 1) -> None:
    if sum(each.size for each in network.ranges) > LEASES_MAX:
        used = sum(StoredLeases(draft.call, network.oid, each).count() for each in network.ranges)
        if used + added > LEASES_MAX:
            raise internal_error(f"A virtual network has {LEASES_MAX} leases at most")


class _Search:
    """One search for free addresses."""

    def __init__(self, draft: Draft, network: Network) -> None:
        self._draft, self._network = draft, network
        self._overlaps: dict[int, list[tuple[Range, int]]] = {}
        self._editors = {it.id: LeaseEditor.of(draft, network.oid, it) for it in network.ranges}
        self._probes = 0

    def take_any(self, among: Iterable[Lease], holder: int) -> Lease | None:
        for each, index in among:
            if each.is_shared:
                if shared_leases.take(self._draft, self._network.oid, Lease(each, index), holder):
                    return Lease(each, index)
            elif self._skip(each, index) == index:
                self._editors[each.id].take(index, holder)
                return Lease(each, index)
        return None

    def take_next(self, holder: int) -> Lease | None:
        for editor in self._editors.values():
            if editor.range.is_shared:
                continue
            each, cursor = editor.range, editor.cursor()
            for start, end in ((cursor, each.capacity), (0, min(cursor, each.capacity))):
                if (index := self._first_free(each, start, end)) is not None:
                    editor.take(index, holder)
                    editor.move_cursor((index + 1) % each.capacity)
                    return Lease(each, index)
        return None

    def find_block(self, within: Range, window: range, size: int) -> int | None:
        """Return the first of ``size`` free indexes. The draft must not have taken any yet."""
        start, end = window.start, min(window.stop, within.capacity) - size + 1
        while (first := self._first_free(within, start, end)) is not None:
            in_the_way = [
                used - shift
                for other, shift in self._probe(within, first, size)
                if (used := self._editors[other.id].next_used(first + shift)) is not None
                and used - shift < first + size
            ]
            if not in_the_way:
                return first
            start = max(in_the_way)
        return None

    def _first_free(self, within: Range, index: int, end: int) -> int | None:
        while index < end:
            if (later := self._skip(within, index)) == index:
                return index
            index = later
        return None

    def _skip(self, within: Range, index: int) -> int:
        """Return ``index`` if its address is free, else the index after the leases in its way."""
        for other, shift in self._probe(within, index, 1):
            at = index + shift
            if run := self._editors[other.id].skip_run(at) - at:
                return index + run
        return index

    def _probe(self, within: Range, first: int, size: int) -> Iterator[tuple[Range, int]]:
        """Yield the ranges that have any of these addresses, as ``ranges.overlapping`` does."""
        if within.id not in self._overlaps:
            self._overlaps[within.id] = list(ranges.overlapping(self._network.ranges, within))
        for other, shift in self._overlaps[within.id]:
            if not -size < first + shift < other.capacity:
                continue
            self._probes += 1
            if self._probes > PROBES_MAX:
                raise internal_error(
                    f"The search for a free address in virtual network {self._network.oid} takes"
                    " too long. Ask for a specific IP, or remove address ranges that overlap"
                )
            yield other, shift


def _move_to_rows(draft: Draft, oid: int) -> bool:
    network = draft.edit(Network, oid)
    inline = [Lease(each, index) for each in network.ranges for index in sorted(each.inline)]
    for each, index in inline[:BATCH]:
        LeaseEditor.of(draft, oid, each).take(index, each.inline.pop(index))
    return len(inline) > BATCH


MIGRATION = Migration("leases", Level.OPERATIONS, Network.KIND.rows, _move_to_rows)
