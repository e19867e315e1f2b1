"""Says which months have bills, until when and at which prices.

A *month number* counts the months since January of the year 0, in UTC. A month's *cut-off time* is
the time up to which it is billed: its end, or the present.

A month that ended before the zone stored its prices may have been *calculated*, at the prices of
that day and up to that day, or have bills from OpenNebula. It stays that way.
"""

from bisect import bisect_right
from calendar import timegm
from typing import NamedTuple

from oned.fitness.clocks import is_future
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import transient
from oned.model.leaps import Leaps
from oned.model.tables import attributes, rows
from oned.model.tables.table import Table
from oned.resources.usage.accounting import prices, selection
from oned.resources.usage.accounting.prices import Prices
from oned.resources.vms.history.ledger import LEDGER

YEARS = range(1970, 3000)
ALL = range(12 * YEARS.start, 12 * YEARS.stop)
_PURGED = "ONED_ACCOUNTING_PURGED"
_ONLY_CURRENT = "The present prices apply only to the current month: past months keep theirs."


class Calculation(NamedTuple):
    """A calculated month, with the settings of oned.conf at the time of the calculation.

    Attributes:
        oid: the month number.
        cutoff: the end of the month, or the time of the calculation if that was earlier.
    """

    oid: int
    cutoff: int
    cpu_cost: str
    memory_cost: str
    disk_cost: str
    only_running: int

    @classmethod
    def of(cls, month: int, cutoff: int, given: Prices) -> Calculation:
        """Return the calculation of a month at these prices."""
        cpu, memory, disk = (given.get(f"{it}_COST", "0") for it in ("CPU", "MEMORY", "DISK"))
        return cls(month, cutoff, cpu, memory, disk, int(prices.ONLY_RUNNING in given))

    @property
    def prices(self) -> Prices:
        """The prices that apply until the cut-off time."""
        costs = {"CPU_COST": self.cpu_cost, "MEMORY_COST": self.memory_cost}
        only_running = "YES" if self.only_running else ""
        return {**costs, "DISK_COST": self.disk_cost, prices.ONLY_RUNNING: only_running}


CALCULATED = Table("showback_months", Calculation, shared=False)


class ImportedBill(NamedTuple):
    """A bill that OpenNebula calculated."""

    month: int
    vm: int
    uid: int
    gid: int
    body: str


IMPORTED = Table("showback_imported", ImportedBill, key=2, shared=False)

_FIRST_END = rows.loose(LEDGER.name, "SELECT min(etime) FROM vm_accounting WHERE etime > 0")
_NEXT_IMPORTED = rows.loose(
    IMPORTED.name, "SELECT min(month) FROM showback_imported WHERE month > ?"
)
_IMPORTED_BEFORE = rows.loose(
    IMPORTED.name, "SELECT month, vm FROM showback_imported WHERE month < ? ORDER BY 1, 2 LIMIT ?"
)


class Month(NamedTuple):
    """A month that has bills.

    Attributes:
        calculation: overrides the history of prices until its own cut-off time.
        is_imported: its bills are OpenNebula's.
    """

    number: int
    cutoff: int
    calculation: Calculation | None = None
    is_imported: bool = False

    @property
    def is_complete(self) -> bool:
        return self.cutoff == start_of(self.number + 1)


def billed(call: Call) -> dict[int, Month]:
    """Return the months that have bills by their numbers, in order."""
    found = {it: Month(it, start_of(it + 1), is_imported=True) for it in _imported(call)}
    calculated = _calculated(call)
    found |= {it.oid: Month(it.oid, it.cutoff, it) for it in calculated.values()}
    if call.has(prices.CHANGES.level):
        first_current = month_at(prices.began(call))
        for number in _used(call):
            if number >= first_current or number not in found:
                cutoff = min(start_of(number + 1), call.now)
                found[number] = Month(number, cutoff, calculated.get(number))
    return dict(sorted(found.items()))


def _used(call: Call) -> range:
    """Return the months from the oldest usage that is not purged until now."""
    first = max(selection.first_time(call), _purged_until(call))
    return range(month_at(first), month_at(call.now) + 1)


def _imported(call: Call) -> list[int]:
    """Return the months that have bills from OpenNebula."""
    numbers = [-1]
    while (following := call.reader.rows(*_NEXT_IMPORTED(numbers[-1]))[0][0]) is not None:
        numbers.append(int(following))
    return numbers[1:]


def _calculated(call: Call) -> dict[int, Calculation]:
    """Return the stored calculation of each month, corrected for a wrong clock.

    Future months are left out, and a future cut-off time is replaced by the current time.
    """
    return {
        it.oid: it._replace(cutoff=call.now) if is_future(it.cutoff, call.now) else it
        for it in CALCULATED.find(call.reader)
        if not is_future(start_of(it.oid), call.now)
    }


