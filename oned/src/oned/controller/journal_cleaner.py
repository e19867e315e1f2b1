"""Lets the hosts delete the journals of terminated VMs and deleted images."""

import asyncio
from collections.abc import Mapping

import msgspec
import structlog

from oned.agent.protocol.journals import Closed, ForgetJournals
from oned.controller.links import Links
from oned.model.access.callers import SERVER
from oned.model.tables import counters, orders
from oned.model.tables.orders import SSH, OpenOrder, Target
from oned.resources.zone import journals
from oned.transactions.changes import Changes

SETTLING_SECONDS = 3600
"""The wait before each round. Orders may be applied out of sequence, so a sequence number counts
as closed only long after it was assigned."""
PAUSE_SECONDS = 23 * 3600
"""The pause after each round."""
PAGES_MAX = 4096

_log = structlog.get_logger()


async def run(changes: Changes, links: Links, open_orders: Mapping[str, OpenOrder]) -> None:
    """Clean up the journals on each connected SSH host once a day, until cancelled."""
    while True:
        through = counters.last_oid(changes.services.database.reader, orders.TABLE)
        await asyncio.sleep(SETTLING_SECONDS)
        sequences = (row.order["sequence"] for row in open_orders.values())
        still_open = sorted(sequence for sequence in sequences if sequence <= through)
        for target in links.connected():
            if target.driver == SSH:
                await _clean(changes, links, target, Closed(through=through, still_open=still_open))
        await asyncio.sleep(PAUSE_SECONDS)


async def _clean(changes: Changes, links: Links, target: Target, closed: Closed) -> None:
    """Page through a host's journals, and tell it which of them belong to objects that are gone.

    ``closed`` tells the host which orders have ended. A failure is only logged.
    """
    names: list[str] = []
    for _ in range(PAGES_MAX):
        query = ForgetJournals(
            query="forget-journals",
            closed=closed,
            ended=changes.read(journals.ended, target.host, names),
            after=max(names, default=""),
        )
        result = await links.ask(target, query, SERVER.uid)
        try:
            names = msgspec.convert(result.get("details", {}).get("names"), list[str])
        except msgspec.ValidationError as error:
            reason = result.get("message") or str(error)
            _log.warning("a host's journal was not cleaned up", host=target.host, error=reason)
            return
        if not names:
            return
