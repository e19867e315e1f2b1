"""Rate-limits password guesses by user name and address.

After ``FREE`` consecutive failures, each attempt must wait for a pause that doubles every time.
Attempts during the pause are rejected unchecked, so sending faster gains nothing.

A user cannot be locked out from another address. A password that already succeeded from the same
address is always accepted; otherwise one attacker could lock out everyone behind a NAT. The price
is that guesses of that password from that address are not slowed down.

In this module ``who`` is a hash of user name and address, and ``session`` is a hash of user name,
password and address.
"""

from __future__ import annotations

from collections import OrderedDict
from contextlib import suppress
from functools import lru_cache
from ipaddress import IPv6Network
from typing import NamedTuple

from oned.agent.backoff import Backoff

FREE = 10
PAUSE_SECONDS = 0.5
PAUSE_MAX_SECONDS = 10.0
MEMORY_SECONDS = 900.0
"""Failures are forgotten this long after the last one."""

REMEMBERED_MAX = 4096
"""Maximum number of tracked name and address pairs. The least recent is evicted.

Unknown names have a separate table of this size, so that inventing names does not evict real ones.
"""


@lru_cache(maxsize=1024)
def network_of(address: str) -> str:
    """Return the key by which an address is throttled: its /64 for IPv6, or else the address.

    An IPv6 client can choose any address of its /64.
    """
    with suppress(ValueError):
        return str(IPv6Network((address.partition("%")[0], 64), strict=False))
    return address


class _Wrong(NamedTuple):
    """Consecutive failures: their number, the time of the last, and the end of the pause."""

    number: int
    at: float
    until: float


def _add_failure(
    table: OrderedDict[bytes, _Wrong], key: bytes, earlier: _Wrong | None, now: float
) -> int:
    """Store one more failure than ``earlier`` under ``key``, and return the new number."""
    count = earlier.number + 1 if earlier and now - earlier.at < MEMORY_SECONDS else 1
    pause = Backoff(PAUSE_SECONDS, PAUSE_MAX_SECONDS).nth(count - FREE) if count >= FREE else 0.0
    table[key] = _Wrong(count, now, now + pause)
    if len(table) > REMEMBERED_MAX:
        table.popitem(last=False)
    return count


def _pause_left(failures: _Wrong | None, now: float) -> float:
    """Return the seconds until the pause after ``failures`` ends, or 0."""
    pause = failures.until - now if failures else 0.0
    # A pause above the maximum means that the clock was set back: ignore it.
    return pause if 0 < pause <= PAUSE_MAX_SECONDS else 0.0


class Guesses:
    """Counts wrong passwords. It sees only keyed hashes, never names or passwords."""

    def __init__(self) -> None:
        self._wrong: OrderedDict[bytes, _Wrong] = OrderedDict()
        self._unknown: OrderedDict[bytes, _Wrong] = OrderedDict()
        self._sessions: OrderedDict[bytes, _Wrong] = OrderedDict()
        self._proven: OrderedDict[bytes, None] = OrderedDict()

    def __bool__(self) -> bool:
        """Whether any name has a failure on record."""
        return bool(self._wrong or self._unknown)

    def has_failed(self, who: bytes, now: float) -> bool:
        """Return True if ``who``, the hash of a name and address, has a recent failed login."""
        failures = self._wrong.get(who) or self._unknown.get(who)
        return failures is not None and now - failures.at < MEMORY_SECONDS

    def is_repeat(self, session: bytes, now: float) -> bool:
        """Return True if ``session``, the hash of name, password and address, failed recently."""
        failures = self._sessions.get(session)
        return failures is not None and now - failures.at < MEMORY_SECONDS

    def is_proven(self, session: bytes) -> bool:
        """Return True if ``session``, the hash of name, password and address, has worked before."""
        return session in self._proven

    def pause(self, who: bytes, session: bytes, now: float) -> float:
        """Return the seconds until this session may be checked.

        Args:
            who: hash of name and address.
            session: hash of name, password and address.
            now: the time.
        """
        if session in self._proven:
            return 0.0
        by_name = self._wrong.get(who) or self._unknown.get(who)
        return max(_pause_left(by_name, now), _pause_left(self._sessions.get(session), now))

    def count_session(self, session: bytes, now: float) -> int:
        """Record a failure of this very session, pause it if due, and return its failures."""
        return _add_failure(self._sessions, session, self._sessions.pop(session, None), now)

    def wrong(self, who: bytes, now: float, *, is_user: bool = True) -> int:
        """Record a failed login, start its pause if due, and return the consecutive failures.

        ``who`` is the hash of name and address. ``is_user`` says whether a user has that name.
        """
        failures = self._wrong.pop(who, None) or self._unknown.pop(who, None)
        return _add_failure(self._wrong if is_user else self._unknown, who, failures, now)

    def right(self, who: bytes, session: bytes) -> None:
        """Reset the failure count of ``who``, and exempt the successful ``session`` from pauses."""
        self._wrong.pop(who, None)
        self._unknown.pop(who, None)
        self.prove(session)

    def prove(self, session: bytes) -> None:
        """Record that a password has worked from an address, which exempts it from pauses."""
        self._sessions.pop(session, None)
        self._proven[session] = None
        self._proven.move_to_end(session)
        if len(self._proven) > REMEMBERED_MAX:
            self._proven.popitem(last=False)
