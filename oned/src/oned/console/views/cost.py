"""The console view of the monthly cost (showback) that the user may see, and its CSV file.

A month is a number, counted from January of the year 0. The page lists its bills, or their totals
by user or by group.
"""

import csv
import io
from collections.abc import Callable, Hashable
from itertools import batched
from typing import Any, NamedTuple

from cachetools import LRUCache

from oned.base.spreadsheets import without_formula
from oned.console.selection import sort_key
from oned.console.viewer import Viewer
from oned.console.views.base import Json, Shared, View
from oned.model.calls.failures import wrong_parameter
from oned.model.common import lists
from oned.resources.usage.accounting import bills, months, prices
from oned.resources.usage.accounting.months import Month
from oned.resources.usage.accounting.selection import Selection
from oned.resources.vms.history.spans import Billed
from oned.transactions.fair_scheduling import pause

REFRESH_SECONDS = 60

_AMOUNTS = ("cpu", "memory", "disk", "addresses", "cost", "hours")
"""The page's names of the first ``bills.AMOUNTS``."""
_ORDERS_MAX = 4
_NAMES = ("name", "owner", "group")
_TERMS = (months.CALCULATED.name, months.IMPORTED.name, prices.CHANGES.name)
_KINDS: dict[int, str] = {kind: kind.name.lower() for kind in Billed}


class _Line(NamedTuple):
    """A bill, or the total of a user or group. ``amounts`` are in hundredths."""

    kind: str
    id: int
    name: str
    owner: str
    group: str
    amounts: tuple[int, ...]


class _Table:
    """The ``lines`` of a month with their ``sums``. It keeps the orders that were last shown."""

    def __init__(self, lines: list[_Line]) -> None:
        self.lines = lines
        columns = zip(*(line.amounts for line in lines), strict=True)
        self.sums = tuple(map(sum, columns)) or (0,) * len(_AMOUNTS)
        self._orders = LRUCache[tuple[str, bool], list[_Line]](_ORDERS_MAX)

    def sorted_by(self, field: str, *, is_reversed: bool) -> list[_Line]:
        """Return the lines in the order of a name or an amount. Do not change the list."""
        if (order := (field, is_reversed)) not in self._orders:
            self._orders[order] = sorted(self.lines, key=_key(field), reverse=is_reversed)
        return self._orders[order]


def _key(field: str) -> Callable[[_Line], Any]:
    """Return the function that gives a line's sort key for a name or an amount."""
    if field in _NAMES:
        return lambda line: sort_key(getattr(line, field))
    index = _AMOUNTS.index(field)
    return lambda line: line.amounts[index]


class CostView(View):
    """The cost in the month ``id``, or with -1 in the latest. ``group`` may be user or group."""

    def stamp(self) -> Hashable:
        """Return a value that changes with the prices, and regularly as the costs grow."""
        return self.viewer.versions(*_TERMS), self.viewer.every(REFRESH_SECONDS)

    async def read(self) -> Json:
        """Return a sorted page of a month's lines, their sums, and the available months.

        Raises ``Failure`` for an unknown sort order or grouping.
        """
        query = self.query
        billed = months.billed(self.viewer.call())
        month = billed.get(query.id) or billed.get(max(billed, default=-1))
        sort = query.sort or "-cost"
        if (field := sort.removeprefix("-")) not in (*_NAMES, *_AMOUNTS):
            raise wrong_parameter(f'This list cannot be sorted by "{field}"')
        table = await _table(self.viewer, self.shared, month, query.group) if month else _Table([])
        lines = table.sorted_by(field, is_reversed=sort.startswith("-"))
        return {
            "months": sorted(billed, reverse=True),
            "month": month and month.number,
            "until": None if month is None or month.is_complete else month.cutoff,
            "by": query.group,
            "sums": _shown(table.sums),
            "total": len(lines),
            "rows": [
                dict(zip(line._fields[:-1], line[:-1], strict=True)) | _shown(line.amounts)
                for line in lines[query.offset : query.offset + query.limit]
            ],
        }


def _shown(amounts: tuple[int, ...]) -> Json:
    return {name: amount / 100 for name, amount in zip(_AMOUNTS, amounts, strict=False)}


async def export(viewer: Viewer, shared: Shared, number: str, by: str) -> tuple[str, str]:
    """Return the name and text of a CSV file with the lines of the month ``number``.

    Raises ``Failure`` if that month has no bills, or for an unknown grouping.
    """
    billed = {str(it.number): it for it in months.billed(viewer.call()).values()}
    if (month := billed.get(number)) is None:
        raise wrong_parameter("This month has no bills")
    date = f"{month.number // 12}-{month.number % 12 + 1:02}"
    output = io.StringIO()
    writer = csv.writer(output, lineterminator="\n")
    names = ("NAME",) if by else ("NAME", "USER_NAME", "GROUP_NAME")
    writer.writerow(("MONTH", "TYPE", "ID", *names, *bills.AMOUNTS))
    for batch in batched((await _table(viewer, shared, month, by)).lines, 500, strict=False):
        for kind, oid, *texts, amounts in batch:
            shown = map(without_formula, texts[: len(names)])
            writer.writerow((date, kind, oid, *shown, *map(bills.figure, amounts)))
        await pause()
    return f"cost-{date}{by and f'-by-{by}'}.csv", output.getvalue()


async def _table(viewer: Viewer, shared: Shared, month: Month, by: str) -> _Table:
    """Return a month's bills, or their totals ``by`` user or group; from the cache if possible."""
    if by not in ("", "user", "group"):
        raise wrong_parameter('Totals are by "user" or by "group"')
    visible = viewer.caller.is_admin or viewer.versions("vm_pool")
    stamp = viewer.versions(*_TERMS), viewer.every(REFRESH_SECONDS)
    key = "bills", month.number, stamp, viewer.rights(), visible
    if (kept := shared.cache.result(key)) is None:
        call = viewer.call()
        found = []
        for batch in bills.of_month(call, Selection(call, lists.ALL), month):
            found += batch
            await pause()
        shared.cache.remember(key, kept := (found, {}))
    tables: dict[str, _Table] = kept[1]
    if by not in tables:
        tables[by] = _Table(await _lines(kept[0], by))
    return tables[by]


async def _lines(found: list[bills.Bill], by: str) -> list[_Line]:
    """Return a line for each bill, or for each of their totals ``by`` user or group."""
    lines = list[_Line]()
    totals = bills.Totals(by_group=by == "group")
    for at in range(0, len(found), 2000):
        if by:
            totals.add(found[at : at + 2000])
        else:
            lines += [
                _Line(_KINDS[it.kind], it.oid, it.name, it.uname, it.gname, it.amounts)
                for it in found[at : at + 2000]
            ]
        await pause()
    return lines + [_Line(by, oid, name, "", "", sums) for oid, name, sums in totals.accounts()]
