"""IANA time zones, read from the ``tzdata`` package so that all servers have the same rules.

A *local time* is a reading of a wall clock, counted in seconds like Unix time.
"""

import os
import time
from datetime import UTC, datetime
from functools import cache
from pathlib import Path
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
    return local if to_instant(name, local) >= earliest else local + DAY


def of_this_process() -> str:
    """Return the name of the zone that ``TZ`` or /etc/localtime sets.

    If they give no name, return a zone whose offsets are the same throughout the coming year.

    Raises:
        ValueError: there is no such zone.
    """
    now = int(time.time())
    offsets = {at: time.localtime(at).tm_gmtoff for at in range(now, now + 366 * DAY, DAY)}
    setting = os.environ.get("TZ", "/etc/localtime").removeprefix(":")
    if setting.startswith("/"):
        setting = str(Path(setting).resolve()).rpartition("/zoneinfo/")[2]
    if not any(offsets.values()):
        return DEFAULT
    for name in sorted(names(), key=lambda it: (it != setting, not it.startswith("Etc/"), it)):
        if name == setting or all(to_local(name, at) - at == by for at, by in offsets.items()):
            return name
    raise ValueError("The local time zone is unknown. Set TZ to a name such as Europe/Madrid.")
