"""Checks the secrets that need no waiting, login tokens and service tokens, and builds callers.

A stored secret that this server cannot decrypt never works as a credential, since anyone with a
copy of the database could send it.
"""

import hmac
import math
import re
from collections.abc import Callable
from dataclasses import dataclass, field

from cachetools import LRUCache

from oned.api.logins.cipher_tokens import open_cipher_token, seconds_left
from oned.base.clock_offsets import ClockOffsets
from oned.model.access.callers import Caller
from oned.model.accounts import denials, passwords, preferences, second_factors, users
from oned.model.accounts.denials import DENIALS, Denial
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.tables import at_rest
from oned.model.tables.entry import Reader

SERVER_CIPHER = "server_cipher"

_EGID = re.compile("-1|[0-9]{1,10}")
_GENERATED_TOKEN = re.compile("[0-9a-f]{64}|[0-9a-f]{40}")


@dataclass(frozen=True, slots=True)
class Accepted:
    """An accepted secret, with its user, effective group, expiry and login token."""

    user: User
    egid: int
    expires: float
    token: str = field(default="", repr=False)
    service: str = ""
    is_verified: bool = False

    def lacks_factor(self, reader: Reader) -> bool:
        """Return True if the API must refuse this login, because of a second factor.

        A password is refused if the user has or needs a factor. A token is refused only if a group
        has begun to require one since it was made, so a user who enrols keeps their scripts going.
        """
        if self.service or self.is_verified:
            return False
        if self.token:
            return second_factors.is_required(reader, self.user)
        return second_factors.needs_token(reader, self.user)

    def token_expires(self) -> int:
        """Return when the login token behind this session expires, or ``NEVER``.

        Sunstone does not say how its user has logged in. With the console's second factor, that
        was by a token, so the latest one counts, or without any the end of the service's session.
        """
        tokens = self.user.tokens
        if not (self.service and self.user.factor.secret):
            return next((it.expires for it in tokens if it.token == self.token), users.NEVER)
        ends = [token.expires for token in tokens]
        return users.NEVER if users.NEVER in ends else max(ends, default=int(self.expires))


class UserCache:
    """Caches up to ``size`` parsed users by name, and evicts the least recently used."""

    def __init__(self, size: int) -> None:
        self._users: LRUCache[str, tuple[str, User, list[Denial]]] = LRUCache(size)

    def __contains__(self, name: str) -> bool:
        return name in self._users

    def get(self, name: str, reader: Reader) -> User | None:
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
            return cached[1]
        user = denials.add_to(reader, User.parse(body))
        self._users[name] = (body, user, DENIALS.find(reader, uid=user.oid))
        return user


def looks_generated(secret: str) -> bool:
    """Return True if the secret has the form of a login token that a server has generated."""
    return _GENERATED_TOKEN.fullmatch(secret) is not None


def find_token(user: User, secret: str) -> users.LoginToken | None:
    """Return the user's login token that equals ``secret``, even if it has expired; or None."""
    secret_bytes = secret.encode()
    for token in user.tokens:
        if hmac.compare_digest(token.token.encode(), secret_bytes):
            return None if at_rest.is_sealed(token.token) else token
    return None


def has_sealed_secret(user: User) -> bool:
    """Return True if this server cannot decrypt the user's password or one of the tokens."""
    return any(map(at_rest.is_sealed, (user.password, *(token.token for token in user.tokens))))


def accept_token(user: User, secret: str, now: float) -> Accepted | None:
    """Return the login if ``secret`` is an unexpired token that the user may use, or else None."""
    token = find_token(user, secret)
    if token is None or not token.is_valid(now) or not user.admits(token):
        return None
    expires = math.inf if token.expires == users.NEVER else float(token.expires)
    is_verified = second_factors.is_verified(token)
    return Accepted(user, token.egid, expires, token.token, is_verified=is_verified)


def accept_service(
    service: User,
    secret: str,
    find_user: Callable[[str], User | None],
    now: float,
    offsets: ClockOffsets,
) -> Accepted | None:
    """Check a service's ``target:token`` or ``target:egid:token``.

    Returns:
        The login of the target user. None if the token is invalid or expired, or the target is
        missing, disabled or not in the effective group ``egid``.
    """
    # A slow hash stays behind when a user's driver changes. It is no secret, and so no key.
    if at_rest.is_sealed(service.password) or passwords.is_slow_hash(service.password):
        return None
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
    seconds = seconds_left(expires, now, offsets)
    if seconds <= 0:
        return None
    target = find_user(target_name)
    if target is None or not target.enabled:
        return None
    if egid != users.NO_EGID and egid not in target.groups:
        return None
    return Accepted(target, egid, now + seconds, service=service.name)


def build_caller(
    accepted: Accepted, reader: Reader, address: str, via: str, default_umask: int
) -> Caller:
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
        umask=preferences.umask(user.template, default_umask),
        list_order=preferences.list_order(user.template),
        restricted=restricted,
        token=accepted.token if restricted else "",
        address=address,
        via=via,
        service=accepted.service,
        token_expires=accepted.token_expires(),
        gets_tokens=not (user.has_provider and (accepted.token or accepted.service)),
    )
