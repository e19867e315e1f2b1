"""The state that all API calls of a server share.

A *session* is the ``user:password`` string that each call carries, and ``address`` is the client's
IP address.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

from oned.api.clients import Clients
from oned.api.freshness import Freshness
from oned.api.logins.authenticator import Authenticator, NeedsToken, TooManyGuesses
from oned.api.logins.tickets import Tickets
from oned.api.metrics import Metrics
from oned.api.peer_calls import PeerCalls
from oned.api.xmlrpc import write_success
from oned.clock_and_rng import SYSTEM, Sources
from oned.config import Config
from oned.model.access.callers import Caller
from oned.model.accounts import protection
from oned.model.accounts.denials import LOGIN_TABLES
from oned.model.tables.levels import Level
from oned.net.disconnects import Disconnects
from oned.transactions.database import ReplicatedDatabase
from oned.transactions.services import TransactionServices

_CALLS_DEBUG_LEVEL = 3
_REFUSAL_DELAY_MAX_SECONDS = 0.5


class Services(TransactionServices):
    """Adds authentication, metrics and XML-RPC encoding to the services of transactions."""

    def __init__(
        self,
        database: ReplicatedDatabase,
        config: Config,
        *,
        sources: Sources = SYSTEM,
        keys: Sequence[Path] = (),
        metrics: Metrics | None = None,
    ) -> None:
        """Create the shared state. ``keys`` are files that may hold the zone's encryption key."""
        self.metrics = metrics or Metrics()
        super().__init__(
            database,
            config,
            sources=sources,
            keys=keys,
            count_rejection=self.metrics.reject,
            encode=write_success,
        )
        self.logs_calls = config.log.debug_level >= _CALLS_DEBUG_LEVEL
        self.freshness = Freshness(database, sources.now)
        self.clients = Clients(config.trusted_proxies, self.vault)
        self.peer_calls = PeerCalls(database)
        self.disconnects = Disconnects(lambda: self.metrics.reject("answer_not_taken"))
        self.tickets = Tickets(self.vault, sources, lambda: self.level >= Level.SHARED_FAULTS)
        self.authenticator = Authenticator(
            default_umask=config.default_umask,
            expiration=config.session_expiration_time_seconds,
            sources=sources,
            refused=self.metrics.reject,
            creates_users=config.creates_ldap_users,
            tickets=self.tickets,
            seats=min(config.xmlrpc.max_conn // 4, config.xmlrpc.max_conn_per_address // 2),
            hasher=self.hasher,
        )
        self.ask_directory: Callable[[str, str], Awaitable[None]] | None = None
        """Set if LDAP is used. Await it with a session and address before ``caller``."""

    async def authenticate(self, session: str, address: str, *, via: str = "api") -> Caller | None:
        """Wait for the throttle, LDAP and a slow hash as needed, then return what ``caller`` does.

        In a protected zone, the first refusal of a session takes as long as a hash even if it needs
        none, so that its duration does not reveal which names exist.

        Raises:
            Failure: LDAP cannot check the login, or too many hashes are waiting.
            NeedsToken, TooManyGuesses, NoUsers: see ``caller``.
        """
        await self.slow_down(session, address, via=via)
        started = self.sources.now()
        if self.ask_directory:
            await self.ask_directory(session, address)
        await self.verify_password(session, address, via=via)
        is_repeat = self.authenticator.has_failed(session, address)
        caller = self.caller(session, address, via=via)
        if caller is None and not is_repeat and protection.is_on(self.database.reader):
            delay = min(self.hasher.last_seconds, _REFUSAL_DELAY_MAX_SECONDS)
            await asyncio.sleep(started + delay - self.sources.now())
        return caller

    async def verify_password(self, session: str, address: str, *, via: str = "api") -> None:
        """Compute the slow hash that ``caller`` needs to check this session, if it needs one.

        Raises:
            TooManyGuesses: the login is throttled. This is recorded in the audit trail.
            Failure: too many hashes are waiting.
        """
        try:
            await self.authenticator.verify_password(session, lambda: self.database.reader, address)
        except TooManyGuesses:
            self.audit.login(session.partition(":")[0], address, via=via, error="TOO_MANY_GUESSES")
            raise

    async def slow_down(self, session: str, address: str, *, via: str = "api") -> None:
        """Delay a password check if logins for many different users have failed from ``address``.

        Raises:
            TooManyGuesses: ``Authenticator.slow_down`` refuses the login. This is recorded in the
                audit trail, with ``via`` as the interface that was used.
        """
        try:
            await self.authenticator.slow_down(session, self.database.reader, address)
        except TooManyGuesses:
            self.audit.login(session.partition(":")[0], address, via=via, error="TOO_MANY_GUESSES")
            raise

    def caller(self, session: str, address: str, *, via: str = "api") -> Caller | None:
        """Authenticate a session against this server's tables. Return the caller, or None if wrong.

        This never waits, so a call's first check must use ``authenticate``.
        A refused login is recorded in the audit trail, with ``via`` as the interface that was used.

        Raises:
            NeedsToken: the password is right, but the user needs a second factor. If ``via`` is
                "console", the caller is returned instead.
            TooManyGuesses: the login is throttled.
            NoUsers: this server has no copy of the users yet. This is not recorded.
        """
        database = self.database
        version = database.table_version(*LOGIN_TABLES)
        try:
            caller = self.authenticator.caller(
                session, reader=database.reader, version=version, address=address
            )
        except NeedsToken as error:
            if via == "console":  # The console asks for the second factor itself.
                return error.caller
            self.audit.login(error.caller.uname, address, via=via, error="NEEDS_TOKEN")
            raise
        except TooManyGuesses:
            self.audit.login(session.partition(":")[0], address, via=via, error="TOO_MANY_GUESSES")
            raise
        if caller is None:
            self.audit.login(session.partition(":")[0], address, via=via, error="AUTHENTICATION")
        return caller
