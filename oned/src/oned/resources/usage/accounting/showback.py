"""Showback: the monthly cost of VMs.

A calculation stores only each month's prices and cut-off time, so it is one small log entry for any
number of VMs. The bills follow from that and the accounting records whenever they are read. A
*month number* counts the months since January of the year 0, in UTC.

A month's *cut-off time* is its end, or the time of the calculation if that was earlier.
"""

from bisect import bisect_right
from calendar import timegm
from collections import defaultdict
from decimal import ROUND_HALF_UP, Context, Decimal
from typing import NamedTuple

from oned.fitness.clocks import is_future
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import unauthorized, wrong_parameter
from oned.model.calls.registry import Registry, integer
from oned.model.common import checks
from oned.model.common.lists import Parts, Stream
from oned.model.pools import xml
from oned.model.tables import attributes, rows
from oned.model.tables.table import Table
from oned.resources.usage.accounting import records
from oned.resources.usage.accounting.records import NO_LIMIT, Selection
from oned.resources.vms.history.ledger import LEDGER, NEVER, Account
from oned.resources.vms.model import Vm
from oned.template import types

_YEARS = range(1970, 3000)
_MONTHS = range(12 * _YEARS.start, 12 * _YEARS.stop)
_PERIOD = tuple(integer(f"{at}_{unit}") for at in ("start", "end") for unit in ("month", "year"))
_CENT = Decimal("0.01")
_ROUNDING = Context(prec=60, rounding=ROUND_HALF_UP)
_NUMBER = types.Number(most=2**63)
_PURGED = "ONED_ACCOUNTING_PURGED"


class Month(NamedTuple):
    """A calculated month in UTC, with the settings of oned.conf at the time of the calculation.

    Attributes:
        oid: the number of months since January of the year 0.
        cutoff: the end of the month, or the time of the calculation if that was earlier.
    """

    oid: int
    cutoff: int
    cpu_cost: str
    memory_cost: str
    disk_cost: str
    only_running: int


CALCULATED = Table("showback_months", Month, shared=False)


class ImportedBill(NamedTuple):
    """A bill that OpenNebula calculated. It is shown until its month is calculated here."""

    month: int
    vm: int
    uid: int
    gid: int
    body: str


IMPORTED = Table("showback_imported", ImportedBill, key=2, shared=False)

_FIRST_END = rows.loose(LEDGER.name, "SELECT min(etime) FROM vm_accounting WHERE etime > 0")
_IMPORTED_MONTHS = rows.loose(IMPORTED.name, "SELECT DISTINCT month FROM showback_imported")
_IMPORTED_BEFORE = rows.loose(
    IMPORTED.name, "SELECT month, vm FROM showback_imported WHERE month < ? ORDER BY 1, 2 LIMIT ?"
)


def register(registry: Registry) -> None:
    """Register ``one.vmpool.calculateshowback`` and ``one.vmpool.showback``."""
    registry.write(
        "one.vmpool.calculateshowback",
        _calculate,
        *_PERIOD,
        when_disabled=True,
        rights=("group 0",),
        summary="Calculate the cost of all virtual machines in a range of months",
    )
    registry.read(
        "one.vmpool.showback",
        _showback,
        *(integer("filter"), *_PERIOD),
        summary="The calculated cost of virtual machines by month, as XML",
    )


def _calculate(call: Call, *period: int) -> str:
    """Store the current prices and cut-off time for each month of a period. Return " ".

    ``period`` is the first month and year, then the last. Only group oneadmin may call this.

    Future months, purged months and months before the oldest record are skipped.
    """
    if not call.caller.is_admin:
        raise unauthorized(call.caller.uid, "Action reserved for group 0 only")
    wanted = _months(*period)
    settings = call.config.usage
    cost = settings.default_cost
    terms = f"{cost.cpu:f}", f"{cost.memory:f}", f"{cost.disk:f}", int(settings.only_running)
    with Draft(call) as draft:
        first = max(records.first_time(call), _purged_until(draft))
        for month in range(_month_at(first), _month_at(call.now) + 1):
            if month in wanted:
                draft.put(CALCULATED, Month(month, min(_start(month + 1), call.now), *terms))
    return " "


def _purged_until(draft: Draft) -> int:
    """Return the time up to which accounting records have been purged, or 0.

    If a wrong clock has stored a future time, this repairs it: it stores and returns the start of
    the month in which the first remaining record ended. The wrong purge deleted all ended records,
    so that record ended after the purge.
    """
    call = draft.call
    mark = int(attributes.read(call.reader, _PURGED) or 0)
    if is_future(mark, call.now):
        oldest = int(call.reader.rows(*_FIRST_END())[0][0] or call.now)
        mark = _start(_month_at(min(oldest, call.now)))
        draft.put(attributes.ROWS, attributes.Attribute(_PURGED, str(mark)))
    return mark


def _calculated(call: Call) -> list[Month]:
    """Return the stored calculation of each month, corrected for a wrong clock.

    Future months are left out, and a future cut-off time is replaced by the current time.
    """
    return [
        month._replace(cutoff=call.now) if is_future(month.cutoff, call.now) else month
        for month in CALCULATED.find(call.reader)
        if not is_future(_start(month.oid), call.now)
    ]


def forget(draft: Draft, time: int) -> int:
    """Delete the calculations of all months before the month that contains ``time``.

    Returns the start of that month. The earlier months are marked as purged, and cannot be
    calculated again: with only some of their records, the bills would be wrong.
    """
    first = _month_at(max(time, 0))
    if _start(first) > _purged_until(draft):
        draft.put(attributes.ROWS, attributes.Attribute(_PURGED, str(_start(first))))
        for month in draft.find(CALCULATED):
            if month.oid < first:
                draft.delete(CALCULATED, month.oid)
    return _start(first)


