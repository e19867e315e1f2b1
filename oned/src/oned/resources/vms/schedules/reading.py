"""Validates a SCHED_ACTION vector, and translates it into an API call."""

import re
from collections.abc import Mapping

from oned.fitness.clocks import is_future
from oned.model.calls.failures import internal_error
from oned.model.common import checks
from oned.resources.vms.attributes.schedules import BACKUP, SCHEMA, SNAPSHOT_ACTIONS
from oned.resources.vms.schedules import recurrence
from oned.resources.vms.schedules.model import End, Repeat, ScheduledAction
from oned.template import types

_DAYS: dict[int, tuple[str, int, int]] = {
    Repeat.WEEKLY: ("Days in a week", 0, 6),
    Repeat.MONTHLY: ("Days in a month", 1, 31),
    Repeat.YEARLY: ("Days in a year", 0, 365),
    Repeat.HOURLY: ("Hours", 1, 168),
}


def read(
    old: ScheduledAction, vector: Mapping[str, str], created: int, now: int = 0
) -> ScheduledAction:
    """Return the action ``old`` with a vector's items applied, or raise ``Failure`` if invalid.

    Relative times count from ``created``, the VM's STIME. ``now``, if given, is used to reschedule
    an action that has already run.
    """
    checks.validate(SCHEMA, vector)
    items = checks.given(SCHEMA.canonical(vector))

    def time(name: str, default: int) -> int:
        """Return the item ``name`` as a number, or ``default``. "+N" counts from ``created``."""
        start = created if items.get(name, "").startswith("+") else 0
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
        days="" if period == Repeat.NONE else items.get("DAYS", old.days),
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
        new = _repeated(new)
        # After the first run, TIME is the server's choice among the former days.
        if old.done >= 0 and new.time == old.time > now > 0 and new.period != Repeat.HOURLY:
            return new._replace(time=recurrence.following(new, max(now, old.done)))
        return new
    if "DAYS" in items and "REPEAT" not in items:
        raise internal_error("DAYS set, but REPEAT is empty", attribute="REPEAT")
    if new.time != old.time and now and is_future(old.done, now):
        new = new._replace(done=now)
    if new.time != old.time and not new.is_pending:
        raise internal_error(
            f"TIME must be after the action's last run, at {new.done}", attribute="TIME"
        )
    return new


def _repeated(action: ScheduledAction) -> ScheduledAction:
    """Validate a repeated action's DAYS and end, and return it with a TIME after its last run.

    Raises ``Failure`` if they are invalid.
    """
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
        raise internal_error(
            "END_VALUE ends the action before its first run", attribute="END_VALUE"
        )
    if action.time <= action.done:  # a client sends back the TIME of a run that is over
        return action._replace(time=recurrence.following(action, action.done))
    return action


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
