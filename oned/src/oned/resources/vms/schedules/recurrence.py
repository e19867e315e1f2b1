"""The times of a repeated action. Days are those of UTC, so that all servers agree."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from itertools import count

from oned.resources.vms.schedules.model import End, Repeat, ScheduledAction

_HOUR = 3600
_DAY = 86400

LATE_SECONDS = 10
"""The last run of a series may begin so long after its time, even if that is past the end."""


def following(action: ScheduledAction, now: int) -> int:
    """Return the first time after ``now`` of a repeated action that is due."""
    last, step = _grid(action, now)
    return next(_matching(action, count(last + step, step)))


def latest(action: ScheduledAction, now: int) -> int:
    """Return the last time at which a due action should have run."""
    if action.period == Repeat.NONE:
        return action.time
    last, step = _grid(action, now)
    return next(_matching(action, range(last, action.time, -step)), action.time)


def _grid(action: ScheduledAction, now: int) -> tuple[int, int]:
    """Return the last candidate up to ``now``, and the seconds between candidates."""
    step = int(action.days) * _HOUR if action.period == Repeat.HOURLY else _DAY
    return now - (now - action.time) % step, step


def _matching(action: ScheduledAction, times: Iterable[int]) -> Iterator[int]:
    """A day that a month or year lacks stands for its last day."""
    if action.period == Repeat.HOURLY:
        yield from times
        return
    days = {int(day) for day in action.days.split(",")}
    highest = max(days)
    for time in times:
        today = _day(action, time)
        tomorrow = _day(action, time + _DAY)
        if today in days or tomorrow < today < highest:
            yield time


def _day(action: ScheduledAction, time: int) -> int:
    date = datetime.fromtimestamp(time, UTC)
    if action.period == Repeat.WEEKLY:
        return date.isoweekday() % 7
    return date.day if action.period == Repeat.MONTHLY else date.timetuple().tm_yday - 1


def after_run(action: ScheduledAction, now: int) -> ScheduledAction:
    """Mark an action as done, and move a repeated one to its next time."""
    done = action._replace(done=now, message="")
    if action.period == Repeat.NONE:
        return done
    left = action.end_value - (action.end_type == End.COUNT)
    repeated = done._replace(time=following(action, now), end_value=left)
    return repeated if repeated.is_pending else done._replace(end_value=left)


def skipped(action: ScheduledAction, now: int) -> ScheduledAction:
    """Drop the runs up to ``now``. Those of a series do not count."""
    if action.period == Repeat.NONE:
        return action._replace(done=now, message="")
    return action._replace(time=following(action, now), message="")


def has_expired(action: ScheduledAction, now: int) -> bool:
    """Whether it is too late for a due action, because its series has ended."""
    if action.period == Repeat.NONE or action.end_type != End.DATE:
        return False
    return now > max(action.end_value, latest(action, action.end_value) + LATE_SECONDS)
