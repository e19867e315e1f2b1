"""Records which objects have changed, so that open pages need not read the others again.

Each change gets an increasing sequence number.
"""

from collections import OrderedDict, defaultdict
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from itertools import takewhile

from oned.model.tables import series
from oned.model.tables.row_changes import RowChange
from oned.resources.vms.lifecycle.store import OPERATIONS
from oned.resources.vms.model import Vm
from oned.transactions.feed import Feed

KEPT = 4096
"""How many changed objects are kept per table. A view that missed more rereads its list."""

_NOUNS = "vm host datastore image network template secgroup marketplaceapp user group backupjob"
_POOLS = tuple(f"{noun}_pool" for noun in _NOUNS.split())
_PARTS_OF_VMS = {OPERATIONS.name: 1, series.LOG.table: series.key(1, 0)}
"""Tables whose rows count as a change of their VM, each with the divisor that gives its ID."""


class Journal:
    """Numbers the row changes of one server, while at least one page is open.

    A snapshot reports no rows: views notice it by the versions of the tables.
    """

    def __init__(self, feed: Feed) -> None:
        self._feed = feed
        self._pages = 0
        self._number = 0
        self._changed: dict[str, OrderedDict[int, int]] = defaultdict(OrderedDict)
        self._forgotten: dict[str, int] = {}

    @contextmanager
    def following(self) -> Iterator[None]:
        """Record row changes inside the block. Recording stops when the last such block ends."""
        self._pages += 1
        self._feed.subscribe(self._applied, [*_POOLS, *_PARTS_OF_VMS])
        try:
            yield
        finally:
            self._pages -= 1
            if not self._pages:
                self._feed.subscribe(self._applied, [])

    def latest(self, table: str) -> int:
        """Return the sequence number of a table's last recorded change, or 0."""
        return next(reversed(self._changed[table].values()), 0)

    def of(self, table: str, oid: int) -> int:
        """Return the sequence number of an object's last change, for use as its version.

        For an object without a recorded change, return the number of the last change that was
        evicted from its table's records, or 0.
        """
        return self._changed[table].get(oid) or self._forgotten.get(table, 0)

    def since(self, table: str, number: int) -> frozenset[int] | None:
        """Return the IDs changed after sequence ``number``; None if some were already evicted."""
        if number < self._forgotten.get(table, 0):
            return None
        newer = takewhile(lambda item: item[1] > number, reversed(self._changed[table].items()))
        return frozenset(oid for oid, _ in newer)

    def _applied(self, changes: Sequence[RowChange]) -> None:
        """Give each changed object a new sequence number, and evict the oldest beyond ``KEPT``.

        A change to a VM's operation or log counts as a change of the VM.
        """
        for change in changes:
            table = change.table
            oid = int(change.key or 0)
            if table in _PARTS_OF_VMS:
                table, oid = Vm.KIND.table, oid // _PARTS_OF_VMS[table]
            changed = self._changed[table]
            changed[oid] = self._number = self._number + 1
            changed.move_to_end(oid)
            if len(changed) > KEPT:
                self._forgotten[table] = changed.popitem(last=False)[1]
