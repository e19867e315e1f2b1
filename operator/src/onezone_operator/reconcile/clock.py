"""Detects that the operator's clock is wrong, or that a wrong clock has written a timestamp.

The operator's clock is that of a single node, so it is compared with the servers' time.
"""

from datetime import datetime, timedelta

from onezone_operator.models.observed import ObservedZone

SKEW = timedelta(minutes=10)
"""Times that differ by more cannot both be right."""


def is_future(moment: datetime | str | None, now: datetime) -> bool:
    """Return True if ``moment`` is set and more than ``SKEW`` after ``now``: a clock was wrong."""
    if isinstance(moment, str):
        return bool(moment) and datetime.fromisoformat(moment) > now + SKEW
    return moment is not None and moment > now + SKEW


def find_skew(observed: ObservedZone, now: datetime) -> str | None:
    """Return a message if most times reported by servers differ from ``now`` by over ``SKEW``.

    Otherwise return None.
    """
    times = sorted(report.time for report in observed.reports.values() if report.time is not None)
    differing = [time for time in times if abs(time - now) > SKEW]
    if 2 * len(differing) <= len(times):
        return None
    side = "ahead of" if differing[0] < now else "behind"
    return f"The operator's clock is {side} the zone's by more than {SKEW.seconds // 60} minutes"


def is_confirmed(observed: ObservedZone, now: datetime) -> bool:
    """Return True if servers report their time, and at least half of those agree with ``now``."""
    return any(report.time for report in observed.reports.values()) and not find_skew(observed, now)
