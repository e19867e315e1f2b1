"""The state that all API calls of a server share."""

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from functools import partial
from pathlib import Path

from oned.api.clients import Clients
from oned.api.freshness import Freshness
from oned.api.logins.authenticator import Authenticator, LacksKey, NeedsToken
from oned.api.logins.login_queue import MAX_WAIT_SECONDS, Attempt, LoginQueue, TooManyGuesses
from oned.api.logins.password_checks import Origin
from oned.api.logins.tickets import Tickets
from oned.api.metrics import Metrics
from oned.api.peer_calls import PeerCalls
from oned.api.xmlrpc import write_success
from oned.base.clock_and_rng import SYSTEM, Sources
from oned.base.errors import StorageError
from oned.config import Config
from oned.model.access.callers import Caller
from oned.model.accounts import protection
from oned.model.accounts.denials import LOGIN_TABLES
from oned.model.calls.failures import Failure
from oned.net.accepted import AcceptedConnections
from oned.net.disconnects import Disconnects
from oned.transactions.database import ReplicatedDatabase
from oned.transactions.services import TransactionServices

type AskDirectory = Callable[[str, str], Awaitable[None]]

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
        self.accepted = AcceptedConnections()
        self.disconnects = Disconnects(lambda: self.metrics.reject("answer_not_taken"))
        self.tickets = Tickets(self.vault, sources)
        self.authenticator = Authenticator(
            default_umask=config.default_umask,
            expiration=config.session_expiration_time_seconds,
            sources=sources,
            creates_users=config.creates_ldap_users,
            tickets=self.tickets,
            hasher=self.hasher,
            lacks_key=lambda: self.observed.lacks_key(),  # noqa: PLW0108 - it is set later
        )
        seats = min(config.xmlrpc.max_conn // 4, config.xmlrpc.max_conn_per_address // 2)
        self.login_queue = LoginQueue(seats, self.metrics.reject)
        self.ask_directory: AskDirectory | None = None
        """Set if LDAP is used. Await it with a session and address before ``caller``."""

    async def authenticate(
        self,
        session: str,
        address: str,
        *,
        via: str = "api",
        max_wait: float = MAX_WAIT_SECONDS,
        is_vouched: bool = False,
        ask_directory: AskDirectory | None = None,
    ) -> Caller | None:
        """Wait for the login's turn, LDAP and a slow hash as needed. Return what ``caller`` does.

        Args:
            session: the credentials.
            address: the client's address.
            via: the interface that was used, for the audit trail.
            max_wait: the most seconds to wait in the login queue.
            is_vouched: another server has accepted the session, so it needs no second turn.
            ask_directory: replaces the attribute of that name.

        Raises:
            TooManyGuesses: the login has not had its turn. This is recorded in the audit trail.
            Failure: LDAP cannot check the login, or too many hashes are waiting.
            LacksKey, NeedsToken, NoUsers: see ``caller``.
        """
        queue = self.login_queue
        attempt = self.authenticator.attempt(session, self.database.reader, address)
        if attempt is None:
            return await self._check(session, address, via, None, ask_directory)
        if is_vouched:
            queue.exempt(attempt)
        try:
            await queue.enter(attempt, max_wait)
        except TooManyGuesses:
            self.audit.login(session.partition(":")[0], address, via=via, error="TOO_MANY_GUESSES")
            raise
        try:
            caller = await self._check(session, address, via, attempt, ask_directory)
            if caller or self.authenticator.is_users_token(session, self.database.reader):
                queue.accept(attempt)  # An expired token is no guess either.
            else:
                queue.reject(attempt)
        except NeedsToken:
            queue.accept(attempt)
            raise
        except LacksKey:  # The turn is spent, since the password was checked. A token must go on.
            queue.exempt(attempt)
            raise
        except Failure, StorageError:
            queue.refund(attempt)
            raise
        finally:
            queue.leave(attempt)
        return caller

    async def _check(
        self,
        session: str,
        address: str,
        via: str,
        attempt: Attempt | None,
        ask_directory: AskDirectory | None,
    ) -> Caller | None:
        """Wait for LDAP and a slow hash as needed, and return what ``caller`` does.

        In a protected zone, the first refusal of a session takes as long as a hash even if it needs
        none, so that its duration does not reveal which names exist.
        """
        started = self.sources.now()
        if ask_directory := ask_directory or self.ask_directory:
            await ask_directory(session, address)
        if attempt:
            origin = Origin(attempt.network, partial(self.login_queue.is_doubtful, attempt))
            await self.authenticator.verify_password(session, lambda: self.database.reader, origin)
        caller = self.caller(session, address, via=via)
        is_repeat = attempt is not None and attempt.is_repeat
        if caller is None and not is_repeat and protection.is_on(self.database.reader):
            delay = min(self.hasher.last_seconds, _REFUSAL_DELAY_MAX_SECONDS)
            await asyncio.sleep(started + delay - self.sources.now())
        return caller

    def caller(self, session: str, address: str, *, via: str = "api") -> Caller | None:
        """Authenticate a session against this server's tables. Return the caller, or None if wrong.

        This never waits, so a call's first check must use ``authenticate``.
        A refused login is recorded in the audit trail, with ``via`` as the interface that was used.

        Raises:
            NeedsToken: the password is right, but the user needs a second factor. If ``via`` is
                "console", the caller is returned instead.
            LacksKey, NoUsers: this server cannot check the session. This is not recorded.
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
        if caller is None:
            self.audit.login(session.partition(":")[0], address, via=via, error="AUTHENTICATION")
        return caller
