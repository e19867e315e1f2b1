"""``oneshowback list``, ``oneshowback totals`` and ``oneshowback calculate``."""

from datetime import datetime

import click
lazy from lxml.etree import _Element

from oned.cli.command import ResourceGroup
from oned.cli.programs.oneshowback import PROGRAM, TOTAL_COLUMNS
from oned.cli.toolkit import layouts, reports
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import document_options
from oned.cli.toolkit.tables import ListOptions, list_options
lazy from oned.cli.toolkit.documents import print_document
lazy from oned.cli.toolkit.session import Session

_MONTH = click.DateTime(["%m/%Y", "%Y-%m", *reports.TIME.formats])
_start = click.option(
    "-s",
    "--start",
    type=_MONTH,
    metavar="MM/YYYY",
    help="The first month. A date stands for its whole month",
)
_end = click.option(
    "-e",
    "--end",
    type=_MONTH,
    metavar="MM/YYYY",
    help="The last month, which is included. A date stands for its whole month",
)

oneshowback = ResourceGroup(name="oneshowback", help="Report the monthly cost of VMs and storage.")


@oneshowback.command("list")
@connected
@_start
@_end
@reports.user_option
@reports.group_option
@list_options(PROGRAM.columns)
@document_options
def list_costs(
    session: Session,
    *,
    options: ListOptions,
    form: str | None,
    start: datetime | None,
    end: datetime | None,
    **given: str | None,
) -> None:
    """List the cost of each VM, image, backup and address, by month."""
    table = layouts.read("oneshowback", options.layout, PROGRAM.columns)

    def fetch() -> _Element:
        """Fetch the cost records of the period, and apply the filter options."""
        owner = reports.owner_filter(session, given["user"])
        group = reports.identify(session, "group", given["group"])
        period = *_month(start), *_month(end)
        records = session.document("one.vmpool.showback", owner, *period, group)
        reports.narrow(records, "GID", group)
        records[:] = table.filtered(list(records), options)
        return records

    if form:
        options.refuse_for_documents()
        print_document(fetch(), form, lists=("SHOWBACK",))
    else:
        table.show(fetch, options)


@oneshowback.command("totals")
@connected
@_start
@_end
@click.option(
    "--by", type=click.Choice(["user", "group"]), default="user", help="Add up by user or by group"
)
@reports.user_option
@reports.group_option
@list_options(TOTAL_COLUMNS)
@document_options
def totals(
    session: Session,
    *,
    options: ListOptions,
    form: str | None,
    start: datetime | None,
    end: datetime | None,
    **given: str | None,
) -> None:
    """List the total cost of each user or group, by month."""
    table = layouts.read("oneshowback-totals", options.layout, TOTAL_COLUMNS)

    def fetch() -> _Element:
        """Fetch the totals of the period, and apply the filter options."""
        owner = reports.owner_filter(session, given["user"])
        group = reports.identify(session, "group", given["group"])
        period = *_month(start), *_month(end)
        by = given["by"] or "user"
        found = session.document("one.vmpool.showbacktotals", by, owner, *period, group)
        found[:] = table.filtered(list(found), options)
        return found

    if form:
        options.refuse_for_documents()
        print_document(fetch(), form, lists=("TOTAL",))
    else:
        table.show(fetch, options)


@oneshowback.command("calculate")
@connected
@_start
@_end
def calculate(session: Session, start: datetime | None, end: datetime | None) -> None:
    """Apply the present prices to all of the current month.

    Costs are current without this. Use it to correct a price. Past months keep their prices.
    """
    session.call("one.vmpool.calculateshowback", *_month(start), *_month(end))


def _month(date: datetime | None) -> tuple[int, int]:
    """Return (month, year) for the API, or ``NO_LIMIT`` twice if there is no date."""
    return (date.month, date.year) if date else (reports.NO_LIMIT, reports.NO_LIMIT)


reports.reserve_start_option(list_costs)
reports.reserve_start_option(totals)
