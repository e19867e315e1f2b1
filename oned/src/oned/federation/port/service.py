"""Connects a ``Federation`` to the network. Only the leader of a federated zone listens."""

import asyncio
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import partial
from typing import Any

import aiohttp
import structlog

from oned.base.background import Supervisor
from oned.base.errors import OnedError, describe
from oned.federation import Federation, joins
from oned.federation.port import client
from oned.federation.port.server import Server
from oned.model.activation import Phase
from oned.model.calls.effects import JoinFederation
from oned.model.calls.failures import Code, Failure, FailureKind, transient
from oned.model.federation import membership
from oned.model.federation.joining import Answer, Question, Token
from oned.model.federation.membership import MEMBERS, Credentials, MemberZone
from oned.model.federation.messages import Link, LinkError
from oned.model.tables import attributes
from oned.model.tables.row_changes import RowChange
from oned.raft.types import Term
from oned.resources.federation import certificates, keys, settings
from oned.transactions.changes import Changes

FOLLOWED = (attributes.TABLE, MEMBERS.name)
"""The tables whose changes ``Port.changed`` must get."""

RETRY_SECONDS = 0.2
"""The pause between attempts to listen. A former leader on this machine may still hold the port."""

JOIN_SECONDS = 8.0
"""The timeout of each request of a join. The operator waits ten seconds for a call."""

_log = structlog.get_logger()


class Port:
    """Runs a ``Federation`` with its HTTPS server and its links to other zones.

    Call ``leading``, ``following`` and ``changed``, which are passed on. ``is_readable`` says
    whether the database works: ``report`` must answer even if it does not.
    """

    def __init__(self, changes: Changes, *, is_readable: Callable[[], bool]) -> None:
        self._is_readable = is_readable
        self._changes = changes
        self._services = changes.services
        self._federation = Federation(changes, self._connect, settings.addresses)
        admit = partial(joins.answer, changes)
        self._server = Server(self._federation.handle, admit, self._federation.introduce)
        self._session: aiohttp.ClientSession | None = None
        self._links: dict[int, tuple[tuple[MemberZone, Credentials], Link]] = {}
        self._is_leading = False
        self._since = 0.0
        self._seen: object = None
        self._is_stale = asyncio.Event()
        self._tasks = Supervisor()
        self._error = ""
        changes.effects.join = self._join
        changes.services.observed.federation = self.report

    def leading(self, term: Term) -> None:
        """Start the federation's loops, and have the port opened if the zone is federated."""
        self._is_leading = True
        self._since = self._services.sources.now()
        self._federation.leading(term)
        self._is_stale.set()
        if not self._tasks.count:
            self._tasks.keep("federation port", self._keep_listening)

    def following(self, term: Term) -> None:
        """Stop the federation's loops, and have the port closed."""
        self._is_leading = False
        self._federation.following(term)
        self._is_stale.set()

    def changed(self, changes: Sequence[RowChange]) -> None:
        """Notify the federation of changed rows, and have the port updated if they affect it."""
        self._federation.changed()
        seen = self._services.membership, self._services.phase
        if seen != self._seen:
            self._seen = seen
            self._since = self._services.sources.now()
            self._is_stale.set()
        elif any(change.table == MEMBERS.name for change in changes):
            self._is_stale.set()

    def report(self) -> dict[str, Any] | None:
        """Return the ``federation`` section of ``/status``; None if standalone or unreadable."""
        report: dict[str, Any] | None = self._federation.report() if self._is_readable() else None
        if report is None:
            return None
        if "contact_seconds_ago" in report:  # This server leads a slave.
            waited = self._services.sources.now() - self._since
            seconds = report["contact_seconds_ago"]
            report["silence_seconds"] = waited if seconds is None else seconds
        return report | {"error": self._error} if self._error else report

    async def close(self) -> None:
        await self._tasks.stop()
        await self._federation.close()
        await self._server.stop()
        if self._session is not None:
            await self._session.close()

    async def _keep_listening(self) -> None:
        """Open, update or close the port after each change, until cancelled.

        An error is logged, kept for ``report``, and retried.
        """
        while True:
            self._is_stale.clear()
            try:
                error = await self._listen_if_needed()
            except (OnedError, OSError, ValueError) as failed:  # of the database, or a certificate
                error = describe(failed)
            if error and error != self._error:
                _log.warning("other zones cannot call this one", error=error)
            self._error = error
            with suppress(TimeoutError):
                async with asyncio.timeout(RETRY_SECONDS if error else None):
                    await self._is_stale.wait()

    async def _listen_if_needed(self) -> str:
        """Listen if this server leads an active, federated zone, and close the port otherwise.

        When listening, it also updates the trusted certificates. Returns the reason why the port
        cannot be opened, or "".
        """
        services = self._services
        own = services.membership if self._is_leading else membership.ALONE
        if own.epoch is None or own.is_replaced or services.phase is not Phase.ACTIVE:
            await self._server.stop()
            return ""
        if (chain := self._changes.read(keys.chain)) is None:
            return self._changes.read(keys.why_unusable)
        self._server.trust(chain, membership.members(services.database.reader))
        wanted = services.config.federation
        host = wanted.listen_address or services.config.listen_address
        try:
            await self._server.start(host, wanted.port)
        except OSError as error:
            return f"cannot listen on FEDERATION/PORT {wanted.port} of {host}: {error.strerror}"
        return ""

    def _connect(self, zone: MemberZone) -> Link:
        """Return the cached link to a zone, or a new one if its row or our key has changed.

        Raises ``LinkError`` if this zone's key is unusable.
        """
        own = self._services.membership.credentials
        assert own is not None
        known = self._links.get(zone.slot)
        if known is None or known[0] != (zone, own):
            if (chain := self._changes.read(keys.chain)) is None:
                raise LinkError(self._changes.read(keys.why_unusable), may_have_run=False)
            fingerprint = certificates.fingerprint(own.certificate)
            link = client.ZoneLink(self._connections(), zone, chain, fingerprint)
            known = self._links[zone.slot] = (zone, own), link
        return known[1]

    def _connections(self) -> aiohttp.ClientSession:
        """Return the HTTP session that all links share, creating it on first use."""
        if self._session is None:
            self._session = client.open_session()
        return self._session

    async def _join(self, effect: JoinFederation) -> int:
        """Join a federation as a slave and return this zone's ID in it, or raise ``Failure``."""
        try:
            return await joins.join(self._changes, effect, self._ask)
        except TimeoutError:
            text = "The master does not answer. Repeat the join"
            raise Failure(Code.ACTION, text, kind=FailureKind.UNKNOWN) from None
        except LinkError as error:
            raise _not_admitted(error) from None

    async def _ask(self, token: Token, question: Question) -> Answer:
        """Send a request to join to the master that ``token`` names, and return the answer.

        Raises ``TimeoutError`` after ``JOIN_SECONDS``.
        """
        async with asyncio.timeout(JOIN_SECONDS):
            return await client.apply(self._connections(), token, question)


def _not_admitted(error: LinkError) -> Failure:
    """Convert a join's link error into a ``Failure``: refused, transient or of unknown outcome."""
    text = f"The master has not admitted this zone: {error}"
    if isinstance(error, client.Denied):
        return error.failure.restated(Code.ACTION, text)
    if error.may_have_run:
        return Failure(Code.ACTION, f"{text}. Repeat the join", kind=FailureKind.UNKNOWN)
    return transient(text, Code.ACTION)
