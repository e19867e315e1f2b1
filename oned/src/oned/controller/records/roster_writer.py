"""Keeps the roster, the sealed list of the zone's hosts, current on each hypervisor.

A host is asked once in each term, and again when the list changes. An idle zone sends nothing.
"""

import asyncio
from functools import partial

import structlog

from oned.agent.backoff import Backoff
from oned.agent.protocol.records import RosterQuery
from oned.controller.drivers.interface import Unreachable
from oned.controller.links import Links
from oned.controller.pace import Pace
from oned.controller.records.writer import ANSWER_SECONDS, ROUND_SECONDS
from oned.controller.tasks import Tasks
from oned.model.calls.failures import Failure
from oned.model.tables.orders import SSH, Target
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import ERROR, INIT, OFFLINE, Host, target_of
from oned.resources.vms.records import envelope
from oned.resources.zone.restores import rosters
from oned.resources.zone.restores.rosters import Roster
from oned.transactions.changes import Changes

HOST_SECONDS = 0.05
"""The interval between two hosts. The oldest come first, since a backup must know one."""
RETRY_SECONDS = (5.0, 300.0)
"""The first and the longest pause after a failure."""

_SILENT = (INIT, ERROR, OFFLINE)

_log = structlog.get_logger()


class RosterWriter:
    """Writes rosters during one term of an active zone."""

    def __init__(self, changes: Changes, links: Links, tasks: Tasks) -> None:
        self._changes = changes
        self._links = links
        self._tasks = tasks
        self._hosts: dict[int, tuple[str, str, bool]] = {}
        """Each host's name and driver, and whether it reports."""
        self._bridges: dict[int, object] = {}
        self._roster = Roster("", "")
        self._due: set[str] = set()
        """The hosts that may get ``_roster``."""
        self._stored: dict[str, str] = {}
        """The subject of the roster that each host has confirmed."""
        self._pace = Pace(HOST_SECONDS)
        self._is_outdated = asyncio.Event()

    def follow_host(self, oid: int, host: Host | None) -> None:
        """Note a changed host, or with None a deleted one."""
        entry = host and (host.name, host.vm_mad, host.state not in _SILENT)
        if entry != self._hosts.get(oid):
            self._hosts.pop(oid, None)
            self._hosts.update({oid: entry} if entry else {})
            self.wake()

    def follow_datastore(self, oid: int, datastore: Datastore | None) -> None:
        """Note a changed or deleted datastore, which may name storage hosts."""
        bridges = datastore and datastore.bridges
        if self._bridges.pop(oid, None) != bridges:
            self.wake()
        if datastore:
            self._bridges[oid] = bridges

    def wake(self) -> None:
        """Have the roster built again, and sent to the hosts that lack it."""
        self._is_outdated.set()

    async def run(self) -> None:
        """After each ``wake``, start a task for each host with another roster, until cancelled."""
        while True:
            await self._is_outdated.wait()
            await asyncio.sleep(ROUND_SECONDS)
            self._is_outdated.clear()
            try:
                self._distribute()
            except Failure, envelope.TooLarge:  # The VMs' records report a missing key.
                await asyncio.sleep(RETRY_SECONDS[0])
                self.wake()

    def _distribute(self) -> None:
        """Build the roster, and start sending it to the reporting hosts that lack it."""
        call = self._changes.read(lambda call: call)
        names = [
            name
            for _, (name, vm_mad, reports) in sorted(self._hosts.items())
            if reports and target_of(name, vm_mad) == Target(SSH, name)
        ]
        self._due = {name for name in names if rosters.may_replace(call.reader, name)}
        self._stored = {name: self._stored[name] for name in self._due & self._stored.keys()}
        if self._due:
            self._roster = rosters.build(call, call.servers.status().applied_index)
            for name in filter(self._lacks, names):
                if (key := ("roster", name)) not in self._tasks:
                    self._tasks.start(key, partial(self._update, name))

    def _lacks(self, host: str) -> bool:
        return host in self._due and self._stored.get(host) != self._roster.subject

    async def _update(self, host: str) -> None:
        """Ask a host which roster it has, and send the present one, until it has that.

        Failures are retried with backoff while the host reports. The first one is logged.
        """
        pauses = enumerate(Backoff(*RETRY_SECONDS))
        while self._lacks(host):
            await self._pace.wait()
            if self._lacks(host) and (error := await self._exchange(host)):
                turn, seconds = next(pauses)
                if not turn:
                    _log.warning("the list of hosts cannot be written", host=host, error=error)
                await asyncio.sleep(seconds)

    async def _exchange(self, host: str) -> str:
        """Send a host the roster, or at first only ask for its own. Return any error."""
        roster = self._roster if host in self._stored else Roster("", "")
        query = RosterQuery(query="roster", sealed=roster.sealed, with_text=False)
        try:
            # The timeout is outside, so that it does not drop the connection of the host's orders.
            async with (
                asyncio.timeout(ANSWER_SECONDS),
                self._links.to(Target(SSH, host), can_wait=True) as connection,
            ):
                result = await connection.ask(query)
        except (Unreachable, TimeoutError) as failure:
            return str(failure) or "no answer"
        if result["outcome"] != "done":
            return result.get("message") or "the query has failed"
        self._stored[host] = roster.subject or str(result.get("details", {}).get("subject"))
        return ""
