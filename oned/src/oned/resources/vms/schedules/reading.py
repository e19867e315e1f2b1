"""Validates a SCHED_ACTION vector, and translates it into an API call."""

import re
from collections.abc import Mapping

from oned.base import time_zones
from oned.base.time_zones import DAY
from oned.fitness.clocks import is_future
from oned.model.calls.call import Call
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.resources.vms.attributes.schedules import BACKUP, SCHEMA, SNAPSHOT_ACTIONS
from oned.resources.vms.schedules import recurrence, timing
from oned.resources.vms.schedules.model import End, Repeat, ScheduledAction
from oned.template import types

_DAYS: dict[int, tuple[str, int, int]] = {
    Repeat.WEEKLY: ("Days in a week", 0, 6),
    Repeat.MONTHLY: ("Days in a month", 1, 31),
    Repeat.YEARLY: ("Days in a year", 0, 365),
    Repeat.HOURLY: ("Hours", 1, 168),
}
_WEEK = 7
_ENDS_EARLY = "END_VALUE ends the action before its first run"

_LATE_SECONDS = 10
"""The time that a client gives for "now" may be so far in the past."""


def accept(
    call: Call, old: ScheduledAction, vector: Mapping[str, str], *, may_have_ended: bool = False
) -> ScheduledAction:
    """Return the action ``old`` with a vector's items applied, in a form that the zone can store.

    Raises ``Failure`` if it is invalid, or if its series is over before its first run, unless
    ``may_have_ended`` allows that.
    """
    origin = timing.origin(call, vector.get("ACTION", "").strip().lower() or old.action)
    new = read(old, vector, origin, call.now)
    if new.done < 0 and not (new.is_pending or may_have_ended):
        raise internal_error(_ENDS_EARLY, attribute="END_VALUE")
    if new.time_zone == time_zones.DEFAULT or call.has(Level.SAFE_DEFAULTS):
        return new
    in_utc = new.in_zone(time_zones.DEFAULT)
    is_daily = new.period == Repeat.WEEKLY and len(set(new.listed_days.split(","))) == _WEEK
    has_same_date = time_zones.to_local(new.time_zone, new.time) // DAY == new.time // DAY
    if not (is_daily or has_same_date or new.period == Repeat.HOURLY):
        call.require(Level.SAFE_DEFAULTS, "A series whose days are not those of UTC")
    call.warn("The zone's upgrade is not finished, so this series ignores daylight saving time")
    return in_utc


def read(
    old: ScheduledAction, vector: Mapping[str, str], origin: int, now: int = 0
) -> ScheduledAction:
    """Return the action ``old`` with a vector's items applied, or raise ``Failure`` if invalid.

    Relative times count from ``origin``. A change never makes an action overdue at ``now``: a
    series skips to its next run, and any other action is refused.
    """
    checks.validate(SCHEMA, vector)
    items = checks.given(SCHEMA.canonical(vector))

    def time(name: str, default: int) -> int:
        """Return the item ``name`` as a number, or ``default``. "+N" counts from ``origin``."""
        start = origin if items.get(name, "").startswith("+") else 0
        return start + int(items.get(name, default))

    action = items.get("ACTION", old.action)
    period = int(items.get("REPEAT", old.period))
    end_type = int(items.get("END_TYPE", old.end_type))
    new = old._replace(
        action=action,
        args=vector.get("ARGS", old.args if action == old.action else ""),
        time=time("TIME", old.time),
        warning=time("WARNING", old.warning),
        period=period,
        days="" if period == Repeat.NONE else items.get("DAYS", old.listed_days),
        end_type=end_type,
        end_value=int(items.get("END_VALUE", old.end_value if end_type == old.end_type else -1)),
        message="",
    )
    if not new.action:
        raise internal_error("No ACTION in template for Scheduled Action.", attribute="ACTION")
    if new.time < 0:
        raise internal_error("No TIME in template for Scheduled Action.", attribute="TIME")
    api_call(new)
    if period != Repeat.NONE:
        _check_series(new)
        return _continued(old, _localized(old, new, items), now)
    if "DAYS" in items and "REPEAT" not in items:
        raise internal_error("DAYS set, but REPEAT is empty", attribute="REPEAT")
    new = _localized(old, new, items)
    if new.time != old.time and now and is_future(old.done, now):
        new = new._replace(done=now)
    if new.time != old.time and not new.is_pending:
        raise internal_error(
            f"TIME must be after the action's last run, at {new.done}", attribute="TIME"
        )
    if new.is_pending and _becomes_overdue(old, new, now):
        raise internal_error("The scheduled time has passed. Give a later one", attribute="TIME")
    return new


def _becomes_overdue(old: ScheduledAction, new: ScheduledAction, now: int) -> bool:
    """Return True if the time of ``new`` has passed, and ``old`` was not waiting for that run."""
    is_same = (old.time, old.action, old.args) == (new.time, new.action, new.args)
    return new.time < now - _LATE_SECONDS and not (is_same and old.is_pending)


