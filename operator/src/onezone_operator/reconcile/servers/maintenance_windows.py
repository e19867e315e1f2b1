"""Evaluates the maintenance windows, in which a rollout may restart servers.

An invalid window never opens, and the result says why.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo, ZoneInfoNotFoundError

from cronsim import CronSim, CronSimError

from onezone_operator.models.updates import MaintenanceWindow


@dataclass(frozen=True, slots=True)
class Opening:
    """Whether a window is open, or when the next opens, or why none ever does."""

    is_open: bool
    following: datetime | None = None
    trouble: str = ""


def find_opening(windows: Sequence[MaintenanceWindow], now: datetime) -> Opening:
    """Return whether a window is open now, or else when the next opens. No windows means open."""
    if not windows:
        return Opening(True)
    following: list[datetime] = []
    troubles: list[str] = []
    for window in windows:
        try:
            zone = ZoneInfo(window.time_zone)
            local = now.astimezone(zone)
            # Include the current second.
            began = next(CronSim(window.schedule, local + timedelta(seconds=1), reverse=True), None)
            begins = next(CronSim(window.schedule, local), None)
        except (CronSimError, ZoneInfoNotFoundError, ValueError, OSError) as error:
            troubles.append(f"{window.schedule!r} in {window.time_zone}: {error}")
            continue
        # Add the duration in UTC, so that daylight saving time does not change it.
        length = timedelta(minutes=window.duration_minutes)
        if began is not None and now < began.astimezone(UTC) + length:
            return Opening(True)
        if begins is not None:
            following.append(begins.astimezone(UTC))
    return Opening(False, min(following, default=None), "; ".join(troubles))
