"""Which time an action goes by while the clocks have leapt, and nobody knows the right date."""

from __future__ import annotations

from oned.fitness.clocks import is_future
from oned.model.calls.call import Call
from oned.model.leaps import Leaps
from oned.resources.vms.attributes.schedules import BACKUP
from oned.resources.vms.schedules import power

HARMLESS = (BACKUP, "snapshot-create", "disk-snapshot-create")
"""The actions that may run too early."""

HELD = -1
"""A time at which nothing is due."""


def latest_now(call: Call) -> int:
    """Return the zone's time, or that of the clocks if they have leapt ahead of it."""
    return call.now + call.clock_offsets().ahead


def now_for(call: Call, action: str) -> int:
    """Return the time that decides whether an action is due, or ``HELD``."""
    if action in HARMLESS:
        return latest_now(call)
    if call.is_time_sure() or (not _deletes(action) and call.clock_offsets().is_held):
        return call.now
    return HELD


def origin(call: Call, action: str, created: int) -> int:
    """Return the time from which a relative TIME counts, for a VM with this STIME.

    An action that deletes counts from the later date, so that accepting it does not end a new VM.
    """
    if is_future(created, call.now):
        return call.now
    offsets = call.clock_offsets()
    if offsets.ahead and created > offsets.since and _deletes(action):
        return created + offsets.ahead
    return Leaps(call).actual(created)


def _deletes(action: str) -> bool:
    return action not in HARMLESS and not power.can_lapse(action)
