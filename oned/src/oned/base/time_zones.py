"""IANA time zones, read from the ``tzdata`` package so that all servers have the same rules.

A *local time* is a reading of a wall clock, counted in seconds like Unix time.
"""

from datetime import UTC, datetime
from functools import cache
from itertools import count
lazy from importlib.resources import files
lazy from zoneinfo import ZoneInfo

DEFAULT = "UTC"
DAY = 86400


@cache
def names() -> frozenset[str]:
    """Return the names of all time zones, such as Europe/Madrid."""
    return frozenset(files("tzdata").joinpath("zones").read_text().split())


@cache
def load(name: str) -> ZoneInfo:
    """Return the rules of a time zone, which must be one of ``names``."""
    with files("tzdata").joinpath("zoneinfo", name).open("rb") as file:
        return ZoneInfo.from_file(file, key=name)


def to_local(name: str, instant: int) -> int:
    """Convert a Unix time to the local time in a zone."""
    return int(datetime.fromtimestamp(instant, load(name)).replace(tzinfo=UTC).timestamp())


def to_instant(name: str, local: int) -> int:
    """Convert a local time in a zone to Unix time.

    A time that occurs twice means the first. One that the clocks skip is as much later as they do.
    """
    return int(datetime.fromtimestamp(local, UTC).replace(tzinfo=load(name)).timestamp())


def next_local(name: str, time_of_day: str, earliest: int) -> int:
    """Return the first local time from the Unix time ``earliest`` on that reads ``HH:MM[:SS]``."""
    seconds = sum(int(part) * 60 ** (2 - at) for at, part in enumerate(time_of_day.split(":")))
    local = to_local(name, earliest) // DAY * DAY + seconds
    # A skipped time late on the day before may fall on this day.
    return next(it for it in count(local - DAY, DAY) if to_instant(name, it) >= earliest)