def _localized(
    old: ScheduledAction, new: ScheduledAction, items: Mapping[str, str]
) -> ScheduledAction:
    """Return ``new`` with the TIME_ZONE and TIME_OF_DAY in ``items`` applied.

    A time of day or a relative TIME names no day, so a series then begins on one of its DAYS.
    Without TIME_OF_DAY, a TIME that belongs to the series ``old`` keeps that series' hours. Raises
    ``Failure`` if the zone is unknown.
    """
    zone = items.get("TIME_ZONE", old.time_zone)
    if zone not in time_zones.names():
        raise internal_error(
            "TIME_ZONE must be the name of a time zone, such as Europe/Madrid",
            attribute="TIME_ZONE",
        )
    if "TIME_OF_DAY" in items:
        local = time_zones.next_local(zone, items["TIME_OF_DAY"], new.time)
        new = new._replace(time=time_zones.to_instant(zone, local)).in_zone(zone, local)
    else:
        keeps_hours = (
            zone == old.time_zone != time_zones.DEFAULT
            and new.period != Repeat.NONE
            and recurrence.step(new) == recurrence.step(old)
            and new.time in (old.time, recurrence.following(old, new.time - 1))
        )
        new = new.in_zone(zone, old.local_time if keeps_hours else None)
    is_relative = items.get("TIME", "").startswith("+")
    if new.period == Repeat.NONE or not (is_relative or "TIME_OF_DAY" in items):
        return new
    if "TIME_OF_DAY" not in items and recurrence.is_on_listed_day(new):
        return new  # Also in the second pass of an hour that the clocks repeat.
    return new._replace(time=recurrence.following(new, new.time - 1))


def _check_series(action: ScheduledAction) -> None:
    """Raise ``Failure`` if a repeated action's DAYS or end are invalid."""
    if not action.days:
        raise internal_error("Repeat set, but DAYS are empty", attribute="DAYS")
    unit, least, most = _DAYS[action.period]
    if not all(least <= int(day) <= most for day in action.days.split(",")):
        raise internal_error(f"{unit} have to be in [{least},{most}] range", attribute="DAYS")
    if action.period == Repeat.HOURLY and "," in action.days:
        raise internal_error(
            "DAYS of an hourly action must be one number of hours", attribute="DAYS"
        )
    if action.end_type > End.NEVER and action.end_value < 0:
        raise internal_error("END_TYPE set, but END_VALUE is empty", attribute="END_VALUE")
    if action.end_type == End.NONE and action.end_value > 0:
        raise internal_error("END_VALUE set, but END_TYPE is empty", attribute="END_TYPE")
    if action.done < 0 and not action.is_pending:
        raise internal_error(_ENDS_EARLY, attribute="END_VALUE")


def _continued(old: ScheduledAction, new: ScheduledAction, now: int) -> ScheduledAction:
    """Return the series ``new``, which replaces ``old``, with the time of its next run."""
    if new.time <= new.done:  # a client sends back the TIME of a run that is over
        new = new._replace(time=recurrence.following(new, new.done))
    # After the first run, TIME is the server's choice among the former days.
    is_chosen = old.done >= 0 and new.time == old.time > now > 0 and new.period != Repeat.HOURLY
    if is_chosen or _becomes_overdue(old, new, now):
        return new._replace(time=recurrence.following(new, max(now, old.done)))
    return new


def operation(action: ScheduledAction) -> str:
    """Return the name under which VM_*_OPERATIONS in oned.conf sets the right for an action."""
    name = action.action
    if name == BACKUP:  # As in OpenNebula, owners may schedule what only administrators may start.
        return "sched-action"
    return name.rpartition("-")[0] if name in SNAPSHOT_ACTIONS else name.removesuffix("-hard")


def api_call(action: ScheduledAction) -> tuple[str, list[int | str]]:
    """Return the API method and arguments that run an action. Raise ``Failure`` for bad ARGS."""
    if action.action == BACKUP:
        return "one.vm.backup", [action.vm, *_backup_arguments(action.args)]
    names = SNAPSHOT_ACTIONS.get(action.action)
    if names is None:
        if action.args.strip():
            raise internal_error(f"The action {action.action} takes no ARGS", attribute="ARGS")
        return "one.vm.action", [action.action, action.vm]
    arguments: list[int | str] = [action.vm]
    words = [word.strip() for word in action.args.split(",", len(names) - 1)]
    for name, word in zip(names, [*words, ""], strict=False):
        if name != "name" and not re.fullmatch("[0-9]{1,9}", word):
            raise internal_error(
                f"ARGS of {action.action} must be {','.join(names)}", attribute="ARGS"
            )
        arguments.append(word if name == "name" else int(word))
    return f"one.vm.{action.action.replace('-', '')}", arguments


def _backup_arguments(text: str) -> list[int]:
    """Parse a backup's ARGS into [datastore ID or -1, reset flag], or raise ``Failure``."""
    datastore, _, reset = text.partition(",")
    try:
        return [types.Integer(-1).parse(datastore or "-1"), types.BOOLEAN.parse(reset or "0")]
    except types.BadValue:
        raise internal_error(
            f"ARGS of {BACKUP} must be datastore_id or datastore_id,reset", attribute="ARGS"
        ) from None
