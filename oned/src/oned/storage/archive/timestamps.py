"""Parses and formats times, which are microseconds since the epoch."""

from __future__ import annotations

import re
import time
from datetime import UTC, datetime, timedelta

SECOND = 1_000_000

_EPOCH = datetime(1970, 1, 1, tzinfo=UTC)
_WRITTEN = re.compile(
    r"(?P<clock>\d{4}-\d\d-\d\d[T ]\d\d:\d\d(?::\d\d(?:[.,]\d{1,9})?)?)"
    r" ?(?P<zone>Z|UTC|[+-]\d\d(?::?[0-5]\d)?)?",
    re.ASCII,
)
_UNIX = re.compile(r"@(\d{1,11})(?:\.(\d{1,9}))?", re.ASCII)
_EXAMPLES = "2026-03-01T14:30:00Z, 2026-03-01T15:30:00.25+01:00 or @1772375400"


def now() -> int:
    return time.time_ns() // 1000


def parse(text: str) -> int:
    """Parse RFC 3339 or ``@`` and a Unix time. Digits beyond microseconds are dropped.

    Raises:
        ValueError: with the reason. A time without an offset from UTC is never guessed.
    """
    text = text.strip()
    if unix := _UNIX.fullmatch(text):
        return int(unix[1]) * SECOND + int((unix[2] or "").ljust(6, "0")[:6])
    found = _WRITTEN.fullmatch(text.upper())
    if found is None:
        raise ValueError(f"{text!r} is not a time such as {_EXAMPLES}")
    if found["zone"] is None:
        raise ValueError(f"{text!r} has no time zone: add Z for UTC, or an offset such as +01:00")
    try:
        moment = datetime.fromisoformat(found["clock"] + found["zone"].replace("UTC", "Z"))
    except ValueError as error:
        raise ValueError(f"{text!r} is not a time: {error}") from None
    if not 0 <= (moment - _EPOCH).days < 100_000:  # noqa: PLR2004 - until the year 2243
        raise ValueError(f"{text!r} is not a time at which a zone can have run")
    return (moment - _EPOCH) // timedelta(microseconds=1)


def show(time_us: int) -> str:
    """Format a time as RFC 3339 in UTC, which ``parse`` reads back exactly."""
    return f"{_EPOCH + timedelta(microseconds=time_us):%Y-%m-%dT%H:%M:%S.%fZ}"
