"""The commands that delete old data through a running zone."""

import time
from datetime import datetime
from functools import partial

import click

from oned.cli.server.mysql import mysql_options
from oned.cli.server.onedb import live
from oned.cli.server.onedb.group import onedb
from oned.cli.terminal import echo
from oned.cli.toolkit import outages
from oned.cli.toolkit.reports import TIME
from oned.cli.toolkit.session import Session

_ALL_VMS = -1

_start_option = click.option(
    "-s", "--start", type=TIME, metavar="TIME", help="First time to process: MM/DD/YYYY [hh:mm]"
)
_end_option = click.option(
    "-e", "--end", type=TIME, metavar="TIME", help="Process only what is earlier; default: now"
)


def _purge(
    endpoint: str | None,
    kind: str,
    start: datetime | None,
    end: datetime | None,
    vm_id: int = _ALL_VMS,
) -> int:
    """Delete old data from a period through the API, and return the number of deleted items.

    ``kind`` is "done" (terminated VMs), "history", "history-by-creation" or "accounting". The
    period defaults to everything until now. The leader deletes in batches, and those after the
    first are retried in an outage.
    """
    session = Session(partial(live.connect, endpoint))
    progress = live.Progress()
    now = int(time.time()) + 1
    period = [
        str(int(moment.timestamp()) if moment else default)
        for moment, default in ((start, 0), (end, now))
    ]
    cursor = ""
    deleted = 0
    call = partial(session.document, "one.zone.purge", kind, *period)
    answer = call(cursor, vm_id)  # If the zone is down from the start, say so at once.
    while True:
        deleted += int(answer.findtext("COUNT") or 0)
        if not (cursor := answer.findtext("CURSOR") or ""):
            return deleted
        progress("purged", deleted)
        answer = outages.through_outages(partial(call, cursor, vm_id))


@onedb.command("purge-done")
@_start_option
@_end_option
@click.option("--pages", type=int, metavar="COUNT", help="Accepted; the leader sizes the batches")
@live.endpoint_option
@mysql_options
def purge_done(
    start: datetime | None, end: datetime | None, pages: int | None, endpoint: str | None
) -> None:
    """Delete the VMs in state DONE, with their history and log.

    --start and --end choose VMs by the time at which they ended. Accounting and showback stay as
    they are: see purge-accounting. The zone must be running.
    """
    del pages
    echo(f"{_purge(endpoint, 'done', start, end)} VMs purged.")


@onedb.command("purge-history")
@click.option("-i", "--id", "vm_id", type=live.ID, metavar="ID", help="Only this VM")
@_start_option
@_end_option
@live.endpoint_option
@mysql_options
def purge_history(
    vm_id: int | None, start: datetime | None, end: datetime | None, endpoint: str | None
) -> None:
    """Delete all but the last two history records and 20 log lines of VMs that are not DONE.

    With --id, --start and --end choose the records of that VM. Otherwise they choose VMs by the
    time of their creation. The remaining records keep their SEQ, and accounting stays as it is.
    The zone must be running.
    """
    if vm_id is None:
        deleted = _purge(endpoint, "history-by-creation", start, end)
    else:
        deleted = _purge(endpoint, "history", start, end, vm_id)
    echo(f"{deleted} history records purged.")


@onedb.command("purge-accounting")
@click.option(
    "-e",
    "--end",
    type=TIME,
    metavar="TIME",
    required=True,
    help="Delete the months that are over at this time: MM/DD/YYYY [hh:mm]",
)
@live.endpoint_option
def purge_accounting(end: datetime, endpoint: str | None) -> None:
    """Delete the accounting and showback of past months.

    Months are those of UTC. A record stays if it reaches into a later month, so that no remaining
    bill changes. The zone must be running.
    """
    echo(f"{_purge(endpoint, 'accounting', None, end)} accounting records purged.")
