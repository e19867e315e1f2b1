"""Keeps the leader's one connection to each host, shared by its orders, queries and reports.

A *host link* is one attempt to connect, and the connection that results. A *link target* is a
host's name and its driver.

A new leader's first logins to hosts wait in a rate-limited *login queue*, unless they are urgent,
as for an open order. Hosts whose VMs would be restarted are put into that queue first.
"""

import asyncio
from collections.abc import AsyncIterator, Mapping
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass, field
from functools import partial

from oned.agent.backoff import Backoff
from oned.agent.protocol import STAT_SECONDS, Query, Result, Token
from oned.controller.drivers.interface import (
    Connection,
    Driver,
    LoginRefused,
    NoAnswer,
    Unreachable,
)
from oned.controller.pace import Pace
from oned.controller.slots import Slots
from oned.controller.tasks import Tasks
from oned.model.tables.orders import DUMMY, Target

RECONNECT_SECONDS = (0.1, 5.0)
"""First and longest pause after a connection has failed."""

REFUSED_SECONDS = 11.0
"""The pause after a refused login. OpenSSH's PerSourcePenalties add 5 seconds for each, and one
machine may be known by two names: as a host and in a BRIDGE_LIST."""

BACKGROUND_SECONDS = 0.011
"""The interval between a new leader's first logins to hosts that have no urgent work.

The queue alone takes 14 seconds for 1,250 hosts, and their reports take longer: each host costs a
new leader about 13 ms of CPU time. So a shorter interval would gain little, and would leave clients
less of the event loop.
"""
DUMMY_SECONDS = 0.003
"""The same for dummy hosts, which need no login, but would all report in the same instant."""

ASK_AGAIN_SECONDS = 2.0

IDLE_SECONDS = 600.0
"""A connection that is unused for this long is closed."""

QUERY_SECONDS = STAT_SECONDS + 5
"""Longer than the host's own limit, so that its explanation arrives."""
QUERIES_PER_USER = 2
"""The most concurrent queries of one user on one host."""
QUEUED_PER_USER = 32
QUEUED_SECONDS = 30.0


@dataclass(slots=True)
class _Link:
    """One attempt to connect, and its connection until that breaks."""

    connection: Connection | None = None
    error: str = "leadership was lost"
    users: int = 0
    is_queued: bool = False
    tried: asyncio.Event = field(default_factory=asyncio.Event)

    def close(self) -> None:
        """Wake the tasks that wait for this link, and close its connection if it has one."""
        self.tried.set()
        if self.connection is not None:
            self.connection.close()


