"""Computes the bills of a month from its spans and the history of prices.

A *bill* is the cost of one object for one owner and month. It is summed by the second in whole
numbers, and rounded once, to hundredths. A *tariff* says what a span's items cost per hour, for
each part of the month in which no price of theirs changed.
"""

from collections.abc import Iterator
from decimal import Context, Decimal
from itertools import pairwise
from typing import Any, NamedTuple

from oned.model.calls.call import Call
from oned.model.pools import xml
from oned.resources.networks.attributes import ADDRESS_COST
from oned.resources.usage.accounting import prices
from oned.resources.usage.accounting.months import Month, start_of
from oned.resources.usage.accounting.prices import DEFAULT, History, Prices
from oned.resources.usage.accounting.selection import Selection
from oned.resources.vms.history import spans
from oned.resources.vms.history.spans import NEVER, Billed, Item, Meter

AMOUNTS = ("CPU_COST", "MEMORY_COST", "DISK_COST", "ADDRESS_COST", "TOTAL_COST", "HOURS", "RHOURS")
"""The elements of ``Bill.amounts``."""

_CPU, _MEMORY, _DISK, _ADDRESS = range(4)
_OWN = "own"
_METERS = {
    Meter.CPU: (_CPU, _OWN, "CPU_COST"),
    Meter.MEMORY: (_MEMORY, _OWN, "MEMORY_COST"),
    Meter.DISK: (_DISK, _OWN, "DISK_COST"),
    Meter.SNAPSHOT: (_DISK, "SNAPSHOT_COST", _OWN, "DISK_COST"),
    Meter.STOPPED_DISK: (_DISK, "STOPPED_DISK_COST"),
    Meter.STOPPED_SNAPSHOT: (_DISK, "SNAPSHOT_COST", "STOPPED_DISK_COST"),
    Meter.IMAGE: (_DISK, "IMAGE_COST"),
    Meter.BACKUP: (_DISK, "BACKUP_COST"),
    Meter.ADDRESS: (_ADDRESS, ADDRESS_COST),
}
"""For each meter: the amount that it adds to, and its prices, of which the first given applies."""

_DIGITS = 24
_EXACT = Context(prec=100)
_CENT = 36 * 10**_DIGITS
"""A hundredth of a price's unit, in seconds times hourly rates, which have ``_DIGITS`` decimals."""

type _Tariff = list[tuple[int, int, int, int, int, int, bool]]
"""Start, end, the rates of CPU, memory, disk and addresses, and whether only running counts."""


class Bill(NamedTuple):
    """The cost of an object, or the total of a user or group.

    Attributes:
        kind: a ``Billed``.
        amounts: the ``AMOUNTS``, in hundredths.
    """

    kind: int
    oid: int
    name: str
    uid: int
    gid: int
    uname: str
    gname: str
    amounts: tuple[int, ...]


def of_month(call: Call, selection: Selection, month: Month) -> Iterator[list[Bill]]:
    """Yield a month's bills in the order of their objects, in batches that may be empty.

    A VM gets one for each owner that it had on a host. What has no price adds no bill.
    """
    if month.is_imported:
        yield from ([*map(_parse, batch)] for batch in selection.imported_bills(month.number))
        return
    meter = _Meter(call, selection, month)
    for run in selection.spans(start_of(month.number), month.cutoff):
        yield meter.add(run)
    yield meter.finish()


def _parse(body: str) -> Bill:
    """Return the bill in the XML of one that OpenNebula calculated."""
    texts = {str(child.tag): child.text or "" for child in xml.tree(body)}
    oid, uid, gid = (int(spans.number(texts.get(tag, ""))) for tag in ("VMID", "UID", "GID"))
    name, uname, gname = (texts.get(tag, "") for tag in ("VMNAME", "UNAME", "GNAME"))
    amounts = tuple(round(100 * spans.number(texts.get(tag, ""))) for tag in AMOUNTS)
    return Bill(Billed.VM, oid, name, uid, gid, uname, gname, amounts)


