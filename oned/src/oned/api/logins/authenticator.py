"""Authenticates session strings: passwords, login tokens, and services that act for users.

A session is ``user:secret``, or a ticket of the console (see ``tickets``). The secret may be one of
the user's login tokens. Otherwise the driver of the first name decides how it is checked:

core            against a SHA-256 sum, or a SHA-1 sum from an old database
ldap            beforehand, by ``oned.api.ldap_logins``
server_cipher   ``service:user[:egid]:token`` acts with all rights of that user, if the service is
                in group oneadmin
public          never: it has no password

Secrets are compared in constant time, and never stored: the caches use a keyed hash.

A *caller* is an authenticated user with the groups in effect. The *throttle* pauses logins after
repeated wrong passwords. ``version`` changes whenever a table that affects logins does, and cached
sessions are then validated again.
"""

from __future__ import annotations

import hashlib
import hmac
import math
import re
from collections import OrderedDict
from collections.abc import Callable
from dataclasses import dataclass, field, replace

import structlog

from oned.api.logins.addresses import NAMES_FREE, WAIT_MAX_SECONDS, Suspects, WaitingRoom
from oned.api.logins.cipher_tokens import open_cipher_token, seconds_left
from oned.api.logins.ldap.cache import GRACE_SECONDS, Verdict, Verdicts, account_name
from oned.api.logins.throttle import FREE, Guesses, network_of
from oned.api.logins.tickets import PREFIX, Tickets
from oned.clock_and_rng import Sources
from oned.errors import StorageError
from oned.fitness.clocks import JUMP_SECONDS
from oned.model.access.callers import ONEADMIN, Caller
from oned.model.accounts import denials, preferences, second_factors, users
from oned.model.accounts.denials import DENIALS, Denial
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.failures import UNAUTHENTICATED, Code, Failure
from oned.model.tables.entry import Reader

SERVER_CIPHER = "server_cipher"

_log = structlog.get_logger()

SESSIONS_MAX = 4096
"""Size of the session cache."""

USERS_MAX = 4096
"""Size of the cache of parsed users."""

_SESSION_LENGTH_MAX = 4096
_SLOWED = "wrong passwords are slowed down"
_SHA1_LENGTH = 40
_EGID = re.compile("-1|[0-9]{1,10}")


@dataclass(slots=True)
class _Session:
    """A cached session, valid while ``users`` are unchanged; last checked at table ``version``."""

    caller: Caller
    users: tuple[User, ...]
    expires: float
    version: int
    address: str
    is_password: bool
    is_single_factor: bool


@dataclass(frozen=True, slots=True)
class Accepted:
    """An accepted secret, with its user, effective group, expiry and login token."""

    user: User
    egid: int
    expires: float
    token: str = field(default="", repr=False)
    is_password: bool = False
    service: str = ""
    is_verified: bool = False

    @property
    def is_single_factor(self) -> bool:
        """Whether the secret is a password, or a token that a password alone could obtain."""
        return not (self.service or self.is_verified)


class NoUsers(StorageError):
    """This server has no user table until it gets a snapshot, so it cannot check passwords."""


class TooManyGuesses(Exception):
    """The password was not checked, because too many wrong ones came from the same address."""

    def __init__(self, seconds: float) -> None:
        self.seconds = math.ceil(seconds)
        super().__init__(
            "Too many wrong passwords for this user came from your address, try again in"
            f" {self.seconds} s"
        )


class NeedsToken(Failure):
    """The secret is right, but one of the user's groups requires a second factor."""

    def __init__(self, caller: Caller) -> None:
        super().__init__(
            Code.AUTHENTICATION,
            f"{UNAUTHENTICATED} Your group requires a second factor: create a new token in the web"
            " console, and use it instead of the password",
        )
        self.caller = caller


