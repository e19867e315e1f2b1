"""Stores the leases of one address range, so that taking one costs the same however many exist.

A gap row marks the first free index after a run of leases.

A restore holds addresses before the zone is converted. So ``holder`` and ``free`` also know the
leases that are still in the network's body (``Range.inline``).
"""

from collections.abc import Iterator
from typing import NamedTuple, cast

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables import rows
from oned.model.tables.table import Table
from oned.resources.networks import shared_leases
from oned.resources.networks.ranges import Range


class LeaseRow(NamedTuple):
    """An address in use, by its index in the range. ``vm_id`` is any of the ``holders``."""

    network_id: int
    range_id: int
    address_index: int
    vm_id: int


class Gap(NamedTuple):
    """An index without a lease row that follows one with a row: it ends a run of leases."""

    network_id: int
    range_id: int
    address_index: int


class Cursor(NamedTuple):
    """A range's NEXT_INDEX. It overrides the one in the network's body."""

    network_id: int
    range_id: int
    next_index: int


LEASES = Table("leases", LeaseRow, key=3, shared=False)
GAPS = Table("lease_gaps", Gap, key=3, shared=False)
CURSORS = Table("lease_cursors", Cursor, key=2, shared=False)

# ruff: noqa: S608  # the statements are made of constants
_IN_RANGE = "WHERE network_id = ? AND range_id = ?"
_HIGHEST = LEASES.query(f"SELECT max(address_index) FROM leases {_IN_RANGE}", prefix=2)
_NEXT_GAP = GAPS.query(
    f"SELECT min(address_index) FROM lease_gaps {_IN_RANGE} AND address_index > ?", prefix=2
)
_NEXT_USED = LEASES.query(
    f"SELECT min(address_index) FROM leases {_IN_RANGE} AND address_index >= ?", prefix=2
)
_PAGE = LEASES.query(
    f"SELECT address_index, vm_id FROM leases {_IN_RANGE} ORDER BY address_index LIMIT ? OFFSET ?",
    prefix=2,
)
_VMS = LEASES.query(f"SELECT vm_id FROM leases {_IN_RANGE} AND vm_id >= 0", prefix=2)
_SPAN = LEASES.query(
    f"SELECT address_index, vm_id FROM leases {_IN_RANGE} AND address_index BETWEEN ? AND ?",
    prefix=2,
)
PAGE = 512
_AFTER = LEASES.query(
    f"SELECT address_index, vm_id FROM leases {_IN_RANGE} AND address_index > ?"
    f" ORDER BY address_index LIMIT {PAGE}",
    prefix=2,
)
_SOME_AFTER = LEASES.query(
    f"SELECT address_index, vm_id FROM leases {_IN_RANGE} AND address_index > ?"
    " AND (vm_id < 0 OR vm_id IN (SELECT value FROM json_each(?)))"
    f" ORDER BY address_index LIMIT {PAGE}",
    prefix=2,
)
_SHARED_AFTER = shared_leases.ROWS.query(
    f"SELECT address_index, holder FROM shared_leases {_IN_RANGE}"
    f" AND (address_index, holder) > (?, ?) ORDER BY address_index, holder LIMIT {PAGE}",
    prefix=2,
)
_CURSOR = rows.loose(CURSORS.name, f"SELECT next_index FROM lease_cursors {_IN_RANGE}")


class StoredLeases:
    """Reads the leases that a range had before the call."""

    def __init__(self, call: Call, network_id: int, of: Range) -> None:
        """Prepare to read the leases that the range ``of`` had before this call."""
        self.range = of
        self._call = call
        self._key = network_id, of.id

    def all(self) -> list[tuple[int, int]]:
        """Return (index, holder) for each lease, sorted by index."""
        table = shared_leases.ROWS if self.range.is_shared else LEASES
        stored = table.find(self._call.reader, network_id=self._key[0], range_id=self._key[1])
        return [(row[2], row[3]) for row in stored]

    def pages(self, vms: list[int] | None = None) -> Iterator[list[tuple[int, int]]]:
        """Yield the sorted (index, holder) pairs in pages, between which the caller may pause.

        If ``vms`` is given, the leases of other VMs may be left out.
        """
        some = () if vms is None else (str(vms),)
        query = _SHARED_AFTER if self.range.is_shared else _SOME_AFTER if some else _AFTER
        last = (-1, 0)
        while True:
            after = last if self.range.is_shared else (last[0], *some)
            page = cast("list[tuple[int, int]]", self._call.reader.rows(*query(*self._key, *after)))
            if page:
                yield page
                last = page[-1]
            if len(page) < PAGE:
                return

    def part(self, start: int, end: int) -> list[tuple[int, int]]:
        """Return a slice of the sorted (index, holder) pairs, if possible without reading all."""
        if self.range.is_shared:
            return self.all()[start:end]
        page = self._call.reader.rows(*_PAGE(*self._key, end - start, start))
        return [(int(index or 0), int(holder or 0)) for index, holder in page]

    def count(self) -> int:
        """Return the number of leases. In a shared range, each holder of an address counts."""
        if self.range.is_shared:
            return shared_leases.ROWS.count(self._call.reader, *self._key)
        return LEASES.count(self._call.reader, *self._key)

    def vms(self) -> set[int]:
        """Return the VMs that have a lease, without reading the holds and reservations."""
        if self.range.is_shared:
            return {holder for _, holder in self.all() if holder >= 0}
        return {int(vm or 0) for (vm,) in self._call.reader.rows(*_VMS(*self._key))}

    def highest(self) -> int:
        """Return the highest index in use, or -1."""
        if self.range.is_shared:
            return max((index for index, _ in self.all()), default=-1)
        ((index,),) = self._call.reader.rows(*_HIGHEST(*self._key))
        return -1 if index is None else int(index)

    def holder(self, index: int) -> int | None:
        """Return the holder of an index; None if it is free, or the range is shared."""
        row = LEASES.get(self._call.reader, *self._key, index)
        return self.range.inline.get(index, row.vm_id if row else None)

    def next_used(self, start: int) -> int | None:
        """Return the lowest leased index that is at least ``start``, or None.

        The leases of a shared range are not found.
        """
        ((index,),) = self._call.reader.rows(*_NEXT_USED(*self._key, start))
        return None if index is None else int(index)

    def next_index(self) -> int:
        """Return the stored cursor."""
        stored = self._call.reader.rows(*_CURSOR(*self._key))
        return int(stored[0][0] or 0) if stored else self.range.next_index


