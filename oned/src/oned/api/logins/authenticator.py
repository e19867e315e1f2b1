"""Authenticates session strings: passwords, login tokens, and services that act for users.

A session is ``user:secret``, or a ticket of the console (see ``tickets``). The secret may be one of
the user's login tokens. Otherwise the driver of the first name decides how it is checked:

core            against a digest; against a slow hash beforehand, by ``verify_password``
ldap            beforehand, by ``oned.api.ldap_logins``
server_cipher   ``service:user[:egid]:token`` acts with all rights of that user, if the service is
                in group oneadmin
public          never: it has no password

Secrets are compared in constant time, and never stored: the caches use a keyed hash.

``version`` changes whenever a table that affects logins does, and cached sessions are then
validated again.
"""

import hashlib
import math
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, replace
from functools import partial

from cachetools import FIFOCache

from oned.api.logins.credentials import (
    SERVER_CIPHER,
    Accepted,
    UserCache,
    accept_service,
    accept_token,
    build_caller,
    find_token,
    has_sealed_secret,
    looks_generated,
)
from oned.api.logins.guesses import network_of
from oned.api.logins.ldap.cache import GRACE_SECONDS, VERDICTS_MAX, Verdict, account_name
from oned.api.logins.login_queue import Attempt
from oned.api.logins.password_checks import Origin, PasswordChecks
from oned.api.logins.tickets import PREFIX, Tickets
from oned.base.clock_and_rng import Sources
from oned.base.errors import StorageError
from oned.fitness.clocks import JUMP_SECONDS
from oned.model.access.callers import ONEADMIN, Caller
from oned.model.accounts import users
from oned.model.accounts.users import User
from oned.model.calls.failures import UNAUTHENTICATED, Code, Failure, FailureKind
from oned.model.tables.entry import Reader
from oned.transactions.hashing import Hasher

SESSIONS_MAX = 4096
"""Size of the session cache."""

USERS_MAX = 4096
"""Size of the cache of parsed users."""

_SESSION_LENGTH_MAX = 4096


@dataclass(slots=True)
class _Session:
    """A cached session, valid while ``users`` are unchanged; last checked at table ``version``."""

    caller: Caller
    users: tuple[User, ...]
    expires: float
    version: int
    address: str
    accepted: Accepted


class NoUsers(StorageError):
    """This server has no user table until it gets a snapshot, so it cannot check passwords."""


class LacksKey(Failure):
    """The secret may be right, but this server cannot decrypt those with which to compare it."""

    def __init__(self) -> None:
        super().__init__(
            Code.INTERNAL,
            "Cannot process request, this server lacks the zone's file one_key, and so cannot check"
            " tokens. Try another server, and see 'onezone check'",
            kind=FailureKind.TRANSIENT,
        )


class NeedsToken(Failure):
    """The secret is right, but the user has a second factor, or a group requires one."""

    def __init__(self, caller: Caller) -> None:
        super().__init__(
            Code.AUTHENTICATION,
            f"{UNAUTHENTICATED} This account needs a second factor, so use a new token instead of"
            " the password. Create it in the web console, or with"
            " 'oneuser token-create --code CODE'",
        )
        self.caller = caller


