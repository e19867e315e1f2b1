"""Rate-limits password guesses by user name and address.

After ``FREE`` consecutive failures, each attempt must wait for a pause that doubles every time.
Attempts during the pause are rejected unchecked, so sending faster gains nothing.

A user cannot be locked out from another address. A password that already succeeded from the same
address is always accepted; otherwise one attacker could lock out everyone behind a NAT. The price
is that guesses of that password from that address are not slowed down.
"""

from __future__ import annotations

from collections import OrderedDict
from typing import NamedTuple

from oned.agent.backoff import Backoff

FREE = 10
PAUSE_SECONDS = 0.5
PAUSE_MAX_SECONDS = 10.0
MEMORY_SECONDS = 900.0
"""Failures are forgotten this long after the last one."""

REMEMBERED_MAX = 4096
"""Maximum number of tracked name and address pairs. The least recent is evicted."""


class _Wrong(NamedTuple):
    """Consecutive failures: their number, the time of the last, and the end of the pause."""

    number: int
    at: float
    until: float


class Guesses:
    """Counts wrong passwords. It sees only keyed hashes, never names or passwords."""

    def __init__(self) -> None:
        self._wrong: OrderedDict[bytes, _Wrong] = OrderedDict()
        self._proven: OrderedDict[bytes, None] = OrderedDict()

    def __bool__(self) -> bool:
        """Whether any failure is recorded."""
        return bool(self._wrong)

    def pause(self, who: bytes, session: bytes, now: float) -> float:
        """Return the seconds until this session may be checked.

        Args:
            who: hash of name and address.
            session: hash of name, password and address.
            now: the time.
        """
        found = self._wrong.get(who)
        if found is None or session in self._proven:
            return 0.0
        pause = found.until - now
        # A pause above the maximum means that the clock was set back: ignore it.
        return pause if 0 < pause <= PAUSE_MAX_SECONDS else 0.0

    def wrong(self, who: bytes, now: float) -> int:
        """Record a failure, and return the number of consecutive ones."""
        found = self._wrong.pop(who, None)
        count = found.number + 1 if found and now - found.at < MEMORY_SECONDS else 1
        backoff = Backoff(PAUSE_SECONDS, PAUSE_MAX_SECONDS)
        pause = backoff.nth(count - FREE) if count >= FREE else 0.0
        self._wrong[who] = _Wrong(count, now, now + pause)
        if len(self._wrong) > REMEMBERED_MAX:
            self._wrong.popitem(last=False)
        return count

    def right(self, who: bytes, session: bytes) -> None:
        """Record a successful login, and reset the failure count."""
        self._wrong.pop(who, None)
        self._proven[session] = None
        if len(self._proven) > REMEMBERED_MAX:
            self._proven.popitem(last=False)
