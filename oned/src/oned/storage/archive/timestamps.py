"""Parses and formats times, which are microseconds since the epoch."""

import re
import time
from collections.abc import Callable, Iterable
from datetime import UTC, datetime, timedelta

from oned.fitness import clocks

SECOND = 1_000_000

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_WRITTEN = re.compile(
    r"(?P<clock>\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:[.,]\d{1,9})?)?)"
    r" ?(?P<zone>Z|UTC|[+-]\d\d(?::?[0-5]\d)?)?",
    re.ASCII,
)
_UNIX = re.compile(r"@(\d{1,11})(?:\.(\d{1,9}))?", re.ASCII)
_EXAMPLES = "2026-03-01T14:30:00Z, 2026-03-01T15:30:00.25+01:00 or @1772375400"


_base_us: int | None = None


def now() -> int:
    """Return the current time by the clock set with ``follow``, or else by the system clock."""
    return time.time_ns() // 1000 if _base_us is None else _base_us + time.monotonic_ns() // 1000


def base(wall: Callable[[], float]) -> int:
    """Return the offset of the clock ``wall`` from the monotonic clock, in microseconds.

    Another process on this machine can pass it to ``follow``.
    """
    monotonic_us = time.monotonic_ns() // 1000  # first: a base must not be dated too early
    return int(wall() * SECOND) - monotonic_us


def follow(base_us: int | None) -> None:
    """Make ``now`` return the monotonic time plus ``base_us``; with None, the system time.

    This lets a worker process use its server's clock.
    """
    global _base_us  # noqa: PLW0603 (the process has one clock)
    _base_us = base_us


def is_future(time_us: int, now_us: int) -> bool:
    """Return True if ``time_us`` is so far after ``now_us`` that a clock must have been wrong."""
    return clocks.is_future(time_us / SECOND, now_us / SECOND)


def latest(times_us: Iterable[int], now_us: int) -> int:
    """Return the latest time that is not in the future, or the latest of all if they all are.

    Zeros are ignored. Without any other time, return 0.
    """
    known = [time_us for time_us in times_us if time_us]
    return max([time_us for time_us in known if not is_future(time_us, now_us)] or known, default=0)


def parse(text: str) -> int:
    """Parse RFC 3339 or ``@`` and a Unix time. Digits beyond microseconds are dropped.

    Raises:
        ValueError: with the reason. A time without an offset from UTC is never guessed.
    """
    text = text.strip()
    if unix := _UNIX.fullmatch(text):
        return int(unix[1]) * SECOND + int((unix[2] or "").ljust(6, "0")[:6])
    match = _WRITTEN.fullmatch(text.upper())
    if match is None:
        raise ValueError(f"{text!r} is not a time such as {_EXAMPLES}")
    if match["zone"] is None:
        raise ValueError(f"{text!r} has no time zone: add Z for UTC, or an offset such as +01:00")
    try:
        moment = datetime.fromisoformat(match["clock"] + match["zone"].replace("UTC", "Z"))
    except ValueError as error:
        raise ValueError(f"{text!r} is not a time: {error}") from None
    if not 0 <= (moment - _EPOCH).days < 100_000:  # noqa: PLR2004 - until the year 2243
        raise ValueError(f"{text!r} is not a time at which a zone can have run")
    return (moment - _EPOCH) // timedelta(microseconds=1)


def show(time_us: int) -> str:
    """Format a time as RFC 3339 in UTC, which ``parse`` reads back exactly."""
    return f"{_EPOCH + timedelta(microseconds=time_us):%Y-%m-%dT%H:%M:%S.%fZ}"