class _Meter:
    """Sums the spans of one month, which it is given in the order of their objects."""

    def __init__(self, call: Call, selection: Selection, month: Month) -> None:
        self._call = call
        self._selection = selection
        self._month = month
        self._start = start_of(month.number)
        self._histories: dict[int, History] = {}
        self._tariffs: dict[str, _Tariff] = {}
        self._object = -1, -1
        self._sums: dict[tuple[int, int], list[Any]] = {}
        """By owner: the four costs, the seconds on a host and running, and the last names."""

    def add(self, run: list[Any]) -> list[Bill]:
        """Add the values of spans, and return the bills of the objects that are complete."""
        finished: list[Bill] = []
        first, cutoff, now = self._start, self._month.cutoff, self._call.now
        has_leaps = bool(self._selection.leaps.valid)
        for kind, oid, part, uid, gid, _, _, start, end, ran, stopped, items, *names in run:
            if (tariff := self._tariffs.get(items)) is None:
                tariff = self._tariffs[items] = self._tariff(spans.decode(items))
            if part >= NEVER and not tariff:
                continue
            if (kind, oid) != self._object:
                finished += self.finish()
                self._object = kind, oid
            if (sums := self._sums.get((uid, gid))) is None:
                sums = self._sums[uid, gid] = [0, 0, 0, 0, 0, 0, names]
            sums[6] = names
            times: tuple[int, ...] = start, end, ran, stopped
            if has_leaps or max(times) > now:
                times = tuple(map(self._selection.actual, times))
            begin, finish = times[0] or NEVER, times[1] or NEVER  # 0: it never began, or lasts.
            run_begin, run_finish = times[2] or NEVER, times[3] or NEVER
            if part < NEVER:
                sums[4] += max(min(finish, cutoff) - max(begin, first), 0)
                sums[5] += max(min(run_finish, cutoff) - max(run_begin, first), 0)
            for since, until, cpu, memory, disk, address, only_running in tariff:
                held = charged = max(min(finish, until) - max(begin, since), 0)
                if only_running:
                    charged = max(min(run_finish, until) - max(run_begin, since), 0)
                sums[_CPU] += cpu * charged
                sums[_MEMORY] += memory * charged
                sums[_DISK] += disk * held
                sums[_ADDRESS] += address * held
        return finished

    def finish(self) -> list[Bill]:
        """Return the bills of the last object, and forget it."""
        bills = []
        half = _CENT // 2
        for (uid, gid), (cpu, memory, disk, address, placed, ran, names) in self._sums.items():
            amounts = (
                (cpu + half) // _CENT,
                (memory + half) // _CENT,
                (disk + half) // _CENT,
                (address + half) // _CENT,
                (cpu + memory + disk + address + half) // _CENT,
                (placed + 18) // 36,
                (ran + 18) // 36,
            )
            bills.append(Bill(*self._object, names[0], uid, gid, names[1], names[2], amounts))
        self._sums.clear()
        return bills

    def _tariff(self, items: list[Item]) -> _Tariff:
        """Return what these items cost in each part of the month. Free parts are left out."""
        scopes = [int(it.detail) if it.meter is Meter.ADDRESS else DEFAULT for it in items]
        histories = [self._history(scope) for scope in scopes]
        start, end = self._start, self._month.cutoff
        changes = {time for each in histories for time in each.starts if start < time < end}
        tariff: _Tariff = []
        for since, until in pairwise(sorted({start, end, *changes})):
            rates = [0, 0, 0, 0]
            for item, history in zip(items, histories, strict=True):
                column, *names = _METERS[item.meter]
                given = {**history.at(since), _OWN: item.detail}
                price = next(filter(None, (given.get(str(name)) for name in names)), "0")
                rates[int(column)] += _rate(item.amount, price)
            if any(rates):
                only_running = bool(self._history(DEFAULT).at(since).get(prices.ONLY_RUNNING))
                tariff.append((since, until, rates[0], rates[1], rates[2], rates[3], only_running))
        return tariff

    def _history(self, scope: int) -> History:
        """Return the prices of a scope by their actual times, with the month's calculation."""
        if scope not in self._histories:
            actual = self._selection.actual
            by_time: dict[int, Prices] = {
                actual(since): each for since, each in prices.changes(self._call, scope)
            }
            if scope == DEFAULT and (calculation := self._month.calculation):
                until = calculation.cutoff
                by_time = {max(since, until): each for since, each in by_time.items()}
                by_time[0] = calculation.prices
            starts = sorted(by_time)
            self._histories[scope] = History(starts, [by_time[since] for since in starts])
        return self._histories[scope]


def _rate(amount: Decimal | int, price: str) -> int:
    """Return the hourly cost of an amount, as a whole number with ``_DIGITS`` decimals."""
    return int(_EXACT.scaleb(_EXACT.multiply(amount, Decimal(price)), _DIGITS))


class Totals:
    """Sums bills by user or by group. The totals are sums of the rounded amounts."""

    def __init__(self, *, by_group: bool) -> None:
        self._by_group = by_group
        self._sums: dict[int, Bill] = {}

    def add(self, bills: list[Bill]) -> None:
        for bill in bills:
            key = bill.gid if self._by_group else bill.uid
            if former := self._sums.get(key):
                amounts = tuple(map(int.__add__, former.amounts, bill.amounts, strict=True))
                self._sums[key] = Bill(*bill[:-1], amounts)
            else:
                self._sums[key] = bill

    def accounts(self) -> list[tuple[int, str, tuple[int, ...]]]:
        """Return the ID, name and amounts of each user or group, in the order of their IDs."""
        return [
            (oid, bill.gname if self._by_group else bill.uname, bill.amounts)
            for oid, bill in sorted(self._sums.items())
        ]


def figure(hundredths: int) -> str:
    """Return an amount as text, such as 3.50 or 3."""
    whole, cents = divmod(hundredths, 100)
    return f"{whole}.{cents:02}" if cents else str(whole)
