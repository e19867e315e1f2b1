"""Tests SSH logins to hosts on every server, so that the servers can compare which ones they reach.

The results keep the leader from fencing a host that only it cannot reach, and show which server is
fit to lead. ``oned.fitness.hosts`` schedules the logins and evaluates them.
"""

import asyncio
import itertools
from collections.abc import Callable, Collection, Hashable, Iterable, Mapping
from contextlib import suppress
from functools import partial

import structlog

from oned.agent.protocol import Token
from oned.base.background import until_tick
from oned.controller.drivers.interface import (
    Connection,
    LoginDriver,
    LoginRefused,
    NotAttempted,
    Session,
    Silent,
    Unreachable,
)
from oned.controller.tasks import Tasks
from oned.fitness.hosts.logins import SWEEP_SECONDS, Outcome
from oned.fitness.hosts.questions import HostFacts
from oned.fitness.hosts.reach import Objection, Reach
from oned.fitness.impairments import Finding
from oned.fitness.probe import Probe
from oned.model.activation import Phase
from oned.model.tables import rows
from oned.model.tables.orders import SSH
from oned.resources.datastores import Datastore
from oned.resources.hosts import outlines
from oned.resources.hosts.model import OFFLINE, Host
from oned.transactions.services import TransactionServices

CONNECT_SECONDS = 1.2
"""The TCP connect timeout, which allows for one lost packet.

The login's own timeout is as usual.
"""
SPACING_SECONDS = 0.025
"""The minimum time between the starts of any two logins."""
SHARE_SECONDS = 0.1
"""The minimum time between two messages that are sent to the peers ahead of the periodic report."""
LOOK_SECONDS = 1.0
"""The polling interval for the tables and the SSH files."""
ROWS_PER_SECOND = 50
"""The average rate at which tables that keep changing are read again."""
_ROWS_AT_ONCE = 25

_TABLES = (Host.KIND.table, Datastore.KIND.table)
_OUTCOMES = {LoginRefused: Outcome.DENIED, Silent: Outcome.SILENT, NotAttempted: Outcome.UNTRIED}

_log = structlog.get_logger()


