"""The API methods of showback: the bills of a range of months, and their totals."""

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import unauthorized, wrong_parameter
from oned.model.calls.registry import Registry, integer, string
from oned.model.common import checks
from oned.model.common.lists import Parts, Stream
from oned.model.pools import xml
from oned.resources.usage.accounting import bills, months
from oned.resources.usage.accounting.bills import AMOUNTS, Bill, figure
from oned.resources.usage.accounting.months import YEARS
from oned.resources.usage.accounting.records import GROUP
from oned.resources.usage.accounting.selection import NO_LIMIT, Selection
from oned.resources.vms.history.spans import Billed

_PERIOD = tuple(integer(f"{at}_{unit}") for at in ("start", "end") for unit in ("month", "year"))
_ACCOUNTS = {"user": ("UID", "UNAME"), "group": ("GID", "GNAME")}


def register(registry: Registry) -> None:
    """Register ``one.vmpool.showback``, ``showbacktotals`` and ``calculateshowback``."""
    registry.write(
        "one.vmpool.calculateshowback",
        _calculate,
        *_PERIOD,
        when_disabled=True,
        rights=("group 0",),
        summary="Apply the present prices to all of the current month, if it is in the range",
    )
    registry.read(
        "one.vmpool.showback",
        _showback,
        *(integer("filter"), *_PERIOD, GROUP),
        summary="The cost of virtual machines, storage and addresses by month, as XML",
    )
    registry.read(
        "one.vmpool.showbacktotals",
        _totals,
        *(string("by"), integer("filter"), *_PERIOD, GROUP),
        summary="The monthly cost of each user or group, as XML (not in OpenNebula)",
    )


def _calculate(call: Call, *period: int) -> str:
    """Run ``months.calculate`` for a period, and return " ". Only group oneadmin may call this.

    ``period`` is the first month and year, then the last.
    """
    if not call.caller.is_admin:
        raise unauthorized(call.caller.uid, "Action reserved for group 0 only")
    wanted = _months(*period)
    with Draft(call) as draft:
        months.calculate(draft, wanted)
    return " "


def _showback(call: Call, flag: int, *arguments: int) -> Stream:
    """Stream the bills that match the filter ``flag`` as XML.

    ``arguments`` are the first month and year, the last, and optionally a group's ID.
    """
    wanted = _months(*arguments[:4])
    selection = Selection(call, flag, *arguments[4:])

    def parts() -> Parts:
        """Yield the XML of each month's bills. Imported ones are sent as they are stored."""
        for month in (it for it in months.billed(call).values() if it.number in wanted):
            if month.is_imported:
                yield from map("".join, selection.imported_bills(month.number))
                continue
            date = _date(month.number)
            for batch in bills.of_month(call, selection, month):
                yield "".join([_render(bill, date) for bill in batch])

    return Stream("SHOWBACK_RECORDS", parts)


def _render(bill: Bill, date: str) -> str:
    """Return a bill's XML. It has only OpenNebula's elements unless it needs others."""
    kind, oid, name, uid, gid, uname, gname, amounts = bill
    cpu, memory, disk, address, total, hours, running = map(figure, amounts)
    more = "" if address == "0" else f"<ADDRESS_COST>{address}</ADDRESS_COST>"
    if kind:
        more += f"<TYPE>{Billed(kind).name}</TYPE><ID>{oid}</ID>"
    return (
        f"<SHOWBACK><VMID>{-1 if kind else oid}</VMID><VMNAME>{xml.escape(name)}</VMNAME>"
        f"<UID>{uid}</UID><GID>{gid}</GID><UNAME>{xml.escape(uname)}</UNAME>"
        f"<GNAME>{xml.escape(gname)}</GNAME>{date}<CPU_COST>{cpu}</CPU_COST>"
        f"<MEMORY_COST>{memory}</MEMORY_COST><DISK_COST>{disk}</DISK_COST>"
        f"<TOTAL_COST>{total}</TOTAL_COST><HOURS>{hours}</HOURS><RHOURS>{running}</RHOURS>"
        f"{more}</SHOWBACK>"
    )


def _totals(call: Call, by: str, flag: int, *arguments: int) -> Stream:
    """Stream the sums of the bills that ``_showback`` lists, for each month and user or group."""
    if by not in _ACCOUNTS:
        raise wrong_parameter('Totals are by "user" or by "group"')
    wanted = _months(*arguments[:4])
    selection = Selection(call, flag, *arguments[4:])

    def parts() -> Parts:
        """Yield the XML of each month's totals, and nothing while they are being summed."""
        for month in (it for it in months.billed(call).values() if it.number in wanted):
            totals = bills.Totals(by_group=by == "group")
            for batch in bills.of_month(call, selection, month):
                totals.add(batch)
                yield ""
            year, index = divmod(month.number, 12)
            for oid, name, amounts in totals.accounts():
                account = dict(zip(_ACCOUNTS[by], (oid, name), strict=True))
                figures = dict(zip(AMOUNTS, map(figure, amounts), strict=True))
                yield xml.record("TOTAL", {**account, "YEAR": year, "MONTH": index + 1, **figures})

    return Stream("SHOWBACK_TOTALS", parts)


def _date(month: int) -> str:
    """Return the elements YEAR and MONTH for a month number."""
    return f"<YEAR>{month // 12}</YEAR><MONTH>{month % 12 + 1}</MONTH>"


def _months(start_month: int, start_year: int, end_month: int, end_year: int) -> range:
    """Return the month numbers of a period, including both ends. -1 means no limit."""
    with checks.about("START_MONTH"):
        first = _month(start_month, start_year, default=months.ALL[0])
    with checks.about("END_MONTH"):
        last = _month(end_month, end_year, default=months.ALL[-1])
    if last < first:
        raise wrong_parameter("The last month is before the first month", attribute="END_MONTH")
    return range(first, last + 1)


def _month(month: int, year: int, *, default: int) -> int:
    """Validate a month and year, and return their month number; ``default`` if either is -1."""
    if month not in (NO_LIMIT, *range(1, 13)) or (year != NO_LIMIT and year not in YEARS):
        raise wrong_parameter(
            f"Invalid month {month}/{year}: give 1 to 12 and {YEARS[0]} to {YEARS[-1]},"
            " or -1 for no limit"
        )
    return default if NO_LIMIT in (month, year) else 12 * year + month - 1
