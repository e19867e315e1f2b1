"""Checks passwords against slow hashes, and remembers the results.

A result depends only on the password and the stored hash, so it never expires. Once a user's right
password is known, every other secret is known to be wrong without a hash.

``key`` is a keyed hash of the session, ``user:password``. No result holds a password.
"""

import asyncio
import hmac
import math
from collections.abc import Callable
from functools import partial
from typing import NamedTuple

from cachetools import LRUCache

from oned.api.logins.credentials import (
    Accepted,
    UserCache,
    accept_token,
    find_token,
    looks_generated,
)
from oned.model.accounts import passwords
from oned.model.accounts.passwords import HashInput
from oned.model.accounts.users import CORE_DRIVER, NO_EGID, User
from oned.model.calls.failures import transient
from oned.model.tables.entry import Reader
from oned.transactions.hashing import BUSY, QUEUED_MAX, Hasher, Job

RIGHT_MAX = 65536
"""Users whose right password is remembered. The least recently used is evicted."""

WRONG_MAX = 4096
"""Wrong passwords that are remembered. The least recently used is evicted."""

_CROWDED_WAIT_SECONDS = 1.0
"""How long an attempt waits for another login's job while ``QUEUED_MAX`` logins are waiting.

Sharing a job must not let a flood hold all connections.
"""

_JOBS_MAX = 3
"""Jobs for one login. It needs another if its job is dropped, or the stored hash changes."""


class Origin(NamedTuple):
    """What decides when a login's hash is computed: see ``Job``."""

    network: str
    is_doubtful: Callable[[], bool]


class _Right(NamedTuple):
    """A right password's key, with the user's stored password, ID and stamp at the time."""

    key: bytes
    stored: str
    uid: int
    stamp: str


class PasswordChecks:
    """The results of one server's password checks, and the checks in progress."""

    def __init__(self, hasher: Hasher, users: UserCache, clock: Callable[[], float]) -> None:
        self._users = users
        self._clock = clock
        self._hasher = hasher
        self._waiting = 0
        self._right: LRUCache[str, _Right] = LRUCache(RIGHT_MAX)
        self._wrong: LRUCache[tuple[bytes, str], bool] = LRUCache(WRONG_MAX)
        self._running: dict[tuple[bytes, str], asyncio.Future[str | None]] = {}

    async def verify(
        self, session: str, key: bytes, reader: Callable[[], Reader], origin: Origin
    ) -> None:
        """Compute the slow hash that ``accept`` needs for this session, if it needs one.

        Concurrent checks of one session share a hash, which continues if they are cancelled.

        Raises:
            Failure: too many hashes are waiting.
        """
        name, _, secret = session.partition(":")
        for number in range(_JOBS_MAX + 1):
            user = self._users.get(name, reader()) if secret else None
            if user is None or not self._needs_hash(user, secret, key):
                return
            if number == _JOBS_MAX:
                raise transient(BUSY)
            await self._wait_for_hash(user, secret, key, origin)

    async def _wait_for_hash(self, user: User, secret: str, key: bytes, origin: Origin) -> None:
        """Start or join the job that hashes ``secret``, and wait. There may be no result then."""
        shared = self._running.get((key, user.password))
        job = shared or self._start(user, secret, key, origin)
        timeout = _CROWDED_WAIT_SECONDS if shared and self._waiting >= QUEUED_MAX else None
        self._waiting += 1
        try:
            await asyncio.wait([job], timeout=timeout)  # This never cancels the job.
        finally:
            self._waiting -= 1
        if job.done() and (error := job.exception()):
            raise error

    def accept(self, user: User, password: str, key: bytes) -> Accepted | None:
        """Return the login if the password is known to be right without a new hash, or else None.

        If the user's digest was converted during a call, that call may finish. Its login has
        already expired, so that the next call is verified against the slow hash.
        """
        is_right = self._result(user, password, key)
        if is_right is None and self._was_right_before_conversion(user, key):
            return Accepted(user, NO_EGID, -math.inf)
        return Accepted(user, NO_EGID, math.inf) if is_right else None

    def _needs_hash(self, user: User, secret: str, key: bytes) -> bool:
        """Return True if only a new slow hash can tell whether ``secret`` logs the user in."""
        if not (user.enabled and user.driver == CORE_DRIVER):
            return False
        token = find_token(user, secret)
        # A token that the user has chosen may equal the password, which works after it expires.
        if token and (looks_generated(secret) or accept_token(user, secret, self._clock())):
            return False
        return self._result(user, secret, key) is None

    def _result(self, user: User, password: str, key: bytes) -> bool | None:
        """Return whether this is the user's password, or None if that takes a slow hash.

        A match with a plain digest is remembered for ``_was_right_before_conversion``.
        """
        if not passwords.is_slow_hash(user.password):
            if is_right := passwords.matches(user.password, password):
                self._remember_right(user, key)
            return is_right
        right = self._right.get(user.name)
        if right and right.stored == user.password:
            return hmac.compare_digest(right.key, key)
        return False if self._wrong.get((key, user.password)) else None

    def _was_right_before_conversion(self, user: User, key: bytes) -> bool:
        """Return True if the password matched the user's former digest, under the same stamp."""
        right = self._right.get(user.name)
        return (
            right is not None
            and passwords.is_digest(right.stored)
            and (right.uid, right.stamp) == (user.oid, user.stamp)
            and hmac.compare_digest(right.key, key)
        )

    def _start(
        self, user: User, secret: str, key: bytes, origin: Origin
    ) -> asyncio.Future[str | None]:
        """Queue the hash of ``secret``, and return its future.

        The job is dropped if its result is known by the time of its turn.
        """
        stored = user.password
        job = Job(
            origin.network,
            HashInput.salted_like(passwords.digest_for(stored, secret), stored),
            expected=stored,
            is_doubtful=origin.is_doubtful,
            is_wanted=lambda: self._result(user, secret, key) is None,
        )
        self._running[key, stored] = job.result
        job.result.add_done_callback(partial(self._finish, user, key))
        return self._hasher.submit(job)

    def _finish(self, user: User, key: bytes, finished: asyncio.Future[str | None]) -> None:
        """Remember the result of a hash, unless the job has failed or was dropped."""
        del self._running[key, user.password]
        if finished.exception() or (slow_hash := finished.result()) is None:
            return
        if hmac.compare_digest(slow_hash, user.password):
            self._remember_right(user, key)
            return
        self._wrong[key, user.password] = True

    def _remember_right(self, user: User, key: bytes) -> None:
        self._right[user.name] = _Right(key, user.password, user.oid, user.stamp)
