"""Step 2 of an XML-RPC call: authenticates its session, the string with the credentials.

The result is the caller, the user who is then charged for the call's CPU time.

A session is checked against this server's own database. So a server that does not lead may first
have to catch up: wait until it has applied the leader's committed writes. The resulting
*freshness*, a ``Tables`` value, tells the next step whether the database is known to be current.
"""

import structlog

from oned.api.forwarding import TIMEOUT_SECONDS
from oned.api.freshness import REMOVED, Tables
from oned.api.logins.authenticator import NoUsers
from oned.api.logins.login_queue import MAX_WAIT_SECONDS, TooManyGuesses
from oned.api.services import Services
from oned.api.steps.request import Request
from oned.base.errors import StorageError
from oned.model.access.callers import Caller
from oned.model.accounts.denials import LOGIN_TABLES
from oned.model.calls import failures
from oned.model.calls.failures import Code, Failure, transient
from oned.model.calls.registry import Where
from oned.model.calls.values import Fault, FaultCode
from oned.raft.types import Role
from oned.transactions.shares import Payer, Shares

CALLS_EACH = 1024
"""Calls in progress for one user who is not an administrator: a quarter of each shared queue.

The limit on connections does not bound them, since a write continues when its client disconnects.
"""

_FORWARDED_MAX_WAIT_SECONDS = TIMEOUT_SECONDS - 3
"""A forwarded call leaves the login queue while its follower still waits for the answer."""

_log = structlog.get_logger()


