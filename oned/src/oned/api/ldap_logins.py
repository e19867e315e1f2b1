"""Verifies LDAP passwords before a session is authenticated, without delaying other calls.

Each server queries the LDAP directory itself. If the account must be created or changed, a follower
passes the session to the leader, which queries the directory again: no server trusts another's
check.
"""

import asyncio
import threading
from collections import Counter
from concurrent.futures import Future
from functools import partial
from pathlib import Path
from urllib.parse import unquote

import msgspec
import structlog

from oned.api.leader import Leader
from oned.api.logins.authenticator import NeedsToken
from oned.api.logins.login_queue import TooManyGuesses
from oned.api.peer_calls import SECONDS_MAX, Procedure
from oned.api.services import Services
from oned.api.suspensions import Suspensions
from oned.base.errors import ProposalError, describe
from oned.model.access.callers import SERVER
from oned.model.accounts import denials, users
from oned.model.calls import failures
from oned.model.calls.failures import Failure, transient
from oned.resources.accounts import directory_users
from oned.resources.accounts.directory_users import Account, Entry
from oned.transactions.changes import Changes

UPDATE_ACCOUNT = Procedure(
    "LDAP logins", str, type(None), writes=True, seconds=SECONDS_MAX, is_idempotent=True
)
"""Has the leader verify a session, and create or update its user."""

LOOKUPS_MAX = 64
"""Concurrent lookups. Each gets a thread, since the loop's pool serves the database and DNS."""

WAITING_MAX = 128
WAITING_EACH = 48
"""Calls that wait for the directory, in total and from one address."""

WAIT_SECONDS = 60.0

_log = structlog.get_logger()