def forget_imported(draft: Draft, time: int, limit: int) -> int:
    """Delete up to ``limit`` bills imported from OpenNebula, and return how many.

    Only bills from before the month that contains ``time`` are deleted.
    """
    keys = draft.call.reader.rows(*_IMPORTED_BEFORE(_month_at(time), limit))
    for key in keys:
        draft.clear(IMPORTED, *key)
    return len(keys)


def months(call: Call) -> dict[int, int | None]:
    """Map each month number with bills to its cut-off time, or to None if it is complete."""
    imported = [int(oid or 0) for (oid,) in call.reader.rows(*_IMPORTED_MONTHS())]
    return dict.fromkeys(imported) | {
        it.oid: it.cutoff if it.cutoff < _start(it.oid + 1) else None for it in _calculated(call)
    }


def _showback(call: Call, flag: int, *period: int) -> Stream:
    """Stream the bills that match the filter ``flag`` as XML, for a period of months.

    ``period`` is the first month and year, then the last.
    """
    wanted = _months(*period)
    selection = Selection(call, flag)

    def parts() -> Parts:
        """Yield the XML of each month's bills: the calculated ones, or else the imported ones."""
        calculated = {month.oid: month for month in _calculated(call)}
        for oid in sorted(it for it in months(call) if it in wanted):
            if oid in calculated:
                yield from _bills(selection, calculated[oid])
            else:
                yield from selection.imported_bills(oid)

    return Stream("SHOWBACK_RECORDS", parts)


def _bills(selection: Selection, month: Month) -> Parts:
    """Render one bill for each VM and each owner that it had in the month."""
    bills: defaultdict[tuple[int, int], _Bill] = defaultdict(lambda: _Bill(month))
    current = None
    for run in selection.overlapping(_start(month.oid), month.cutoff):
        finished: list[_Bill] = []
        for row, vm in run:
            if row.vm != current:
                finished += bills.values()
                bills.clear()
                current = row.vm
            bills[row.owner].add(row, vm)
        yield "".join([each.to_xml() for each in finished])
    yield "".join([each.to_xml() for each in bills.values()])


class _Bill:
    """Sums records by the second, and rounds once."""

    def __init__(self, month: Month) -> None:
        self._month = month
        self._names: dict[str, object] = {}
        self._sums: defaultdict[str, Decimal] = defaultdict(Decimal)

    def add(self, row: Account, vm: Vm) -> None:
        """Add the time and costs of one history record, as far as it lies in the bill's month."""
        month = self._month
        record = vm.current_history
        placed = self._seconds(record.stime, record.etime)
        running = self._seconds(record.rstime, record.retime)
        charged = running if month.only_running else placed
        costs = {
            name: amount * _number(vm.spec.get(name) or "", default_price)
            for name, default_price, amount in (
                ("CPU_COST", month.cpu_cost, charged * _number(row.cpu)),
                ("MEMORY_COST", month.memory_cost, charged * _number(row.memory_mb)),
                ("DISK_COST", month.disk_cost, placed * row.disk_mb),
            )
        }
        costs.update(TOTAL_COST=sum(costs.values(), Decimal()), HOURS=placed, RHOURS=running)
        for name, value in costs.items():
            self._sums[name] += value
        self._names.update(VMID=vm.oid, VMNAME=vm.name, UID=vm.uid, GID=vm.gid)
        self._names.update(UNAME=vm.uname, GNAME=vm.gname)

    def to_xml(self) -> str:
        year, month = divmod(self._month.oid, 12)
        sums = {
            name: f"{_ROUNDING.quantize(value / 3600, _CENT):f}".removesuffix(".00")
            for name, value in self._sums.items()
        }
        return xml.record("SHOWBACK", {**self._names, "YEAR": year, "MONTH": month + 1, **sums})

    def _seconds(self, start: int, end: int) -> Decimal:
        """Return how many seconds of an interval lie in the month, before its cut-off time.

        A ``start`` of 0 means that it never began, and an ``end`` of 0 that it continues.
        """
        overlap = min(end or NEVER, self._month.cutoff) - max(start, _start(self._month.oid))
        return Decimal(max(overlap, 0) if start else 0)


def _number(text: str, default: str = "0") -> Decimal:
    """Parse a decimal number, or return ``default`` if it is missing or invalid."""
    try:
        return _NUMBER.parse(text)
    except ValueError:  # It is missing, or was stored unchecked.
        return Decimal(default)


def _months(start_month: int, start_year: int, end_month: int, end_year: int) -> range:
    """Return the month numbers of a period, including both ends. -1 means no limit."""
    with checks.about("START_MONTH"):
        first = _month(start_month, start_year, default=_MONTHS[0])
    with checks.about("END_MONTH"):
        last = _month(end_month, end_year, default=_MONTHS[-1])
    if last < first:
        raise wrong_parameter("The last month is before the first month", attribute="END_MONTH")
    return range(first, last + 1)


def _month(month: int, year: int, *, default: int) -> int:
    """Validate a month and year, and return their month number; ``default`` if either is -1."""
    if month not in (NO_LIMIT, *range(1, 13)) or (year != NO_LIMIT and year not in _YEARS):
        raise wrong_parameter(
            f"Invalid month {month}/{year}: give 1 to 12 and {_YEARS[0]} to {_YEARS[-1]},"
            " or -1 for no limit"
        )
    return default if NO_LIMIT in (month, year) else 12 * year + month - 1


def _start(month: int) -> int:
    """Return the Unix time at which the month with this number begins."""
    return timegm((month // 12, month % 12 + 1, 1, 0, 0, 0))


def _month_at(time: int) -> int:
    """Return the number of the month that contains a Unix time."""
    return _MONTHS[bisect_right(_MONTHS, time, key=_start) - 1]