class HostProbe(Probe[HostFacts]):
    """Runs ``oned.fitness.hosts``. It contacts no host in an inactive zone, or without a peer.

    It is also the leader's ``Driver``, so it sees failures of those connections immediately.

    Args:
        server: this server's name.
        peers: returns the connected members whose release answers questions about hosts.
    """

    name = "hosts"
    shares = HostFacts
    is_prompt = True

    def __init__(
        self,
        services: TransactionServices,
        driver: LoginDriver,
        server: str,
        peers: Callable[[], Collection[str]],
    ) -> None:
        self._services = services
        self._driver = driver
        self._peers = peers
        self._now = services.sources.now
        self._factor = max(services.config.timeouts.factor("ssh"), 1.0)
        self._reach = Reach(server, self._factor)
        self._logins = self._reach.logins
        self._tasks = Tasks(self._now, services.turns)
        self._serials = itertools.count()
        self._hosts: list[str] = []
        self._offline: set[str] = set()
        self._sessions: dict[str, Session] = {}
        self._errors: dict[str, str] = {}
        self._lost: Collection[str] = ()
        self._shared = HostFacts()
        self._has_work = asyncio.Event()
        self._has_news = asyncio.Event()

    # --- as a probe --------------------------------------------------------------------

    def facts(self) -> HostFacts:
        """Return the facts to send to the peers, and remember them as the last ones sent."""
        self._shared = self._reach.facts(self._now())
        return self._shared

    def hear(self, peer: str, facts: HostFacts) -> None:
        """Record a peer's facts, and wake the login loop if they have questions or answers."""
        self._reach.hear(peer, facts, self._now())
        if facts.questions or facts.answers:
            self._has_work.set()

    def judge(self, peers: Mapping[str, HostFacts]) -> Iterable[Finding]:
        """Return the problems with this server's access to hosts.

        It also drops the questions of servers that are not in ``peers``, and logs a warning when a
        peer newly reaches a host that this server does not.
        """
        self._reach.keep(peers)
        before = self._lost
        self._lost = self._reach.lost(self._now())
        for host in self._lost:
            if host not in before:
                error = self._errors.get(host) or f"The login to {host} hangs."
                _log.warning("another server reaches a host that this one does not", error=error)
        return self._reach.findings(self._now())

    async def run(self) -> None:
        """Run the probe's loops until cancelled, and then close its sessions."""
        self._tasks.start("hosts to probe", self._follow_tables)
        self._tasks.start("probe of hosts", self._try_hosts)
        self._tasks.start("news of hosts", self._share_news)
        self._tasks.start("SSH files", self._follow_settings)
        try:
            await asyncio.Event().wait()
        finally:
            for host in list(self._sessions):
                self._end_session(host)
            self._tasks.cancel_all()

    # --- for the leader ----------------------------------------------------------------

    async def prepare(self) -> None:
        """Let the wrapped driver load what its connections need."""
        await self._driver.prepare()

    async def connect(self, host: str, token: Token) -> Connection:
        """Open the leader's connection to a host, and report failures and recoveries to the
        probe.
        """
        began = self._now()
        try:
            connection = await self._driver.connect(host, token, partial(self._suspect, host))
        except LoginRefused as error:
            self._record(host, began, error)  # a login of the probe would add to the penalty
            raise
        except Unreachable as error:
            if isinstance(error, Silent) and host not in self._logins.failing:
                self._hurry(host)
            self._suspect(host)
            raise
        if host in self._logins.failing:
            self._record(host, began, None)
            self._hurry(host)  # for a session
        return connection

    def objection(self, host: str, since: float) -> Objection | None:
        """Return why a host must not be fenced yet, or None if it may be.

        The other servers are asked to log in to it until ``withdraw`` is called. Only their
        attempts after ``since`` count.
        """
        peers = self._peers()
        if peers and host in self._offline:
            return Objection("it is offline")
        self._has_news.set()
        return self._reach.objection(host, since, peers, self._now())

    def withdraw(self, host: str | None = None) -> None:
        """Stop asking the other servers about a host, or with None about all hosts."""
        self._reach.withdraw(host)

    # --- its loops ---------------------------------------------------------------------

    async def _follow_tables(self) -> None:
        """Reload the hosts to probe whenever hosts or datastores have changed, until cancelled.

        It polls, because a follower gets no row changes for a Raft snapshot. It also prepares the
        driver once there are hosts.
        """
        database = self._services.database
        seen = None
        while True:
            count = 0
            versions = [database.table_version(it) for it in _TABLES]
            if versions != seen:
                count = await self._read_hosts()
                seen = versions
                if self._hosts:  # also in a standby, so that taking over does not wait for it
                    await self._driver.prepare()
            await asyncio.sleep(max(until_tick(LOOK_SECONDS), count / ROWS_PER_SECOND))

    async def _read_hosts(self) -> int:
        """Reload from the database which machines to probe, and which hosts are offline.

        Returns the number of host and datastore rows that were read.
        """
        database = self._services.database
        count = 0
        names: set[str] = set()
        offline: set[str] = set()
        for table in _TABLES:
            body_of = rows.select(table, "body", by="oid")
            for (oid,) in database.reader.rows(f"SELECT oid FROM {table}"):  # noqa: S608
                for (body,) in database.reader.rows(*body_of(oid)):
                    if table == Datastore.KIND.table:
                        datastore = Datastore.parse(str(body))
                        names.update(() if datastore.is_dummy else datastore.bridges)
                    elif (host := outlines.parse(str(body))).state == OFFLINE:
                        offline.add(host.name)
                    elif host.target and host.target.driver == SSH:
                        names.add(host.name)
                if (count := count + 1) % _ROWS_AT_ONCE == 0:
                    await asyncio.sleep(0)
        self._hosts = sorted(names - offline)
        self._offline = offline
        return count

    async def _follow_settings(self) -> None:
        """Keep the list of hosts that get test logins current, until cancelled.

        The list is empty while the zone is inactive or this server has no peer. The sessions of
        hosts that leave it are closed. A change of this server's SSH files, such as its key,
        schedules new logins.
        """
        followed: list[str] | None = None
        settings: Hashable = None
        while True:
            hosts = self._hosts if self._services.phase is Phase.ACTIVE and self._peers() else []
            if hosts != followed:
                self._logins.follow(followed := hosts)
                self._errors = {name: self._errors[name] for name in hosts if name in self._errors}
                for host in [name for name in self._sessions if name not in self._logins.trails]:
                    self._end_session(host)
                self._has_work.set()
            if hosts and settings != (settings := await self._driver.settings_version()):
                self._logins.outdate(self._now(), self._reach.asked)
                self._has_work.set()
            await asyncio.sleep(until_tick(LOOK_SECONDS))

    async def _try_hosts(self) -> None:
        """Start a test login to each host when it is due, until cancelled."""
        while True:
            self._has_work.clear()
            if host := self._logins.take(self._now(), self._reach.asked):
                self._tasks.start(("login", next(self._serials)), partial(self._try, host))
            elif not self._logins.trails:
                await self._has_work.wait()
            else:
                with suppress(TimeoutError):
                    pause = self._logins.next_at(self._reach.asked) - self._now()
                    async with asyncio.timeout(max(pause, SPACING_SECONDS)):
                        await self._has_work.wait()
                continue
            await asyncio.sleep(SPACING_SECONDS)

    async def _share_news(self) -> None:
        """Send the facts to the peers as soon as they change, until cancelled."""
        while True:
            await self._has_news.wait()
            self._has_news.clear()
            if self._reach.facts(self._now()) != self._shared:
                self.share_now()
                self._has_work.set()
                await asyncio.sleep(SHARE_SECONDS)

    async def _try(self, host: str) -> None:
        """Log in to a host once and record the outcome.

        Keep the login open if a session is wanted.
        """
        began = self._now()
        trail = self._logins.trails.get(host)
        if trail is None:
            return
        seconds = min(trail.hangs_after * self._factor, SWEEP_SECONDS)
        timer = asyncio.get_running_loop().call_later(seconds, self._note_hanging, host, began)
        try:
            session = await self._driver.log_in(host, CONNECT_SECONDS * self._factor)
        except Unreachable as error:
            self._record(host, began, error)
            return
        except Exception as error:  # noqa: BLE001 (the schedule repeats it, not ``Tasks``)
            self._record(host, began, NotAttempted(f"Cannot log in to {host}: {error!r}"))
            return
        finally:
            timer.cancel()
            self._logins.release(host)
        self._record(host, began, None)
        if self._logins.wants_session(host):
            self._logins.note_session(host, is_open=True)
            self._sessions[host] = session
            self._tasks.start(("session", host), partial(self._hold, host, session))
        else:
            session.close()

    async def _hold(self, host: str, session: Session) -> None:
        """Wait until a session breaks, then drop it and schedule a new test of its host."""
        await session.wait_closed()
        self._suspect(host)
        self._end_session(host)

    def _end_session(self, host: str) -> None:
        if session := self._sessions.pop(host, None):
            session.close()
            self._logins.note_session(host, is_open=False)
            self._tasks.cancel(("session", host))

    def _record(self, host: str, began: float, error: Unreachable | None) -> None:
        """Record the outcome of a login that started at ``began``.

        ``error`` is None for a success.
        """
        outcome = _OUTCOMES.get(type(error), Outcome.BROKEN_OFF) if error else Outcome.REACHED
        self._reach.record(host, outcome, began, self._now())
        self._errors[host] = str(error or "")
        self._follow_outcome(host)

    def _note_hanging(self, host: str, began: float) -> None:
        """Record that the login that started at ``began`` is taking too long."""
        self._logins.note_hanging(host, began, self._now())
        self._follow_outcome(host)

    def _follow_outcome(self, host: str) -> None:
        """Close the host's session if its logins now fail, and wake the login and sharing loops."""
        if host in self._logins.failing:
            self._end_session(host)
        self._has_work.set()
        self._has_news.set()

    def _suspect(self, host: str) -> None:
        """Request an early test login to a host whose connection may have failed."""
        self._logins.suspect(host, self._now())
        self._has_work.set()

    def _hurry(self, host: str) -> None:
        """Move a host's next test login forward, and wake the login loop."""
        self._logins.hurry(host, self._now())
        self._has_work.set()
