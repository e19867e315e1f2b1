"""The times of a repeated action. Days are those of UTC, so that all servers agree."""

from collections.abc import Iterable, Iterator
from datetime import UTC, datetime
from itertools import count

from oned.resources.vms.schedules.model import End, Repeat, ScheduledAction

_HOUR = 3600
_DAY = 86400

LATE_SECONDS = 10
"""The last run of a series may begin so long after its time, even if that is past the end."""


def following(action: ScheduledAction, now: int) -> int:
    """Return the time of a repeated action's first run after ``now``, ignoring its end."""
    last, step = _grid(action, now)
    return next(_matching(action, count(last + step, step)))


def latest(action: ScheduledAction, now: int) -> int:
    """Return the last time at which a due action should have run."""
    if action.period == Repeat.NONE:
        return action.time
    last, step = _grid(action, now)
    return next(_matching(action, range(last, action.time, -step)), action.time)


def _grid(action: ScheduledAction, now: int) -> tuple[int, int]:
    """Return the last possible run time up to ``now``, and the seconds between such times.

    They are a day apart, or the interval of an hourly action. The list of days is not applied yet.
    """
    step = int(action.days) * _HOUR if action.period == Repeat.HOURLY else _DAY
    return now - (now - action.time) % step, step


def _matching(action: ScheduledAction, times: Iterable[int]) -> Iterator[int]:
    """Yield those ``times`` that fall on one of the action's DAYS, or all for an hourly action.

    A day that a month or year lacks stands for its last day.
    """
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
    """Return a time's day of the week (Sunday is 0), month (from 1) or year (from 0), by REPEAT."""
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
