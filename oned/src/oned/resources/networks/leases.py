"""Finds free addresses, and takes and releases leases.

The ranges of a network may overlap: an address is free when no lease of any range has its IP or its
MAC. Every network given to these functions must be in the draft.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.calls.migrations import Migration
from oned.model.pools import objects
from oned.model.tables.levels import Level
from oned.resources.networks import ranges
from oned.resources.networks.lease_rows import LeaseEditor, StoredLeases
from oned.resources.networks.model import Network
from oned.resources.networks.ranges import HELD, Lease, Range

LEASES_MAX = 2**16
"""A network with this many leases takes no further holds, which no quota counts."""

PROBES_MAX = 2**14
"""Lookups in one search. Only overlapping ranges with interleaved leases need more than a few."""

BATCH = 1000
"""The leases that one entry of the migration moves."""


def take(draft: Draft, network: Network, vm_id: int, nic: Mapping[str, str]) -> Lease:
    """Lease the IP or MAC that a NIC asks for, or else the next free address.

    Raises:
        Failure: no such address is free.
    """
    if not draft.call.has(Level.OPERATIONS):
        _check_count(draft, network)  # they are all in the network's row
    search = _Search(draft, network)
    if "IP" in nic or "MAC" in nic:
        lease = search.take_any(ranges.matching(network.ranges, nic), vm_id)
    else:
        lease = search.take_next(vm_id)
    if lease is None:
        raise internal_error(f"Cannot get IP/MAC lease from virtual network {network.oid}.")
    return lease


def release(draft: Draft, vm_id: int, nic: Mapping[str, str]) -> None:
    """Free the lease of a NIC, unless it was lost when its range was removed by force."""
    oid = int(nic["NETWORK_ID"])
    if objects.exists(draft.call.reader, Network.KIND, oid):
        network = draft.edit(Network, oid)
        if found := network.find_range(int(nic["AR_ID"])):
            free(draft, network, ranges.matching([found], {"MAC": nic["MAC"]}), vm_id)


def hold(draft: Draft, network: Network, among: Iterable[Lease]) -> None:
    """Put the first free one of these addresses on hold, or raise a ``Failure``."""
    _check_count(draft, network)
    if _Search(draft, network).take_any(among, HELD) is None:
        raise internal_error("Address is not part of the address range or in use.")


def free(draft: Draft, network: Network, among: Iterable[Lease], vm_id: int) -> None:
    """Free those of the addresses that ``vm_id`` has."""
    for each, index in among:
        editor = LeaseEditor.of(draft, network.oid, each)
        if editor.holder(index) == vm_id:
            editor.free(index)


def _check_count(draft: Draft, network: Network) -> None:
    if sum(each.size for each in network.ranges) > LEASES_MAX:
        used = sum(StoredLeases(draft.call, network.oid, each).count() for each in network.ranges)
        if used >= LEASES_MAX:
            raise internal_error(f"A virtual network has {LEASES_MAX} leases at most")


class _Search:
    """The search for one free address."""

    def __init__(self, draft: Draft, network: Network) -> None:
        self._network = network
        self._editors = {it.id: LeaseEditor.of(draft, network.oid, it) for it in network.ranges}
        self._probes = 0

    def take_any(self, among: Iterable[Lease], vm_id: int) -> Lease | None:
        for each, index in among:
            if self._skip(each, index) == index:
                self._editors[each.id].take(index, vm_id)
                return Lease(each, index)
        return None

    def take_next(self, vm_id: int) -> Lease | None:
        for editor in self._editors.values():
            each, cursor = editor.range, editor.cursor()
            for start, end in ((cursor, each.size), (0, min(cursor, each.size))):
                if (index := self._first_free(each, start, end)) is not None:
                    editor.take(index, vm_id)
                    editor.move_cursor((index + 1) % each.size)
                    return Lease(each, index)
        return None

    def _first_free(self, within: Range, index: int, end: int) -> int | None:
        while index < end:
            if (later := self._skip(within, index)) == index:
                return index
            index = later
        return None

    def _skip(self, within: Range, index: int) -> int:
        """Return ``index`` if its address is free, else the index after the leases in its way."""
        for other, at in ranges.sharing(self._network.ranges, Lease(within, index)):
            self._probes += 1
            if self._probes > PROBES_MAX:
                raise internal_error(
                    f"The search for a free address in virtual network {self._network.oid} takes"
                    " too long. Ask for a specific IP, or remove address ranges that overlap"
                )
            if run := self._editors[other.id].skip_run(at) - at:
                return index + run
        return index


def _move_to_rows(draft: Draft, oid: int) -> bool:
    network = draft.edit(Network, oid)
    inline = [Lease(each, index) for each in network.ranges for index in sorted(each.inline)]
    for each, index in inline[:BATCH]:
        LeaseEditor.of(draft, oid, each).take(index, each.inline.pop(index))
    return len(inline) > BATCH


MIGRATION = Migration("leases", Level.OPERATIONS, Network.KIND.rows, _move_to_rows)