class DirectoryLogins:
    """Verifies the sessions of LDAP users. One for each server."""

    def __init__(
        self,
        services: Services,
        changes: Changes,
        leader: Leader,
        suspensions: Suspensions | None = None,
    ) -> None:
        self._suspensions = suspensions or Suspensions(services, changes, leader)
        self._services = services
        self._changes = changes
        self._leader = leader
        self._lookups: dict[str, asyncio.Future[Entry | Failure | None]] = {}
        self._waiting: Counter[str] = Counter()
        services.peer_calls.serve(UPDATE_ACCOUNT, self._update_for_follower)

    async def prepare(self, session: str, address: str, *, for_follower: bool = False) -> None:
        """Verify a session with the directory, and cache the result in the authenticator.

        Creates or updates the user's account if it differs from the directory's entry, and
        suspends it if the password is right but the user has no group that admits them. A wrong
        password raises nothing here: the authentication that follows rejects it. Does nothing if
        the session needs no lookup, as for a local user or a cached login, or if this server was
        removed from its zone.

        ``for_follower`` means that a follower has sent the session. Then a cached success is
        verified again, and the session is not forwarded further.

        Raises:
            Failure: the directory is unavailable or busy, or the account cannot be updated. A
                federation's slave zone ignores the last case if the user has only gained rights.
        """
        services = self._services
        authenticator = self._services.authenticator
        name = authenticator.directory_name(session, services.database.reader, again=for_follower)
        if name is None or services.database.is_removed:
            return
        entry = await self._look_up(session, address)
        account = entry and directory_users.map_groups(services.database.reader, name, entry)
        if entry and not account and (user := self._user(name)) and user.enabled:
            await services.freshness.confirm()  # The mapping of groups may be new.
            if not (account := directory_users.map_groups(services.database.reader, name, entry)):
                await self._suspensions.request(user)
        if account and not directory_users.is_current(services.database.reader, account):
            try:
                await self._synchronize(session, address, account, may_forward=not for_follower)
            except Failure:  # Without the master, a slave lets users in with the rights they had.
                user = self._user(name)
                if services.membership.writes_shared or user is None or user.is_suspended:
                    raise
                if not directory_users.has_only_gained(services.database.reader, account):
                    if services.database.leads():  # Otherwise the master may be available.
                        await self._suspensions.request(user)
                    raise
        if user := self._user(name) if account else None:
            self._suspensions.cancel(user)
        authenticator.note_verdict(session, user)

    def _user(self, name: str) -> users.User | None:
        """Return the LDAP user with this name, with this zone's revocations applied, or None."""
        reader = self._services.database.reader
        user = users.by_name(reader, name)
        return denials.add_to(reader, user) if user and user.driver == users.LDAP_DRIVER else None

    async def _update_for_follower(self, session: str, address: str) -> None:
        """Verify a session with the directory again, and create or update its account.

        Raises:
            Failure: the password is wrong or throttled, or the directory is unavailable.
        """
        ask = partial(self.prepare, for_follower=True)
        try:
            caller = await self._services.authenticate(session, address, ask_directory=ask)
        except NeedsToken:  # The follower decides whether a password is enough.
            return
        except TooManyGuesses as error:
            raise transient(str(error)) from None
        if caller is None:
            raise failures.internal_error(failures.UNAUTHENTICATED)

    async def _synchronize(
        self, session: str, address: str, account: Account, *, may_forward: bool
    ) -> None:
        """Create or update an LDAP user's account so that it matches ``account``.

        The leader writes the change itself. A follower, if ``may_forward``, sends the session to
        the leader and catches up.

        Raises:
            Failure: the change failed, or has not reached this follower's tables.
        """
        database = self._services.database
        if database.leads():
            method = directory_users.SYNCHRONIZE
            arguments = [msgspec.json.encode(account).decode()]
            try:
                await self._changes.carry_out(method, arguments, SERVER, lambda: SERVER)
            except ProposalError:
                raise transient(failures.NO_LEADER) from None
            return
        if may_forward:
            await self._leader.call(UPDATE_ACCOUNT, session, address=address)
            await self._services.freshness.confirm()
        if not directory_users.is_current(database.reader, account):
            raise transient("Cannot process request, your account is being updated, try again")

    async def _look_up(self, session: str, address: str) -> Entry | None:
        """Verify a session in a thread. Return its directory entry, or None if it is rejected.

        Concurrent calls with the same session share one lookup.

        Raises:
            Failure: too many logins are waiting, or the directory is unavailable.
        """
        lookup = self._lookups.get(session)
        waiting = self._waiting
        is_full = lookup is None and len(self._lookups) >= LOOKUPS_MAX
        if is_full or waiting.total() >= WAITING_MAX or waiting[address] >= WAITING_EACH:
            raise transient("Cannot process request, too many logins wait for LDAP, try again")
        if lookup is None:
            path = self._services.config.ldap_file
            result = Future[Entry | Failure | None]()
            # A daemon, so that a hanging directory cannot delay this server's exit.
            threading.Thread(
                target=lambda: result.set_result(_verify(path, session)), daemon=True
            ).start()
            lookup = self._lookups[session] = asyncio.wrap_future(result)
            lookup.add_done_callback(lambda _: self._lookups.pop(session))
        waiting[address] += 1
        try:
            await asyncio.wait([lookup], timeout=WAIT_SECONDS)
        finally:
            waiting -= Counter([address])
        outcome = lookup.result() if lookup.done() else _unavailable("no answer in time")
        if isinstance(outcome, Failure):
            raise outcome
        return outcome


def _verify(path: Path, session: str) -> Entry | Failure | None:
    """Check a session's password with the LDAP servers that the file at ``path`` configures.

    This blocks. It returns the user's entry, or None if the login is rejected. An error is logged
    and returned as a ``Failure``.
    """
    name, _, password = session.partition(":")
    try:
        from oned.api.logins.ldap import client  # noqa: PLC0415 - most zones never need it

        return client.verify(path, unquote(name), password, with_outsiders=True)
    except Exception as error:  # noqa: BLE001 - the root of a thread
        return _unavailable(describe(error))


def _unavailable(reason: str) -> Failure:
    """Log why LDAP is unavailable, and return a transient failure that omits the reason."""
    _log.error("an LDAP login cannot be checked", error=reason)
    return transient("Cannot process request, LDAP is unavailable: see this server's log")