class Links:
    """The connections of one term. Each starts by sending the leader token."""

    def __init__(self, drivers: Mapping[str, Driver], token: Token, tasks: Tasks) -> None:
        self._drivers = drivers
        self._token = token
        self._tasks = tasks
        self._links: dict[Target, _Link] = {}
        self._pauses: dict[Target, float] = {}
        self._failures: dict[Target, type[Unreachable]] = {}
        self._attempted: set[Target] = set()
        self._queues = {
            name: Pace(DUMMY_SECONDS if name == DUMMY else BACKGROUND_SECONDS) for name in drivers
        }
        self._queries = Slots(per_user=QUERIES_PER_USER)
        self.is_closed = False

    @asynccontextmanager
    async def to(self, target: Target, *, can_wait: bool = False) -> AsyncIterator[Connection]:
        """Yield the shared connection to a host, connecting first if necessary.

        If the block raises ``TimeoutError``, or an ``Unreachable`` other than ``NoAnswer``, the
        connection is closed. With ``can_wait``, this leader's first login to the host waits in the
        login queue, until a caller without ``can_wait`` needs it. Later logins never queue: that
        could get a host fenced.

        Raises:
            Unreachable: the connection failed or the block timed out. Callers may retry
                immediately, because the backoff is applied here.
        """
        link = self._link(target, can_wait=can_wait)
        link.users += 1
        try:
            await link.tried.wait()
            if link.connection is None:
                raise Unreachable(link.error)  # noqa: TRY301
            yield link.connection
        except NoAnswer:  # one VM's trouble must not interrupt the others, or the host's reports
            await asyncio.sleep(ASK_AGAIN_SECONDS)
            raise
        except (Unreachable, TimeoutError) as error:
            self._drop(target, link)
            raise Unreachable(str(error) or f"{target.host} does not answer in time") from error
        finally:
            link.users -= 1

    def queue(self, target: Target) -> None:
        """Put a host into the login queue now, ahead of those that ``to`` is asked for later."""
        self._link(target, can_wait=True)

    async def ask(self, target: Target, query: Query, uid: int, factor: float = 1) -> Result:
        """Run a query on a host within the concurrency limit of user ``uid``, and return its
        result.

        The outcome is ``failed`` if there is no answer, or too many queries wait. ``factor``
        multiplies the timeouts.
        """
        pool = target, query["query"]  # Slow URLs must not delay measurements.
        if self._queries.waiting(pool, uid) < QUEUED_PER_USER:
            with suppress(TimeoutError):
                async with (
                    asyncio.timeout(QUEUED_SECONDS * factor) as queued,
                    self._queries.hold(pool, uid),
                ):
                    queued.reschedule(None)
                    return await self._answer(target, query, QUERY_SECONDS * factor)
        return Result(
            outcome="failed",
            message=f"too many calls wait for {target.host}, which serves {QUERIES_PER_USER} of"
            " each user at a time; try again",
            is_busy=True,
        )

    async def _answer(self, target: Target, query: Query, seconds: float) -> Result:
        """Return a host's result for a query, or a ``failed`` one if none arrives in
        ``seconds``.
        """
        try:
            # A user's slow URL is no reason to drop the connection: the timeout is outside.
            async with asyncio.timeout(seconds), self.to(target) as connection:
                return await connection.ask(query)
        except (Unreachable, TimeoutError) as error:
            return Result(outcome="failed", message=str(error) or f"no answer from {target.host}")

    def connected(self) -> list[Target]:
        """Return the targets that have an open connection."""
        return [target for target, link in self._links.items() if link.connection]

    def last_failure(self, target: Target) -> type[Unreachable] | None:
        """Return the exception class of the last attempt to connect, or None unless that failed."""
        return self._failures.get(target)

    async def try_login(self, target: Target) -> None:
        """Test a new login by opening and closing a separate connection.

        Raise ``Unreachable`` on failure.
        """
        (await self._drivers[target.driver].connect(target.host, self._token)).close()

    def disconnect(self, target: Target) -> None:
        """Close the connection to a host, if there is one. Its users connect again."""
        if (link := self._links.get(target)) and link.connection:
            self._drop(target, link)

    def close(self) -> None:
        """Close all connections, cancel the attempts to connect, and set ``is_closed``."""
        self.is_closed = True
        for target, link in list(self._links.items()):
            self._drop(target, link)

    def _link(self, target: Target, *, can_wait: bool) -> _Link:
        """Return a host's link, and start to connect if it has none. See ``to``."""
        link = self._links.get(target)
        if link is None:
            link = self._links[target] = _Link(is_queued=target not in self._attempted)
            self._attempted.add(target)
            self._open(target, link, can_wait=can_wait)
        elif link.is_queued and not can_wait:
            self._open(target, link, can_wait=False)
        return link

    def _open(self, target: Target, link: _Link, *, can_wait: bool) -> None:
        """Start or restart the task that connects a link.

        It skips the login queue unless ``can_wait``.
        """
        if link.is_queued and not can_wait:
            link.is_queued = False
            self._queues[target.driver].take()  # or urgent logins would come on top of the rest
        self._tasks.start(("connection", target), partial(self._keep, target, link))

    async def _keep(self, target: Target, link: _Link) -> None:
        """Connect ``link``, and keep it open until it is idle.

        Then, or if connecting fails, drop it.

        Before connecting, this waits in the login queue if the link is queued, and for the backoff
        after earlier failures.
        """
        if link.is_queued:
            await self._queues[target.driver].wait()
            link.is_queued = False
        backoff = Backoff(*RECONNECT_SECONDS)
        pause = self._pauses.get(target, 0.0)
        self._pauses[target] = backoff.after(pause)
        await asyncio.sleep(pause)
        try:
            link.connection = await self._drivers[target.driver].connect(target.host, self._token)
        except Unreachable as error:
            link.error = str(error)
            self._failures[target] = type(error)
            if isinstance(error, LoginRefused):
                self._pauses[target] = REFUSED_SECONDS
        else:
            self._failures.pop(target, None)
            link.tried.set()
            await asyncio.sleep(backoff.most)
            # reset the backoff only now: a host may accept connections and then drop them
            del self._pauses[target]
            await asyncio.sleep(IDLE_SECONDS)
            while link.users:  # noqa: ASYNC110
                await asyncio.sleep(IDLE_SECONDS)
        self._drop(target, link)

    def _drop(self, target: Target, link: _Link) -> None:
        """Close and forget a link and cancel its task, unless it was already dropped."""
        if self._links.get(target) is link:
            del self._links[target]
            self._tasks.cancel(("connection", target))
            link.close()