class Authenticator:
    """Turns sessions into callers, from this server's own tables.

    Args:
        default_umask: for users whose template has none.
        expiration: seconds for which a session is cached; 0 disables the cache.
        sources: the time of day, and the key of the session cache.
        refused: called with a reason when a login is rate-limited.
        creates_users: unknown names are looked up in the LDAP directory.
        tickets: checks the console's sessions.
        seats: how many passwords may wait in ``slow_down``.
    """

    def __init__(
        self,
        *,
        default_umask: int,
        expiration: float,
        sources: Sources,
        refused: Callable[[str], object] | None = None,
        creates_users: bool = False,
        tickets: Tickets | None = None,
        seats: int = 256,
    ) -> None:
        self._tickets = tickets
        self._creates_users = creates_users
        self._verdicts = Verdicts()
        self._default_umask = default_umask
        self._expiration = expiration
        self._wall = sources.expiry_time
        self._latest = 0.0
        self._offsets = sources.offsets
        self._keyed_hash = hashlib.blake2b(digest_size=32, key=bytes.fromhex(sources.token(32)))
        self._sessions: OrderedDict[bytes, _Session] = OrderedDict()
        self._refused = refused
        self._guesses = Guesses()
        self._suspects = Suspects()
        self._room = WaitingRoom(seats)
        self._users: OrderedDict[str, tuple[str, User, list[Denial]]] = OrderedDict()

    def caller(
        self, session: str, *, reader: Reader, version: int, address: str = ""
    ) -> Caller | None:
        """Return the session's caller, or None if the session is invalid.

        A valid password or token is cached, and a wrong password counts towards the throttle.

        Args:
            session: the credentials, which are a call's first parameter.
            reader: reads this server's database.
            version: the current version of the tables in ``denials.LOGIN_TABLES``.
            address: the client's address.

        Raises:
            TooManyGuesses: the login is throttled, so the session was not checked.
            NeedsToken: the secret is right, but the user needs a second factor.
            NoUsers: this server has no copy of the users yet. This does not count as a guess.
        """
        if len(session) > _SESSION_LENGTH_MAX:
            return None
        if ":" not in session and session.startswith(PREFIX):
            return self._ticket_caller(session, reader, address)
        key = self._hash(session)
        now = self._clock()
        if self._guesses:
            # Before the cache lookup, since a hit would reveal that the guess is right.
            self._check_throttle(session, address, now)
        cached = self._sessions.get(key)
        if cached is not None:
            if now < cached.expires and self._unchanged(cached, reader, version):
                if cached.is_password and (self._guesses or cached.address != address):
                    self._guesses.prove(self._throttle_keys(session, address)[1])
                self._sessions.move_to_end(key)
                if cached.address != address:
                    cached.address, cached.caller = address, replace(cached.caller, address=address)
                return cached.caller
            del self._sessions[key]
        names, accepted = self._accept(session, reader, now)
        if accepted is None:
            if not _has_users(reader):
                raise NoUsers("this server has no copy of the zone's database yet")
            self._count_guess(session, address, reader, now)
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

        A right password also resets its throttle. A change to any of the users in ``names``
        invalidates the cached session.

        Raises:
            NeedsToken: the user needs a second factor.
        """
        if accepted.is_password:
            self._guesses.right(*self._throttle_keys(session, address))
        caller = self._caller_of(accepted, reader, address, "api")
        if accepted.is_single_factor and second_factors.needs_token(reader, accepted.user):
            raise NeedsToken(caller)
        if self._expiration > 0:
            expires = min(self._latest + self._expiration, accepted.expires)
            self._sessions[self._hash(session)] = _Session(
                caller,
                tuple(names),
                expires,
                version,
                address,
                accepted.is_password,
                accepted.is_single_factor,
            )
            if len(self._sessions) > SESSIONS_MAX:
                self._sessions.popitem(last=False)
        return caller

    async def slow_down(self, session: str, reader: Reader, address: str) -> None:
        """Delay a password check if logins for many different users have failed from ``address``.

        Await this before ``caller``. Tokens, and passwords that have recently worked from the
        address, are not delayed. If too many logins are waiting, each name still gets one immediate
        attempt, so that filling the queue locks nobody out.

        Raises:
            TooManyGuesses: too many logins are waiting, and the name has failed from this address.
        """
        if not address:  # The call did not come over the network.
            return
        network = network_of(address)
        now = self._clock()
        if not self._suspects.is_suspect(network, now) or not self._is_guess(session, reader):
            return
        who, attempt = self._throttle_keys(session[:_SESSION_LENGTH_MAX], address)
        if self._guesses.is_proven(attempt):
            return
        if self._room.has_seat(network):
            await self._room.wait(network, self._suspects.next_wait(network, now))
        elif self._guesses.has_failed(who, now):
            self._count_refusal()
            raise TooManyGuesses(WAIT_MAX_SECONDS)

    @property
    def has_guesses(self) -> bool:
        """Whether the throttle has any failed login on record."""
        return bool(self._guesses)

    def known(self, session: str, *, reader: Reader, version: int, address: str) -> Caller | None:
        """Return a session's caller from the cache, or None if there is no valid entry.

        The entry counts only if the session was last accepted from ``address``. A miss is not
        throttled, so other addresses could otherwise use this lookup to test passwords.
        """
        now = self._clock()
        cached = self._sessions.get(self._hash(session[: _SESSION_LENGTH_MAX + 1]))
        if cached is None or cached.address != address or now >= cached.expires:
            return None
        return cached.caller if self._unchanged(cached, reader, version) else None

    def directory_name(
        self, session: str, reader: Reader, address: str, *, again: bool
    ) -> str | None:
        """Return the account's name if LDAP must verify this session now, and otherwise None.

        No lookup is due for users of other drivers, for login tokens, or while the login is
        throttled. A cached LDAP result suffices too, unless ``again`` is set.
        """
        name, _, secret = session.partition(":")
        if not secret or len(session) > _SESSION_LENGTH_MAX:
            return None
        user = self._user(name, reader) or self._user(name := account_name(name), reader)
        if user is None:
            is_candidate = self._creates_users and bool(name) and _has_users(reader)
        else:
            is_candidate = _uses_directory(user) and all(
                token.token != secret for token in user.tokens
            )
        if not is_candidate:
            return None
        now = self._clock()
        verdict = self._verdicts.get(self._hash(session))
        if verdict and user and verdict.is_for(user) and now < verdict.expires and not again:
            return None
        return None if self._guesses.pause(*self._throttle_keys(session, address), now) else name

    def note_verdict(self, session: str, user: User | None) -> None:
        """Replace a session's cache entries with the result of an LDAP check.

        ``user`` is the account that LDAP accepted. None means a rejection, which is not cached.
        """
        key = self._hash(session)
        self._sessions.pop(key, None)
        self._verdicts.pop(key, None)
        if user:
            expires = self._clock() + self._expiration
            self._verdicts.add(key, Verdict(user.name, user.oid, expires, user.stamp))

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
        """Return the caller of a console ticket, or None if the ticket is invalid.

        Tickets cannot be guessed, so the login throttle does not apply.
        """
        if self._tickets is None or (holder := self._tickets.check(ticket, reader)) is None:
            return None
        user, token, _ = holder
        egid, secret = (token.egid, token.token) if token else (users.NO_EGID, "")
        return self._caller_of(Accepted(user, egid, math.inf, secret), reader, address, "console")

    def _hash(self, text: str) -> bytes:
        """Return the BLAKE2 hash of ``text``, keyed with this authenticator's random key."""
        keyed = self._keyed_hash.copy()
        keyed.update(text.encode())
        return keyed.digest()

    def _throttle_keys(self, session: str, address: str) -> tuple[bytes, bytes]:
        """Return keyed hashes of the user name and of the session, each with the address (its
        /64 for IPv6).
        """
        name = session.partition(":")[0]
        if name not in self._users:  # all spellings of an LDAP name share one count
            name = account_name(name) or name
        network = network_of(address)
        return self._hash(f"{name}:{network}"), self._hash(f"{session}:{network}")

    def _check_throttle(self, session: str, address: str, now: float) -> None:
        """Count a refusal and raise ``TooManyGuesses`` if this login is currently throttled."""
        pause = self._guesses.pause(*self._throttle_keys(session, address), now)
        if pause > 0:
            self._count_refusal()
            raise TooManyGuesses(pause)

    def _count_refusal(self) -> None:
        """Report a throttled login to the ``refused`` callback, which feeds the metrics."""
        if self._refused is not None:
            self._refused("wrong_passwords")

    def _is_guess(self, session: str, reader: Reader) -> bool:
        """Return True if the session could be a password guess, so that the throttle applies.

        That is so if it names an unknown user, or one with the core or LDAP driver. Empty sessions,
        tickets and a user's login tokens, even expired ones, are not guesses.
        """
        if not session or (":" not in session and session.startswith(PREFIX)):
            return False
        name, _, secret = session.partition(":")
        user = self._user(name, reader)
        return user is None or (
            user.driver in (users.CORE_DRIVER, users.LDAP_DRIVER)
            and all(t.token != secret for t in user.tokens)
        )

    def _count_guess(self, session: str, address: str, reader: Reader, now: float) -> None:
        """Count a wrong password for its name and its address, and log repeated failures.

        Does nothing if the session is not a password guess, such as an expired token.
        """
        if not self._is_guess(session, reader):
            return
        name = session.partition(":")[0]
        who = self._throttle_keys(session, address)[0]
        user = self._user(name, reader)
        if count := self._suspects.wrong(network_of(address), who, now):
            self._count_refusal()
            if count.bit_count() == 1:
                count += NAMES_FREE - 1
                _log.warning(_SLOWED, user="(many)", address=address, count=count)
        is_user = bool(user or self._user(account_name(name), reader))
        count = self._guesses.wrong(who, now, is_user=is_user)
        if count == FREE or (count > FREE and count.bit_count() == 1):
            # Do not log an unknown name: it may be a password typed into the wrong field.
            _log.warning(
                _SLOWED,
                user=name if user is not None else "(unknown)",
                address=address,
                count=count,
            )

    def _unchanged(self, session: _Session, reader: Reader, version: int) -> bool:
        """Return True if a cached session's users are unchanged and need no new second factor.

        This is checked only if the tables' ``version`` differs from ``session.version``, which is
        updated on success.
        """
        if version != session.version:
            if any(self._user(user.name, reader) is not user for user in session.users):
                return False
            if session.is_single_factor and second_factors.needs_token(reader, session.users[0]):
                return False
            session.version = version
        return True

    def _user(self, name: str, reader: Reader) -> User | None:
        """Return the named user with its denials (lockouts and revoked tokens) applied, or None.

        The result is cached: the same object is returned until its row or its denials change.
        """
        body = users.body_of(reader, name)
        if body is None:
            self._users.pop(name, None)
            return None
        cached = self._users.get(name)
        if (
            cached is not None
            and cached[0] == body
            and cached[2] == DENIALS.find(reader, uid=cached[1].oid)
        ):
            self._users.move_to_end(name)
            return cached[1]
        user = denials.add_to(reader, User.parse(body))
        self._users[name] = (body, user, DENIALS.find(reader, uid=user.oid))
        if len(self._users) > USERS_MAX:
            self._users.popitem(last=False)
        return user

    def _accept(
        self, session: str, reader: Reader, now: float
    ) -> tuple[list[User], Accepted | None]:
        """Check a session's secret as a cached LDAP login, login token, password or service token.

        Returns:
            The users on whose rows the result depends, and the accepted login, which is None if the
            session is invalid.
        """
        if self._verdicts and (verdict := self._verdicts.get(self._hash(session))):
            user = self._user(verdict.name, reader)
            expires = verdict.expires + GRACE_SECONDS
            if user and verdict.is_for(user) and _uses_directory(user) and now < expires:
                return [user], Accepted(user, users.NO_EGID, expires, is_password=True)
        name, separator, secret = session.partition(":")
        user = self._user(name, reader) if separator else None
        if user is None or not user.enabled or not secret:
            return [], None
        token = _valid_token(user, secret, now)
        if token is not None:
            expires = float("inf") if token.expires == users.NEVER else float(token.expires)
            if token.egid != users.NO_EGID and token.egid not in user.groups:
                return [], None
            return [user], Accepted(
                user,
                token.egid,
                expires,
                token.token,
                is_verified=second_factors.is_verified(token),
            )
        if user.driver == users.CORE_DRIVER:
            good = _core_matches(user.password, secret)
            accepted = Accepted(user, users.NO_EGID, float("inf"), is_password=True)
            return [user], accepted if good else None
        if user.driver == SERVER_CIPHER and ONEADMIN in user.groups:
            target = self._accept_service(user, secret, reader, now)
            return ([user, target.user], target) if target else ([], None)
        return [], None

    def _accept_service(
        self, service: User, secret: str, reader: Reader, now: float
    ) -> Accepted | None:
        """Check a service's ``target:token`` or ``target:egid:token``.

        Returns:
            The login of the target user. None if the token is invalid or expired, or the target is
            missing, disabled or not in the effective group ``egid``.
        """
        whom, _, token = secret.rpartition(":")
        target_name, _, group = whom.partition(":")
        if group and not _EGID.fullmatch(group):
            return None
        egid = int(group or users.NO_EGID)
        # OpenNebula's services also put the group into the token, which then requires it.
        # The service's own token is valid for every user: FireEdge opens consoles with it.
        expires = max(
            open_cipher_token(service.password, token, f"{service.name}:{name}") or 0
            for name in {whom, target_name, service.name}
        )
        seconds = seconds_left(expires, now, self._offsets())
        if seconds <= 0:
            return None
        target = self._user(target_name, reader)
        if target is None or not target.enabled:
            return None
        if egid != users.NO_EGID and egid not in target.groups:
            return None
        return Accepted(target, egid, now + seconds, service=service.name)

    def _caller_of(self, accepted: Accepted, reader: Reader, address: str, via: str) -> Caller:
        """Build the ``Caller`` of an accepted login.

        If the login names an effective group, the caller has only that group. ``via`` is the
        interface used: "api" or "console".
        """
        user = accepted.user
        restricted = accepted.egid != users.NO_EGID
        gname = user.gname
        if restricted and accepted.egid != user.gid:
            group = Group.load(reader, accepted.egid)
            gname = group.name if group else ""
        return Caller(
            uid=user.oid,
            gid=accepted.egid if restricted else user.gid,
            uname=user.name,
            gname=gname,
            groups=frozenset([accepted.egid]) if restricted else frozenset(user.groups),
            umask=preferences.umask(user.template, self._default_umask),
            list_order=preferences.list_order(user.template),
            restricted=restricted,
            token=accepted.token if restricted else "",
            address=address,
            via=via,
            service=accepted.service,
            gets_tokens=not (accepted.token and user.driver == users.OIDC_DRIVER),
        )


def _has_users(reader: Reader) -> bool:
    return bool(reader.rows("SELECT oid FROM user_pool LIMIT 1"))


def _uses_directory(user: User) -> bool:
    """Return True if the user is enabled and authenticates with LDAP."""
    return user.enabled and user.driver == users.LDAP_DRIVER


def _valid_token(user: User, secret: str, now: float) -> users.LoginToken | None:
    """Return the user's unexpired login token that equals ``secret``, or None."""
    secret_bytes = secret.encode()
    for token in user.tokens:
        if hmac.compare_digest(token.token.encode(), secret_bytes) and token.is_valid(now):
            return token
    return None


def _core_matches(stored: str, password: str) -> bool:
    """Return True if the password's SHA-256 sum, or legacy SHA-1 sum, equals ``stored``."""
    digest = hashlib.sha1 if len(stored) == _SHA1_LENGTH else hashlib.sha256
    return hmac.compare_digest(digest(password.encode()).hexdigest().encode(), stored.encode())
