"""Judges the operator's clock, which is one node's, and the dates that a wrong one has left."""

from __future__ import annotations

from datetime import datetime, timedelta

from onezone_operator.models.observed import ObservedZone

SKEW = timedelta(minutes=10)
"""Times that differ by more cannot both be right."""


def is_future(moment: datetime | str | None, now: datetime) -> bool:
    """Whether a recorded time shows that a clock was wrong."""
    if isinstance(moment, str):
        return bool(moment) and datetime.fromisoformat(moment) > now + SKEW
    return moment is not None and moment > now + SKEW


def find_skew(observed: ObservedZone, now: datetime) -> str | None:
    """Describe how the operator's clock differs from that of most servers that tell theirs."""
    times = sorted(each.time for each in observed.reports.values() if each.time is not None)
    others = [each for each in times if abs(each - now) > SKEW]
    if 2 * len(others) <= len(times):
        return None
    side = "ahead of" if others[0] < now else "behind"
    return f"The operator's clock is {side} the zone's by more than {SKEW.seconds // 60} minutes"


def is_confirmed(observed: ObservedZone, now: datetime) -> bool:
    """Whether the servers tell a time, and it is the operator's."""
    return any(each.time for each in observed.reports.values()) and not find_skew(observed, now)