class LeaseEditor(StoredLeases):
    """Changes the leases of a range whose network is in the draft."""

    def __init__(self, draft: Draft, network_id: int, of: Range) -> None:
        """Prepare to change the leases of the range ``of``.

        Use ``LeaseEditor.of`` instead, which has the draft write the changes.
        """
        super().__init__(draft.call, network_id, of)
        self._draft = draft
        self._changed: dict[int, int | None] = {}
        self._read: dict[int, int | None] = {}
        self._counter = f"{CURSORS.name}/{network_id}/{of.id}"

    @classmethod
    def of(cls, draft: Draft, network_id: int, of: Range) -> LeaseEditor:
        """Return the draft's editor for the range ``of``, creating it on first use.

        Its changes are written with the draft.
        """
        return draft.row(
            (cls, network_id, of.id), lambda: cls(draft.weak, network_id, of), cls._write
        )

    def read_span(self, start: int, end: int) -> None:
        """Prefetch the leases from ``start`` to ``end`` inclusive with one query, and cache
        them.
        """
        self._read |= dict.fromkeys(range(start, end + 1))
        leases = self._call.reader.rows(*_SPAN(*self._key, start, end))
        self._read.update(cast("list[tuple[int, int]]", leases))

    def holder(self, index: int) -> int | None:
        """Return the holder of an index; None if it is free."""
        return self.range.inline[index] if index in self.range.inline else self._in_rows(index)

    def skip_run(self, index: int) -> int:
        """Return ``index`` if it is free.

        Otherwise skip consecutive leases, and return the next index.

        No free index is ever skipped, but the result may be leased too, so callers repeat this.
        """
        start = index
        while self._changed.get(index) is not None:
            index += 1
        if index > start or self._in_rows(index) is None:
            return index
        ((gap,),) = self._call.reader.rows(*_NEXT_GAP(*self._key, index))
        freed = [at for at, holder in self._changed.items() if holder is None and at > index]
        return min([int(gap or index + 1), *freed])

    def take(self, index: int, holder: int) -> None:
        """Lease an index to ``holder``, without checking that it is free."""
        self._changed[index] = holder

    def free(self, index: int) -> None:
        """Release the lease at an index, whatever its holder."""
        if self.range.inline.pop(index, None) is None:
            self._changed[index] = None

    def cursor(self) -> int:
        """Return the index at which the search for a free address begins.

        The leader keeps it in memory, including moves that are not committed yet, so concurrent
        calls try different addresses. It is only a hint: the lease rows decide.
        """
        index = self._call.ids.get(self._counter, self._call.reader.last_id(self._counter))
        return self.next_index() if index is None else index

    def move_cursor(self, index: int) -> None:
        """Store ``index`` as the start of the next search for a free address."""
        self._call.ids[self._counter] = index
        # The row is deleted only with its range, and the call has read the network.
        exists = self._call.reader.rows(*_CURSOR(*self._key))
        (self._draft.overwrite if exists else self._draft.put)(CURSORS, Cursor(*self._key, index))

    def clear(self) -> None:
        """Delete all rows of a range that is removed. The next range may get its id."""
        self._call.ids[self._counter] = 0
        for table in (LEASES, GAPS, CURSORS, shared_leases.ROWS):
            self._draft.clear(table, *self._key)

    def _stored(self, index: int) -> int | None:
        """Return the holder in an index's stored row, or None. The result is cached."""
        if index not in self._read:
            row = LEASES.get(self._call.reader, *self._key, index)
            self._read[index] = row.vm_id if row else None
        return self._read[index]

    def _in_rows(self, index: int) -> int | None:
        """Return an index's holder after this editor's changes, or None.

        Inline leases are ignored.
        """
        return self._changed[index] if index in self._changed else self._stored(index)

    def _write(self) -> None:
        """Put the changed lease rows into the draft, and update the gap rows around them."""
        changed = self._changed
        draft = self._draft
        for index, holder in changed.items():
            stored = self._stored(index)
            before = None if stored is None else LeaseRow(*self._key, index, stored)
            after = None if holder is None else LeaseRow(*self._key, index, holder)
            draft.replace(LEASES, (*self._key, index), before, after)
        # Within a run that is taken or freed as a whole there is no gap, before or after.
        kinds = {at: (it is None, self._read[at] is None) for at, it in changed.items()}
        for index in sorted({at + step for at in changed for step in (0, 1)}):
            if index not in kinds or index - 1 not in kinds or kinds[index] != kinds[index - 1]:
                self._write_gap(index)

    def _write_gap(self, index: int) -> None:
        """Add or delete the gap row at ``index``, to match the changed leases.

        The lease before a new one is not read, since it may have an uncommitted change to wait for.
        """
        if self._in_rows(index) is None and self._in_rows(index - 1) is not None:
            self._draft.put(GAPS, Gap(*self._key, index))
        elif index - 1 in self._changed:
            self._draft.delete(GAPS, *self._key, index)
        elif self._stored(index) is None:
            self._draft.clear(GAPS, *self._key, index)
