"""The loop with which earlier releases protected zombies. No server runs it.

Here, a zombie is a running guest that a restored database lacks: see ``restored_guests``.
"""

from __future__ import annotations

from functools import partial

import msgspec
import structlog

from oned.agent.protocol import Report
from oned.agent.protocol.footprints import Footprint, Footprints
from oned.compat import restored_guests as guests
from oned.controller.links import Links
from oned.controller.tasks import Tasks
from oned.model.access.callers import SERVER
from oned.model.tables.orders import Target
from oned.transactions.changes import Changes

DOMAINS_AT_ONCE = 20
"""The most domains in one query, which has a deadline."""

_log = structlog.get_logger()


class Zombies:
    """Checks each host once per term, and again when its unknown domains change."""

    def __init__(self, changes: Changes, links: Links, tasks: Tasks) -> None:
        self._changes = changes
        self._links = links
        self._tasks = tasks
        self._protected: dict[int, dict[int, str]] = {}

    async def follow(self, host_id: int, target: Target, report: Report) -> None:
        """Process a host's report, if the zone was restored and the report lists the domains.

        Raise the VM counter past the host's IDs. If its zombies have changed, start a task that
        reserves their addresses and ports, unless one is still running for that host.
        """
        zombies = self._changes.read(guests.zombies, host_id, report)
        if zombies is None:
            return
        await self._changes.decide(guests.skip_ids, report)
        if zombies != self._protected.get(host_id) and ("zombies", host_id) not in self._tasks:
            self._tasks.start(
                ("zombies", host_id), partial(self._protect, host_id, target, zombies)
            )

    async def _protect(self, host_id: int, target: Target, domains: dict[int, str]) -> None:
        """Ask a host for the addresses and ports of ``domains`` (UUIDs by VM ID), and reserve them.

        If a query fails, nothing is changed, and the next report tries again.
        """
        uuids = list(domains.values())
        answers = dict[str, Footprint]()
        for first in range(0, len(uuids), DOMAINS_AT_ONCE):
            query = Footprints(query="footprints", uuids=uuids[first : first + DOMAINS_AT_ONCE])
            result = await self._links.ask(target, query, SERVER.uid)
            if result["outcome"] != "done":
                return  # the next report tries again
            answers |= msgspec.convert(result.get("details", {}), dict[str, Footprint])
        footprints = {oid: answers[uuid] for oid, uuid in domains.items() if uuid in answers}
        await self._changes.decide(guests.protect, host_id, footprints)
        self._protected[host_id] = domains
        if footprints:
            _log.warning(
                "a host runs VMs that the zone lacks", host=target.host, vms=sorted(footprints)
            )
