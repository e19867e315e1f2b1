"""Shows and deletes scheduled actions. ``schedule_commands`` has the commands with more steps."""

import time

lazy from lxml.etree import _Element

from oned.cli.declare.parameters import Argument, integer
from oned.cli.declare.program import Column, Command, On, Section
from oned.cli.declare.values import Value, number, text
lazy from oned.cli.declare import scheduling

PATH = "TEMPLATE/SCHED_ACTION"
SCHED_ID = Argument("sched_id", convert=integer)


def _date(action: _Element, tag: str = "TIME") -> str:
    """Format the action's timestamp ``tag`` as a local date and time, with its zone."""
    return time.strftime("%Y-%m-%d %H:%M %Z", time.localtime(number(action, tag)))


def _id(action: _Element) -> str:
    """Return the action's ID, prefixed with ``*`` if it has not run and its warning time is
    past.
    """
    is_imminent = number(action, "DONE") <= 0 < number(action, "WARNING") < time.time()
    return ("*" if is_imminent else "") + text("ID")(action)


def _repeat(action: _Element) -> str:
    """Describe how the action repeats, such as "Weekly 1,5 (UTC)", or return "-"."""
    if not (days := action.findtext("DAYS")):
        return "-"
    period = scheduling.REPEATS[number(action, "REPEAT")].name.strip("-").title()
    return f"{period} {days} ({action.findtext('TIME_ZONE') or 'UTC'})"


def _end(action: _Element) -> str:
    """Describe when the action stops repeating, such as "After 3 times", or return "-"."""
    if action.findtext("END_TYPE") == scheduling.END_AT_DATE:
        return f"On {_date(action, 'END_VALUE')}"
    if action.findtext("END_TYPE") == scheduling.END_AFTER_COUNT:
        return f"After {number(action, 'END_VALUE')} times"
    return "-"


def _status(action: _Element) -> str:
    """Return the action's error, else the time of its last run, else "Waiting"."""
    if message := action.findtext("MESSAGE"):
        return f"Error! {message}"
    return f"Done on {_date(action, 'DONE')}" if number(action, "DONE") > 0 else "Waiting"


_CELLS: dict[str, Value] = {
    "ID": _id,
    "ACTION": text("ACTION"),
    "ARGS": lambda action: action.findtext("ARGS") or "-",
    "SCHEDULED": _date,
    "REPEAT": _repeat,
    "END": _end,
    "STATUS": _status,
}
SECTION = Section(
    "SCHEDULED ACTIONS",
    rows=PATH,
    columns=tuple(
        Column(name, "", len(name), cell, left=True, adjusts=True) for name, cell in _CELLS.items()
    ),
    optional=True,
)

DELETE = Command(
    "sched-delete",
    "Delete a scheduled action.",
    "scheduled action deleted",
    On.ONE,
    "scheddelete",
    (SCHED_ID,),
)
COMMANDS = (DELETE, DELETE._replace(name="delete-chart"))
