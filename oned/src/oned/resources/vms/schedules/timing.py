"""Chooses the time for scheduled actions after the clocks have jumped and the date is uncertain.

The zone's time, ``call.now``, stays behind the servers' clocks until their jump is accepted.
"""

from oned.model.calls.call import Call
from oned.resources.vms.attributes.schedules import BACKUP
from oned.resources.vms.schedules import power

HARMLESS = (BACKUP, "snapshot-create", "disk-snapshot-create")
"""The actions that may run too early."""

HELD = -1
"""A time at which nothing is due."""


def latest_now(call: Call) -> int:
    """Return the later of the zone's time and the time of the servers' clocks, in Unix seconds."""
    return call.now + call.clock_offsets().ahead


def now_for(call: Call, action: str) -> int:
    """Return the time that decides whether an action is due, or ``HELD`` (-1) if it must wait."""
    if action in HARMLESS:
        return latest_now(call)
    if call.is_time_sure() or (not _deletes(action) and call.clock_offsets().is_held):
        return call.now
    return HELD


def origin(call: Call, action: str) -> int:
    """Return the time from which a relative TIME, such as "+3600", counts for ``action``: now.

    After the clocks have jumped, a destructive action counts from the later of the possible dates.
    Otherwise, accepting the jump could terminate a new VM.
    """
    return latest_now(call) if _deletes(action) else call.now


def _deletes(action: str) -> bool:
    """Return True if an action destroys data: a terminate, or a snapshot's revert or deletion."""
    return action not in HARMLESS and not power.can_lapse(action)
