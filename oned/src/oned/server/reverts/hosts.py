"""Leaves *marks*, the zone's position in its log, on hosts, and reads them back.

After a *cold start*, in which all servers were down, a mark beyond the log proves a *revert*: the
zone's data was rolled back. An *order* is an action for a host, such as starting a VM.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Iterable
from contextlib import suppress

from oned.agent.protocol import Order, Query, Report, Result, Token
from oned.controller.activator import SURVEY_SECONDS, Shell
from oned.controller.drivers.interface import Connection, Driver, TokenRejected, Unreachable
from oned.errors import StorageError
from oned.model.tables import attributes
from oned.node import Node
from oned.resources.zone.restores import reverts
from oned.transactions.changes import Changes
from oned.transactions.services import Followed

CONCURRENT_LOGINS = 64


class Witnesses:
    """Builds the marks, and reads those of hosts."""

    def __init__(self, node: Node, changes: Changes, shell: Shell) -> None:
        self._node = node
        self._changes = changes
        self._shell = shell
        self._start = Followed(node, attributes.TABLE, reverts.read)

    @property
    def start(self) -> reverts.ColdStart:
        """The stored state of the latest cold start, with the hosts that are still to be asked."""
        return self._start.value

    def mark(self) -> str:
        """Return the mark of the last applied log entry.

        Returns "" if the zone's storage format is too old for marks, or the database cannot be
        read.
        """
        with suppress(StorageError):  # the store has reported it
            if self._changes.services.zone.value.level >= reverts.LEVEL:
                return str(reverts.Mark(self.start.history, self._node.core.applied, self.start.id))
        return ""

    async def ask(self, hosts: Iterable[str], term: int, seconds: float) -> None:
        """Read the marks of the hosts that answer in time, and store any evidence of a revert.

        This ends the zone's wait for its hosts, even if none answers.
        """
        outputs: dict[str, str] = {}
        logins = asyncio.Semaphore(CONCURRENT_LOGINS)
        seconds *= self._changes.services.config.timeouts.factor("ssh")

        async def ask_one(host: str) -> None:
            """Read one host's mark into ``outputs``, unless it is unreachable or too slow."""
            with suppress(Unreachable, TimeoutError):
                async with asyncio.timeout(seconds), logins:
                    outputs[host] = await self._shell(host, reverts.SCRIPT)

        await asyncio.gather(*map(ask_one, hosts))
        await self._changes.decide(reverts.note_hosts, outputs, term)


class MarkingDriver:
    """A ``Driver`` whose orders carry a mark. It uses no host before it has read the old one."""

    def __init__(self, witnesses: Witnesses, driver: Driver) -> None:
        self._witnesses = witnesses
        self._driver = driver

    async def prepare(self) -> None:
        """Prepare the wrapped driver."""
        await self._driver.prepare()

    async def connect(self, host: str, token: Token) -> Connection:
        """Connect to a host, verify its mark, and return a connection that leaves new marks.

        Raise ``Unreachable`` if the mark cannot be read, or a revert is proven.
        """
        # Connect first: the way in which that fails decides whether the host is fenced.
        try:
            connection = await self._driver.connect(host, token)
        except TokenRejected:
            await self._hear(host, token)
            raise
        try:
            await self._hear(host, token)
        except BaseException:
            connection.close()
            raise
        return _MarkingConnection(connection, self._witnesses.mark)

    async def _hear(self, host: str, token: Token) -> None:
        """Read a host's mark, unless that was done since the cold start.

        Raise ``Unreachable`` if it is still unread, or any mark has proven a revert.
        """
        if host in self._witnesses.start.unasked:
            await self._witnesses.ask([host], token["term"], SURVEY_SECONDS)
        start = self._witnesses.start
        if start.evidence or host in start.unasked:
            raise Unreachable(f"{host} has not confirmed that the zone's database is current")


class _MarkingConnection:
    def __init__(self, connection: Connection, mark: Callable[[], str]) -> None:
        self._connection = connection
        self._mark = mark

    async def run(self, order: Order, progress: Callable[[str], None]) -> Result:
        """Run an order on the host, with the current mark added, and return its result."""
        return await self._connection.run({**order, "mark": self._mark()}, progress)

    async def ask(self, query: Query) -> Result:
        """Send a query to the host, and return its result.

        The current mark is added only to "write-records", which saves VMs' definitions beside their
        disks.
        """
        if query["query"] == "write-records":
            query = query.copy()
            query["mark"] = self._mark()
        return await self._connection.ask(query)

    def reports(
        self, *, hypervisor: str, datastores: str, interval_seconds: float
    ) -> AsyncIterator[Report]:
        """Return the wrapped connection's stream of monitoring reports."""
        return self._connection.reports(
            hypervisor=hypervisor, datastores=datastores, interval_seconds=interval_seconds
        )

    def close(self) -> None:
        self._connection.close()
