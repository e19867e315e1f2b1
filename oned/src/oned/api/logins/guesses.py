"""Counts wrong secrets, and says how long the next attempt must wait."""

from contextlib import suppress
from functools import lru_cache
from ipaddress import IPv6Network
from typing import NamedTuple

from cachetools import FIFOCache

from oned.agent.backoff import Backoff

FREE = 10
"""Failures after which each attempt waits for a pause that doubles every time."""

PAUSE_SECONDS = 0.5
PAUSE_MAX_SECONDS = 10.0
MEMORY_SECONDS = 900.0
"""Failures are forgotten this long after the last one."""

REMEMBERED_MAX = 4096
"""Keys in one table. The least recent is evicted."""


@lru_cache(maxsize=1024)
def network_of(address: str) -> str:
    """Return the key by which an address is counted: its /64 for IPv6, or else the address.

    An IPv6 client can choose any address of its /64.
    """
    with suppress(ValueError):
        return str(IPv6Network((address.partition("%")[0], 64), strict=False))
    return address


class _Wrong(NamedTuple):
    """The number of failures, the time of the last, and the end of the pause."""

    number: int
    at: float
    until: float


class Guesses:
    """Recent failures by key."""

    def __init__(self) -> None:
        self._wrong: FIFOCache[bytes, _Wrong] = FIFOCache(REMEMBERED_MAX)

    def count(self, key: bytes, now: float) -> int:
        """Return the number of recent failures."""
        failures = self._wrong.get(key)
        return failures.number if failures and now - failures.at < MEMORY_SECONDS else 0

    def pause(self, key: bytes, now: float) -> float:
        """Return the seconds until the next attempt may be checked."""
        failures = self._wrong.get(key)
        # A failure in the future means that the clock was set back: ignore it.
        return max(failures.until - now, 0.0) if failures and failures.at <= now else 0.0

    def wrong(self, key: bytes, now: float) -> int:
        """Record a failure, start its pause if one is due, and return the number of failures."""
        count = self.count(key, now) + 1
        pause = Backoff(PAUSE_SECONDS, PAUSE_MAX_SECONDS).nth(count - FREE) if count >= FREE else 0
        self._wrong[key] = _Wrong(count, now, now + pause)
        return count

    def retract(self, key: bytes, recorded_at: float) -> None:
        """Take back one failure, and its pause unless a later failure has started another."""
        if failures := self._wrong.get(key):
            until = recorded_at if failures.at == recorded_at else failures.until
            self._wrong[key] = _Wrong(max(failures.number - 1, 0), failures.at, until)

    def forget(self, key: bytes) -> None:
        self._wrong.pop(key, None)
