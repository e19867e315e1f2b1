"""The times of a repeated action, which keeps the days and hours of its time zone."""

from collections.abc import Iterator
from datetime import UTC, datetime
from itertools import count, takewhile

from oned.base import time_zones
from oned.base.time_zones import DAY
from oned.resources.vms.schedules.model import End, Repeat, ScheduledAction

_HOUR = 3600

LATE_SECONDS = 10
"""The last run of a series may begin so long after its time, even if that is past the end."""


def following(action: ScheduledAction, now: int) -> int:
    """Return the time of a repeated action's first run after ``now``, ignoring its end."""
    return next(time for time in _runs(action, now - DAY, step(action)) if time > now)


def latest(action: ScheduledAction, now: int) -> int:
    """Return the last time at which a due action should have run."""
    if action.period == Repeat.NONE:
        return action.time
    later = takewhile(lambda time: time > action.time, _runs(action, now + DAY, -step(action)))
    return next((time for time in later if time <= now), action.time)


def is_on_listed_day(action: ScheduledAction) -> bool:
    """Return True if a series' next run is on one of its DAYS, or if it counts hours instead."""
    local = time_zones.to_local(action.time_zone, action.time)
    return action.period == Repeat.HOURLY or _is_listed(action, local)


def step(action: ScheduledAction) -> int:
    """Return the seconds of local time between possible runs: a day, or the hourly interval."""
    return int(action.listed_days) * _HOUR if action.period == Repeat.HOURLY else DAY


def _runs(action: ScheduledAction, around: int, stride: int) -> Iterator[int]:
    """Yield the Unix times of a series without end, from about the time ``around``.

    ``stride`` is its ``step``, or the negative to go backwards. Callers begin a day away from the
    time that they want, because the clocks may change in between.
    """
    zone = action.time_zone
    start = time_zones.to_local(zone, around)
    for local in count(start - (start - action.local_time) % abs(stride), stride):
        if action.period == Repeat.HOURLY or _is_listed(action, local):
            yield time_zones.to_instant(zone, local)


def _is_listed(action: ScheduledAction, local: int) -> bool:
    """Return True if a local time falls on one of the action's DAYS.

    A day that a month or year lacks stands for its last day.
    """
    days = {int(day) for day in action.listed_days.split(",")}
    today = _day(action, local)
    return today in days or _day(action, local + DAY) < today < max(days)


def _day(action: ScheduledAction, time: int) -> int:
    """Return a local time's day of the week (Sunday is 0), month (from 1) or year (from 0)."""
    date = datetime.fromtimestamp(time, UTC)
    if action.period == Repeat.WEEKLY:
        return date.isoweekday() % 7
    return date.day if action.period == Repeat.MONTHLY else date.timetuple().tm_yday - 1


def after_run(action: ScheduledAction, now: int) -> ScheduledAction:
    """Return a copy of an action that has run at ``now``.

    A repeated action gets its next time, unless that was its last run. A limit on the number of
    repetitions is counted down.
    """
    done = action._replace(done=now, message="")
    if action.period == Repeat.NONE:
        return done
    left = action.end_value - 1 if action.end_type == End.COUNT else action.end_value
    repeated = done._replace(time=following(action, now), end_value=left)
    return repeated if repeated.is_pending else done._replace(end_value=left)


def skipped(action: ScheduledAction, now: int) -> ScheduledAction:
    """Return a copy of an action with its runs up to ``now`` skipped.

    Skipped runs do not count towards a limit on the number of repetitions.
    """
    if action.period == Repeat.NONE:
        return action._replace(done=now, message="")
    return action._replace(time=following(action, now), message="")


def has_expired(action: ScheduledAction, now: int) -> bool:
    """Whether it is too late for a due action, because its series has ended."""
    if action.period == Repeat.NONE or action.end_type != End.DATE:
        return False
    return now > max(action.end_value, latest(action, action.end_value) + LATE_SECONDS)