class Authenticator:
    """Turns sessions into callers, from this server's own tables.

    Args:
        default_umask: for users whose template has none.
        expiration: seconds for which a session is cached; 0 disables the cache.
        sources: the time of day, and the key of the session cache.
        creates_users: unknown names are looked up in the LDAP directory.
        tickets: checks the console's sessions.
        hasher: computes slow hashes.
        lacks_key: returns True while this server cannot decrypt the zone's credentials.
    """

    def __init__(
        self,
        *,
        default_umask: int,
        expiration: float,
        sources: Sources,
        creates_users: bool = False,
        tickets: Tickets | None = None,
        hasher: Hasher | None = None,
        lacks_key: Callable[[], bool] = bool,
    ) -> None:
        self._lacks_key = lacks_key
        self._tickets = tickets
        self._creates_users = creates_users
        self._verdicts: FIFOCache[bytes, Verdict] = FIFOCache(VERDICTS_MAX)
        self._default_umask = default_umask
        self._expiration = expiration
        self._wall = sources.expiry_time
        self._latest = 0.0
        self._offsets = sources.offsets
        self._keyed_hash = hashlib.blake2b(digest_size=32, key=bytes.fromhex(sources.token(32)))
        # Every call looks here, and ``cachetools`` would take a read beyond its budget of cost.
        self._sessions: OrderedDict[bytes, _Session] = OrderedDict()
        self._users = UserCache(USERS_MAX)
        self._passwords = PasswordChecks(hasher or Hasher(), self._users, self._clock)

    def caller(
        self, session: str, *, reader: Reader, version: int, address: str = ""
    ) -> Caller | None:
        """Return the session's caller, or None if the session is invalid.

        A valid password or token is cached. Guesses are not slowed down here, so a call's first
        check must use ``Services.authenticate``.

        Args:
            session: the credentials, which are a call's first parameter.
            reader: reads this server's database.
            version: the current version of the tables in ``denials.LOGIN_TABLES``.
            address: the client's address.

        Raises:
            LacksKey: this server cannot tell whether the secret is right.
            NeedsToken: the secret is right, but the user needs a second factor.
            NoUsers: this server has no copy of the users yet.
        """
        if len(session) > _SESSION_LENGTH_MAX:
            return None
        if ":" not in session and session.startswith(PREFIX):
            return self._ticket_caller(session, reader, address)
        key = self._hash(session)
        now = self._clock()
        if (cached := self._sessions.get(key)) is not None:
            if now < cached.expires and self._unchanged(cached, reader, version):
                self._sessions.move_to_end(key)
                if cached.address != address:
                    cached.address, cached.caller = address, replace(cached.caller, address=address)
                return cached.caller
            del self._sessions[key]
        names, accepted = self._accept(session, reader, now)
        if accepted is None:
            if not _has_users(reader):
                raise NoUsers("this server has no copy of the zone's database yet")
            if self._lacks_key():
                user = self._users.get(session.partition(":")[0], reader)
                if user and user.enabled and has_sealed_secret(user):
                    raise LacksKey
            return None
        return self._admit(session, names, accepted, reader, version=version, address=address)

    def _admit(
        self,
        session: str,
        names: list[User],
        accepted: Accepted,
        reader: Reader,
        *,
        version: int,
        address: str,
    ) -> Caller:
        """Build the caller for an accepted secret, cache the session, and return the caller.

        A change to any of the users in ``names`` invalidates the cached session.

        Raises:
            NeedsToken: the user needs a second factor.
        """
        caller = build_caller(accepted, reader, address, "api", self._default_umask)
        if accepted.lacks_factor(reader):
            raise NeedsToken(caller)
        if self._expiration > 0:
            expires = min(self._latest + self._expiration, accepted.expires)
            self._sessions[self._hash(session)] = _Session(
                caller, tuple(names), expires, version, address, accepted
            )
            if len(self._sessions) > SESSIONS_MAX:
                self._sessions.popitem(last=False)
        return caller

    def attempt(self, session: str, reader: Reader, address: str) -> Attempt | None:
        """Describe a login for the queue, or return None if its secret cannot be guessed.

        That is so for tickets, services' tokens, and the user's generated tokens, even if expired.
        """
        name, separator, secret = session.partition(":")
        is_ticket = not separator and session.startswith(PREFIX)
        if is_ticket or not 0 < len(session) <= _SESSION_LENGTH_MAX:
            return None
        is_like_token = looks_generated(secret)
        if (user := self._users.get(name, reader)) is None:
            name = account_name(name) or name  # All spellings of an LDAP name share one count.
            user = self._users.get(name, reader)
        elif (user.driver == SERVER_CIPHER and ":" in secret) or (
            is_like_token and find_token(user, secret)
        ):
            return None
        network = network_of(address)
        return Attempt(
            session=self._hash(f"{network} {session}"),
            who=self._hash(f"{network} {is_like_token} {name}"),
            address=address,
            user=user.name if user else "",
            is_like_token=is_like_token,
        )

    def is_users_token(self, session: str, reader: Reader) -> bool:
        """Return True if the session's secret is a login token of its user, even an expired one."""
        name, _, secret = session.partition(":")
        user = self._users.get(name, reader)
        return user is not None and find_token(user, secret) is not None

    async def verify_password(
        self, session: str, reader: Callable[[], Reader], origin: Origin
    ) -> None:
        """Compute the slow hash that ``caller`` needs to check this session, if it needs one.

        Raises:
            Failure: too many hashes are waiting.
        """
        await self._passwords.verify(session, self._hash(session), reader, origin)

    def known(self, session: str, *, reader: Reader, version: int, address: str) -> Caller | None:
        """Return a session's caller from the cache, or None if there is no valid entry.

        The entry counts only if the session was last accepted from ``address``. A miss takes
        no turn, so other addresses could otherwise use this lookup to test passwords.
        """
        now = self._clock()
        cached = self._sessions.get(key := self._hash(session[: _SESSION_LENGTH_MAX + 1]))
        if cached is None or cached.address != address or now >= cached.expires:
            return None
        self._sessions.move_to_end(key)
        return cached.caller if self._unchanged(cached, reader, version) else None

    def directory_name(self, session: str, reader: Reader, *, again: bool) -> str | None:
        """Return the account's name if LDAP must verify this session now, and otherwise None.

        No lookup is due for users of other drivers, or for login tokens. A cached LDAP result
        suffices too, unless ``again`` is set.
        """
        name, _, secret = session.partition(":")
        if not secret or len(session) > _SESSION_LENGTH_MAX:
            return None
        user = self._users.get(name, reader) or self._users.get(name := account_name(name), reader)
        if user is None:
            is_candidate = self._creates_users and bool(name) and _has_users(reader)
        else:
            is_candidate = _uses_directory(user) and find_token(user, secret) is None
        if not is_candidate:
            return None
        now = self._clock()
        verdict = self._verdicts.get(self._hash(session))
        if verdict and user and verdict.is_for(user) and now < verdict.expires and not again:
            return None
        return name

    def note_verdict(self, session: str, user: User | None) -> None:
        """Replace a session's cache entries with the result of an LDAP check.

        ``user`` is the account that LDAP accepted. None means a rejection, which is not cached.
        """
        key = self._hash(session)
        self._sessions.pop(key, None)
        self._verdicts.pop(key, None)
        if user:
            expires = self._clock() + self._expiration
            self._verdicts[key] = Verdict(user.name, user.oid, expires, user.stamp)

    def _clock(self) -> float:
        """Return the time, and clear the session and LDAP caches if it has jumped backwards.

        Cached logins would otherwise outlast their lifetime.
        """
        now = self._wall()
        if now < self._latest - JUMP_SECONDS:
            self._sessions.clear()
            self._verdicts.clear()
        self._latest = now
        return now

    def _ticket_caller(self, ticket: str, reader: Reader, address: str) -> Caller | None:
        """Return the caller of a console ticket, or None if the ticket is invalid."""
        if self._tickets is None or (holder := self._tickets.check(ticket, reader)) is None:
            return None
        user, token, _ = holder
        egid, secret = (token.egid, token.token) if token else (users.NO_EGID, "")
        accepted = Accepted(user, egid, math.inf, secret)
        return build_caller(accepted, reader, address, "console", self._default_umask)

    def _hash(self, text: str) -> bytes:
        """Return the BLAKE2 hash of ``text``, keyed with this authenticator's random key."""
        keyed = self._keyed_hash.copy()
        keyed.update(text.encode())
        return keyed.digest()

    def _unchanged(self, session: _Session, reader: Reader, version: int) -> bool:
        """Return True if a cached session's users are unchanged and need no new second factor.

        This is checked only if the tables' ``version`` differs from ``session.version``, which is
        updated on success.
        """
        if version != session.version:
            if any(self._users.get(user.name, reader) is not user for user in session.users):
                return False
            if session.accepted.lacks_factor(reader):
                return False
            session.version = version
        return True

    def _accept(
        self, session: str, reader: Reader, now: float
    ) -> tuple[list[User], Accepted | None]:
        """Check a session's secret as a cached LDAP login, login token, password or service token.

        Returns:
            The users on whose rows the result depends, and the accepted login, which is None if the
            session is invalid.
        """
        if self._verdicts and (verdict := self._verdicts.get(self._hash(session))):
            user = self._users.get(verdict.name, reader)
            expires = verdict.expires + GRACE_SECONDS
            if user and verdict.is_for(user) and _uses_directory(user) and now < expires:
                return [user], Accepted(user, users.NO_EGID, expires)
        name, separator, secret = session.partition(":")
        user = self._users.get(name, reader) if separator else None
        if user is None or not user.enabled or not secret:
            return [], None
        if accepted := accept_token(user, secret, now):
            return [user], accepted
        if user.driver == users.CORE_DRIVER:
            return [user], self._passwords.accept(user, secret, self._hash(session))
        if user.driver == SERVER_CIPHER and ONEADMIN in user.groups:
            find_user = partial(self._users.get, reader=reader)
            target = accept_service(user, secret, find_user, now, self._offsets())
            return ([user, target.user], target) if target else ([], None)
        return [], None


def _has_users(reader: Reader) -> bool:
    return bool(reader.rows("SELECT oid FROM user_pool LIMIT 1"))


def _uses_directory(user: User) -> bool:
    """Return True if the user authenticates with LDAP, and is enabled or only suspended."""
    return not user.is_locked_out and user.driver == users.LDAP_DRIVER
