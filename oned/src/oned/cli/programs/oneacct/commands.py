"""``oneacct``: fetches the records of a period, filters them and groups them by owner."""

import os
import time
from dataclasses import replace
from datetime import datetime
from itertools import groupby
from pathlib import Path
lazy from zoneinfo import TZPATH, available_timezones

import click
lazy from lxml import etree
lazy from lxml.etree import _Element

from oned.cli.command import ResourceCommand
from oned.cli.declare.values import number
from oned.cli.programs.oneacct import PROGRAM
from oned.cli.terminal import echo
from oned.cli.toolkit import layouts, reports
from oned.cli.toolkit.connection import connected
from oned.cli.toolkit.resource import CommandError, document_options
from oned.cli.toolkit.tables import ListOptions, list_options
lazy from oned.cli.toolkit.documents import print_document
lazy from oned.cli.toolkit.session import Session


@click.command("oneacct", cls=ResourceCommand)
@connected
@click.option("-s", "--start", type=reports.TIME, metavar="time", help="From MM/DD/YYYY [hh:mm]")
@click.option("-e", "--end", type=reports.TIME, metavar="time", help="Until this time")
@click.option("-t", "--timezone", metavar="zone", help="Of all times, such as Europe/Madrid")
@reports.user_option
@reports.group_option
@click.option("-H", "--host", metavar="host", help="Only this host")
@click.option("--xpath", metavar="expression", help="Only these records: 'HISTORY[ETIME>0]'")
@click.option("--split", is_flag=True, help="Print a table for each VM")
@list_options(PROGRAM.columns)
@document_options
def oneacct(
    session: Session,
    *,
    options: ListOptions,
    form: str | None,
    start: datetime | None,
    end: datetime | None,
    split: bool,
    **given: str | None,
) -> None:
    """Show where and when virtual machines ran, and with which capacity."""
    table = layouts.read("oneacct", options.layout, PROGRAM.columns)
    if given["timezone"] is not None:
        _use_timezone(given["timezone"])

    def fetch() -> _Element:
        """Fetch the period's accounting records, and apply all filter options."""
        owner = reports.owner_filter(session, given["user"])
        group, host = (reports.identify(session, noun, given[noun]) for noun in ("group", "host"))
        period = _seconds(start), _seconds(end)
        history = session.document("one.vmpool.accounting", owner, *period, group, host)
        reports.narrow(history, "VM/GID", group)
        reports.narrow(history, "HID", host)
        history[:] = table.filtered(_select(history, given["xpath"] or "HISTORY"), options)
        return history

    def section(record: _Element) -> tuple[int, int]:
        """Return the key that groups records: the owner's ID, and the VM's ID with --split."""
        return number(record, "VM/UID"), number(record, "OID") if split else 0

    if form:
        options.refuse_for_documents()
        print_document(fetch(), form, lists=("HISTORY",))
    elif options.csv or options.describe or options.delay_seconds is not None:
        table.default = list(dict.fromkeys(["UID", *table.default]))
        table.show(fetch, options)
    else:
        for (uid, _), records in groupby(sorted(fetch(), key=section), section):
            echo(f"# User {uid}\n")
            table.show(list(records).copy, replace(options, pager=False))
            echo("")


def _select(records: _Element, expression: str) -> list[_Element]:
    """Return the records that an XPath selects. Raise ``CommandError`` for any other result."""
    try:
        result = records.xpath(expression)
    except (etree.XPathError, ValueError) as error:
        raise CommandError(f"--xpath is invalid: {error}.") from None
    if not isinstance(result, list) or not (chosen := set(result)) <= set(records):
        raise CommandError("--xpath must select records, such as 'HISTORY[ETIME>0]'.")
    return [record for record in records if record in chosen]


def _use_timezone(name: str) -> None:
    """Set this process's time zone, or raise ``CommandError`` if it is not installed."""
    # The C library silently takes UTC for a zone that it has no file for.
    is_installed = name in available_timezones() and any(Path(it, name).exists() for it in TZPATH)
    if name != "UTC" and not is_installed:
        raise CommandError(
            f'Unknown time zone "{name}": give UTC, or a name such as Europe/Madrid.'
        )
    os.environ["TZ"] = name
    time.tzset()


def _seconds(moment: datetime | None) -> int:
    """Convert a time to Unix seconds, or None to ``NO_LIMIT``. Refuse years outside 1970-2037."""
    if moment is None:
        return reports.NO_LIMIT
    if moment.year not in range(1970, 2038):
        raise CommandError("The API takes times from 1970 to 2037.")
    return max(int(moment.timestamp()), 0)


reports.reserve_start_option(oneacct)
