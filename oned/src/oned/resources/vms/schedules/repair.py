"""Reschedules the actions that ran or expired early because a clock was wrongly in the future."""

from oned.fitness.clocks import JUMP_SECONDS, is_future
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables.table import Table
from oned.resources.vms.schedules import recurrence, timing
from oned.resources.vms.schedules.model import End, Repeat, ScheduledAction

SUSPECTS = (
    f"SELECT DISTINCT vm FROM {{}} WHERE done > ?1 + {JUMP_SECONDS}"  # noqa: S608
    f" OR end_type = {End.DATE:d} AND ?1 < end_value AND end_value < time"
)
"""SQL that selects the VMs or jobs whose actions may need a repair at a given time."""


def repair(call: Call, table: Table[ScheduledAction], oid: int) -> None:
    """Store the corrected times for the affected actions of one VM or backup job."""
    with Draft(call) as draft:
        for action in draft.find(table, vm=oid):
            if (new := repaired(action, timing.latest_now(call))) != action:
                draft.put(table, new)


def repaired(action: ScheduledAction, now: int) -> ScheduledAction:
    """Return the action rescheduled from ``now``, if a wrong clock made it run or expire early.

    A repeated action continues at its next time after ``now``, if its series allows another run. A
    one-time backup or snapshot runs again if its time is still ahead. Any other action is returned
    unchanged: a second run could destroy data.
    """
    runs_again = action.action in timing.HARMLESS and is_future(action.done, now)
    if runs_again and action.period == Repeat.NONE and action.time > now:
        return action._replace(done=-1)
    was_ended = action.end_type == End.DATE and now < action.end_value < action.time
    if action.period == Repeat.NONE or not (was_ended or is_future(action.done, now)):
        return action
    new = action._replace(time=recurrence.following(action, now), done=min(action.done, now))
    if runs_again and action.end_type == End.COUNT:
        new = new._replace(end_value=new.end_value + 1)
    return new if new.is_pending else action