def record_terms(call: Call) -> None:
    """Store the prices of oned.conf from now on, and repair what a wrong clock has dated."""
    with Draft(call) as draft:
        prices.record_defaults(draft, call.now)
        _repair_purge_mark(draft)


def are_terms_recorded(call: Call) -> bool:
    """Return True if ``record_terms`` has nothing to do."""
    mark = int(attributes.read(call.reader, _PURGED) or 0)
    return prices.is_recorded(call) and not is_future(mark, call.now)


def calculate(draft: Draft, wanted: range) -> None:
    """Apply the present prices to all of the current month, if it is among the ``wanted``.

    A past month keeps its prices. If it was calculated before its end, it is completed at these.
    If ``wanted`` has a start, OpenNebula's bills are replaced by ours, at the zone's first prices.
    The reply warns if months that were asked for stay as they are.

    Raises:
        Failure: the zone's time is in doubt, so that the current month may have ended.
    """
    call = draft.call
    _repair_purge_mark(draft)
    if not call.has(prices.CHANGES.level):
        _store_calculations(draft, wanted)
        return
    current = month_at(call.now)
    replaced = _used(call) if wanted.start > ALL.start else ()
    changed = set()
    for month in (it for it in billed(call).values() if it.number in wanted):
        end = start_of(month.number + 1)
        if month.is_imported and month.number in replaced:
            first = prices.changes(call, prices.DEFAULT)[0][1]
            draft.put(CALCULATED, Calculation.of(month.number, end, first))
        elif month.calculation and month.number < current and not month.is_complete:
            draft.put(CALCULATED, month.calculation._replace(cutoff=end))
        else:
            continue
        changed.add(month.number)
    past = range(wanted.start, min(wanted.stop, current))
    if current not in wanted and not changed:
        call.warn(f"Nothing has changed. {_ONLY_CURRENT}")
    elif wanted.start > ALL.start and (kept := len(past) - len(changed)) > 0:
        call.warn(f"The bills of {kept} of the past months have not changed. {_ONLY_CURRENT}")
    if current in wanted:
        if not call.is_time_sure():
            raise transient("The zone's time is in doubt. See: onezone check")
        draft.delete(CALCULATED, current)
        prices.backdate(draft, Leaps(call).recorded(start_of(current)))


def _store_calculations(draft: Draft, wanted: range) -> None:
    """Store the present prices for each of these months, in a zone without their history."""
    call = draft.call
    given = prices.configured(call.config.usage)
    for number in _used(call):
        if number in wanted:
            cutoff = min(start_of(number + 1), call.now)
            draft.put(CALCULATED, Calculation.of(number, cutoff, given))


def _purged_until(call: Call) -> int:
    """Return the time up to which accounting records have been purged, or 0.

    If a wrong clock has stored a future time, this returns the start of the month in which the
    first remaining record ended. The wrong purge deleted all ended records, so that record ended
    after the purge.
    """
    mark = int(attributes.read(call.reader, _PURGED) or 0)
    if is_future(mark, call.now):
        oldest = int(call.reader.rows(*_FIRST_END())[0][0] or call.now)
        return start_of(month_at(min(oldest, call.now)))
    return mark


def _repair_purge_mark(draft: Draft) -> int:
    """Return ``_purged_until``, and store it if it was in the future: that date will come."""
    mark = _purged_until(draft.call)
    if mark != int(attributes.read(draft.call.reader, _PURGED) or 0):
        draft.put(attributes.ROWS, attributes.Attribute(_PURGED, str(mark)))
    return mark


def forget(draft: Draft, time: int) -> int:
    """Mark all months before the one that contains ``time`` as purged, and return its start.

    They have no bills any more: with only some of their usage, those would be wrong.
    """
    first = month_at(max(time, 0))
    if start_of(first) > _repair_purge_mark(draft):
        draft.put(attributes.ROWS, attributes.Attribute(_PURGED, str(start_of(first))))
        for month in draft.find(CALCULATED):
            if month.oid < first:
                draft.delete(CALCULATED, month.oid)
    return start_of(first)


def forget_imported(draft: Draft, time: int, limit: int) -> int:
    """Delete up to ``limit`` bills imported from OpenNebula, and return how many.

    Only bills from before the month that contains ``time`` are deleted.
    """
    keys = draft.call.reader.rows(*_IMPORTED_BEFORE(month_at(time), limit))
    for key in keys:
        draft.clear(IMPORTED, *key)
    return len(keys)


def start_of(month: int) -> int:
    """Return the Unix time at which the month with this number begins."""
    return timegm((month // 12, month % 12 + 1, 1, 0, 0, 0))


def month_at(time: int) -> int:
    """Return the number of the month that contains a Unix time."""
    return ALL[bisect_right(ALL, time, key=start_of) - 1]
