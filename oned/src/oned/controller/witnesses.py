"""Asks each host before its first use whether this zone may use it, and leaves marks on it.

A host is a *witness* of two facts, which ``oned.resources.zone.restores.testimony`` reads:

- whether another leader is connected to it. A restored or copied zone must know that.
- the last mark, a position in the zone's log. After a cold start, in which all servers were down, a
  mark beyond the log proves a revert: the zone's data was rolled back.
"""

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Iterable, Mapping
from contextlib import nullcontext, suppress

from oned.agent.protocol import Order, Query, Report, Result, Token
from oned.base.errors import StorageError
from oned.controller.drivers.interface import Connection, Driver, TokenRejected, Unreachable
from oned.model.tables import attributes
from oned.node import Node
from oned.resources.zone.restores import copies, original, reverts, takeovers, testimony
from oned.transactions.changes import Changes
from oned.transactions.services import Followed

type Shell = Callable[[str, str], Awaitable[str]]
"""Runs a script on a machine, and returns its output or raises ``Unreachable``."""

SURVEY_SECONDS = 25
"""The timeout of a script, shorter than the command line's. It grows with TIMEOUTS/SSH."""

CONCURRENT_LOGINS = 64
"""The most hosts that are asked at once after a cold start."""


async def run_scripts(
    shell: Shell, scripts: Mapping[str, str], seconds: float, most: int | None = None
) -> tuple[dict[str, str], dict[str, Unreachable]]:
    """Run each machine's script within ``seconds``, on at ``most`` so many machines at once.

    Returns the outputs and the failures, by machine name.
    """
    outputs: dict[str, str] = {}
    errors: dict[str, Unreachable] = {}
    logins = nullcontext() if most is None else asyncio.Semaphore(most)

    async def run(host: str) -> None:
        """Run one script, and add its output to ``outputs``, or its failure to ``errors``."""
        try:
            async with asyncio.timeout(seconds), logins:
                outputs[host] = await shell(host, scripts[host])
        except Unreachable as error:
            errors[host] = error
        except TimeoutError:
            errors[host] = Unreachable(f"{host} does not answer, or one of its mounts hangs.")

    await asyncio.gather(*map(run, scripts))
    return outputs, errors


class Witnesses:
    """Asks hosts, stores what follows from their answers, and builds the marks.

    Without a ``node``, there are no marks.
    """

    def __init__(self, node: Node | None, changes: Changes, shell: Shell) -> None:
        self.changes = changes
        self.leaves_marks = node is not None
        self._node = node
        self._shell = shell
        self._start = Followed(changes.services.database, attributes.TABLE, reverts.read)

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
            if self._node:
                return str(reverts.Mark(self.start.history, self._node.core.applied, self.start.id))
        return ""

    async def ask(self, hosts: Iterable[str], term: int, seconds: float) -> None:
        """Read the marks of the hosts that answer in time, and store any evidence of a revert.

        This ends the zone's wait for its hosts, even if none answers.
        """
        outputs, _ = await self._run(hosts, seconds, watches=False)
        await self.changes.decide(reverts.note_hosts, outputs, term)

    async def confirm(self, host: str, term: int) -> None:
        """Ask a host for whatever it has not told yet, and store the answer.

        Raises:
            Unreachable: the zone must not use the host. If the login has failed, this is its error,
                whose kind decides about fencing. Another leader makes the zone inactive.
        """
        watches = self.changes.read(copies.is_unasked, host)
        if watches or host in self.start.unasked:
            outputs, errors = await self._run([host], SURVEY_SECONDS, watches=watches)
            if host in errors:
                raise errors[host]
            if (signs := original.signs_of_host(host, outputs[host])) is None:
                raise Unreachable(f"{host} does not say what it knows of the zone's leaders")
            # The sign is stored first, because evidence of a revert cancels the leader's work.
            if watches:
                await self.changes.decide(copies.note_answer, host, signs)
            if signs:
                raise Unreachable(signs[0])
            if host in self.start.unasked:
                await self.changes.decide(reverts.note_hosts, outputs, term)
        if self.start.evidence:
            raise Unreachable(f"{host} is not used, because the zone's database is outdated")

    async def _run(
        self, hosts: Iterable[str], seconds: float, *, watches: bool
    ) -> tuple[dict[str, str], dict[str, Unreachable]]:
        """Run ``testimony.script`` on hosts, and return the outputs and the failures."""
        scripts = dict.fromkeys(hosts, testimony.script(watches=watches))
        seconds *= self.changes.services.config.timeouts.factor("ssh")
        return await run_scripts(self._shell, scripts, seconds, CONCURRENT_LOGINS)


class AskingDriver:
    """A ``Driver`` that uses no host before ``Witnesses`` has asked it, and whose orders carry a
    mark.

    It also stores a host's report that a restored zone or a standby has taken over.
    """

    def __init__(self, witnesses: Witnesses, driver: Driver) -> None:
        self._witnesses = witnesses
        self._changes = witnesses.changes
        self._driver = driver

    async def prepare(self) -> None:
        """Let the wrapped driver load what its connections need."""
        await self._driver.prepare()

    async def connect(self, host: str, token: Token) -> Connection:
        """Ask a host if that is due, and then connect to it, which takes it over.

        If the host rejects the token and names a successor zone, that report is stored before
        ``TokenRejected`` is raised. If it accepts the token, its earlier report is deleted.
        """
        await self._witnesses.confirm(host, token["term"])
        try:
            connection = await self._driver.connect(host, token)
        except TokenRejected as error:
            if successor := error.successor:
                await self._changes.decide(takeovers.note_refusal, host, successor)
            raise
        try:
            if self._changes.read(takeovers.has_refused, host):
                await self._changes.decide(takeovers.withdraw, host)
        except BaseException:
            connection.close()
            raise
        if self._witnesses.leaves_marks:
            return _MarkingConnection(connection, self._witnesses.mark)
        return connection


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