class Authentication:
    """Authenticates calls. Its methods raise these errors.

    Raises:
        Fault: the call has no session.
        Failure: the session is invalid, or this server cannot check it.
    """

    def __init__(self, services: Services) -> None:
        self._services = services
        self._database = services.database

    async def authenticate(self, request: Request) -> tuple[Caller, Tables]:
        """Catch up if needed, and check the session.

        Return the caller and the database's freshness.

        May wait in the login queue, and for a slow hash and LDAP. An LDAP login may create or
        update the user's account.

        Raises:
            Fault: the call has no session.
            Failure: the session is invalid or throttled, or this server cannot check it.
        """
        services = self._services
        database = self._database
        method = request.method
        tables = Tables.LEADING
        try:
            if services.zone.value.is_closed:
                services.check_open(method.name)
            version = database.table_version(*LOGIN_TABLES)
            known = self._charge_known_user(request, version)
            if not database.leads(is_confirmed=method.linearizable):
                tables = await self._catch_up(request)
                if database.table_version(*LOGIN_TABLES) != version:
                    known = None
            if known is None or services.ask_directory:
                return await self._check_new_session(request), tables
            return self.check_session(request, known), tables
        except Failure as failure:
            tables.qualify(failure)
            raise
        except StorageError as error:
            raise transient(failures.NO_DATABASE) from error

    async def authenticate_early(self, request: Request) -> None:
        """Check a large request's session before the rest of its body is read.

        Sets ``request.envelope.work.payer`` to the user, whose memory budget the body then uses.

        Raises:
            Fault: the call has no session.
            Failure: the session is invalid or throttled, or this server cannot check it.
        """
        tables = Tables.UNASKED
        try:
            self._services.check_open(request.method.name)
            self._charge_known_user(request, self._database.table_version(*LOGIN_TABLES))
            tables = await self._catch_up_for_new_session(request)
            request.envelope.work.payer = Payer.of(await self._check_new_session(request))
        except Failure as failure:
            tables.qualify(failure)
            raise
        except StorageError as error:
            raise transient(failures.NO_DATABASE) from error

    def check_session(self, request: Request, known: Caller | None = None) -> Caller:
        """Check the session without waiting, charge the call to its user, and return the caller.

        A write repeats this after each of its waits. ``known`` is the cached caller from the call's
        arrival, if no user has changed since.

        Raises:
            Fault: the call has no session.
            Failure: the session is invalid, or this server cannot check it.
        """
        session = self._session_of(request)
        try:
            caller = known or self._services.caller(session, request.envelope.work.address)
        except NoUsers as error:
            raise _unchecked(error) from None
        return self._conclude(request, caller)

    async def _check_new_session(self, request: Request) -> Caller:
        """Do what ``check_session`` does, after waiting for its turn, LDAP or a slow hash."""
        session = self._session_of(request)
        envelope = request.envelope
        try:
            caller = await self._services.authenticate(
                session,
                envelope.work.address,
                max_wait=_FORWARDED_MAX_WAIT_SECONDS if envelope.hops else MAX_WAIT_SECONDS,
                is_vouched=envelope.is_vouched,
            )
        except (NoUsers, TooManyGuesses) as error:
            raise _unchecked(error) from None
        return self._conclude(request, caller)

    def _session_of(self, request: Request) -> str:
        """Return the call's session. Refuse if it has none, or this server has left its zone."""
        if (session := request.session) is None:
            name = request.method.name
            raise Fault(FaultCode.TYPE, f"Parameter 0 of {name}, the session, is a string")
        if self._database.is_removed:
            raise transient(REMOVED)
        return session

    def _conclude(self, request: Request, caller: Caller | None) -> Caller:
        """Log the call, charge it to ``caller`` and return that. Raise ``Failure`` for None."""
        services = self._services
        method = request.method
        work = request.envelope.work
        if services.logs_calls:
            length = services.config.xmlrpc.log_result_length
            parameters = method.loggable(request.parameters, length)
            uid = caller.uid if caller else -1
            _log.debug("call", method=method.name, uid=uid, parameters=parameters)
        if caller is None:
            raise Failure(Code.AUTHENTICATION, failures.UNAUTHENTICATED)
        work.account = services.turns.account(caller.uid)
        work.is_authenticated = True
        return caller

    async def _catch_up(self, request: Request) -> Tables:
        """Catch up with the leader as far as the call needs, and return the tables' freshness."""
        method = request.method
        freshness = self._services.freshness
        if self._database.is_removed:
            return Tables.UNCONFIRMED
        if method.where is Where.LEADER:
            tables = await self._catch_up_for_new_session(request)
            if method.linearizable and self._database.status().role is not Role.FOLLOWER:
                return await freshness.confirm()
            return tables
        if request.needs_linearizable_read:
            return await freshness.confirm()
        if method.linearizable and not request.envelope.stale:
            return await freshness.catch_up()
        return Tables.UNASKED

    def _charge_known_user(self, request: Request, version: int) -> Caller | None:
        """If the session is cached, charge the call to its user and return the caller; else None.

        This happens before the call waits, because anonymous work is throttled.
        """
        services = self._services
        work = request.envelope.work
        if (session := request.session) is None:
            return None
        if caller := services.authenticator.known(
            session, reader=self._database.reader, version=version, address=work.address
        ):
            work.account = services.turns.account(caller.uid)
            work.is_authenticated = True
        return caller

    async def _catch_up_for_new_session(self, request: Request) -> Tables:
        """On a follower, catch up if the session is not cached. Return the database's freshness.

        An uncached session may use an account or password that has not been replicated here yet.
        """
        if request.envelope.work.is_authenticated:
            return Tables.UNASKED
        if self._database.status().role is Role.FOLLOWER:
            return await self._services.freshness.confirm()
        return Tables.UNASKED if self._database.leads() else Tables.UNCONFIRMED


def _unchecked(error: NoUsers | TooManyGuesses) -> Failure:
    """Convert the reason why a session was not checked into a transient failure."""
    if isinstance(error, NoUsers):
        return transient(f"Cannot process request, {error}")
    return transient(f"{failures.UNAUTHENTICATED} {error}", Code.AUTHENTICATION)


class CallsInProgress:
    """Counts the running calls of non-administrators, and enforces ``CALLS_EACH``."""

    def __init__(self) -> None:
        self._shares = Shares(4 * CALLS_EACH, CALLS_EACH)

    def add(self, caller: Caller) -> None:
        """Count a running call, or raise ``Failure`` at the limit. Administrators are exempt."""
        if caller.is_admin:
            return
        if refusal := self._shares.refusal(payer := Payer.of(caller)):
            raise transient(
                f"Cannot process request, too many calls in progress: {refusal}, try again"
            )
        self._shares.add(payer)

    def remove(self, caller: Caller) -> None:
        """Stop counting a finished call that ``add`` has counted."""
        if not caller.is_admin:
            self._shares.add(Payer.of(caller), -1)
