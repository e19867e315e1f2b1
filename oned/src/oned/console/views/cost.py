"""The console view of the monthly cost (showback) of the VMs that the user may see.

A month is a number, counted from January of the year 0.

A *bill* is one VM's cost for one month.
"""

from collections.abc import Hashable
from decimal import Decimal
from operator import attrgetter
from typing import Any, NamedTuple

from oned.console.cache import IDLE_SECONDS
from oned.console.selection import sort_key
from oned.console.viewer import parse
from oned.console.views.base import Json, View
from oned.model.calls.failures import wrong_parameter
from oned.model.common import lists
from oned.resources.usage.accounting import showback
from oned.transactions.fair_scheduling import pause

_AMOUNTS = {
    "hours": "HOURS",
    "cpu": "CPU_COST",
    "memory": "MEMORY_COST",
    "disk": "DISK_COST",
    "cost": "TOTAL_COST",
}


class _Bill(NamedTuple):
    """One VM's cost for a month: its sort keys, and the ``row`` that the page shows."""

    name: Any
    owner: Any
    hours: float
    cpu: float
    memory: float
    disk: float
    cost: float
    row: Json


class CostView(View):
    """The bills of the month ``id``. With -1, that is the latest month that has bills."""

    def stamp(self) -> Hashable:
        """Return a value that changes whenever costs are calculated or imported."""
        return self.viewer.versions(showback.CALCULATED.name, showback.IMPORTED.name)

    async def read(self) -> Json:
        """Return a sorted page of a month's bills, their totals, and the available months.

        Raises ``Failure`` for an unknown sort order.
        """
        query = self.query
        months = showback.months(self.viewer.call())
        month = query.id if query.id in months else max(months, default=None)
        sort = query.sort or "-cost"
        if (field := sort.removeprefix("-")) not in _Bill._fields[:-1]:
            raise wrong_parameter(f'This list cannot be sorted by "{field}"')
        bills, sums = await self._bills(month) if month is not None else ([], {})
        ordered = sorted(bills, key=attrgetter(field), reverse=sort.startswith("-"))
        return {
            "months": sorted(months, reverse=True),
            "month": month,
            "until": month and months[month],
            "sums": sums,
            "total": len(bills),
            "rows": [bill.row for bill in ordered[query.offset : query.offset + query.limit]],
        }

    async def _bills(self, month: int) -> tuple[list[_Bill], Json]:
        """Return a month's bills and their totals, from the shared cache if possible.

        They are cached because the API computes them from all records of the month.
        """
        viewer = self.viewer
        cache = self.shared.cache
        visible = viewer.caller.is_admin or viewer.versions("vm_pool")
        key = "bills", month, self.stamp(), viewer.rights(), visible, viewer.every(IDLE_SECONDS)
        if (cached := cache.result(key)) is None:
            cache.remember(key, cached := await self._read_bills(month))
        return cached  # type: ignore[no-any-return]

    async def _read_bills(self, month: int) -> tuple[list[_Bill], Json]:
        """Read a month's bills with ``one.vmpool.showback``, and return them with their totals."""
        period = (month % 12 + 1, month // 12) * 2
        bills = []
        sums = dict.fromkeys(_AMOUNTS, Decimal())
        for part in self.viewer.read("one.vmpool.showback", lists.ALL, *period).parts():
            for element in parse(f"<BILLS>{part}</BILLS>"):
                bill = {child.tag: child.text or "" for child in element}
                amounts = {name: Decimal(bill.get(tag) or 0) for name, tag in _AMOUNTS.items()}
                sums = {name: sums[name] + amount for name, amount in amounts.items()}
                shown = {name: float(amount) for name, amount in amounts.items()}
                name = bill.get("VMNAME", "")
                owner = bill.get("UNAME", "")
                row = {"id": int(bill["VMID"]), "name": name, "owner": owner, **shown}
                bills.append(_Bill(sort_key(name), sort_key(owner), **shown, row=row))
            await pause()
        return bills, {name: float(amount) for name, amount in sums.items()}
