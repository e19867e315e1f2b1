"""Finds the name of this process's time zone, which the standard library does not tell."""

import os
import time
from pathlib import Path

from oned.base import time_zones
from oned.base.time_zones import DAY, to_local


def name() -> str:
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
        return time_zones.DEFAULT
    for zone in sorted(
        time_zones.names(), key=lambda it: (it != setting, not it.startswith("Etc/"), it)
    ):
        if zone == setting or all(to_local(zone, at) - at == by for at, by in offsets.items()):
            return zone
    raise ValueError("The local time zone is unknown. Set TZ to a name such as Europe/Madrid.")
