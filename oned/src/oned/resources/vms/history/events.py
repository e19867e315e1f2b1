"""Marks the start and the end of each operation in a VM's log, in a form that programs can read.

An operation's row is deleted when it ends, so only its events show afterwards whether it succeeded.
"""

from enum import StrEnum
from typing import NamedTuple

from oned.model.calls.call import Call

BACKUP = -1
"""The operation ID of a whole backup, from the queue until its data is stored."""

FIREWALL = "firewall"
"""The kind of event for a change of security groups. Only its start is logged."""

CREATION = "create"
"""The kind of event for a new VM: it is queued, done if on hold, or failed if an image has."""

SCHEDULE = "schedule"
"""The kind of event for a refused scheduled action, whose ID takes the place of an operation's."""


class Stage(StrEnum):
    """What has happened to an operation."""

    STARTED = "started"
    CANCELLING = "cancelling"
    """``recover --failure`` has asked it to fail."""

    QUEUED = "queued"
    """It has ended by leaving the VM to the scheduler."""

    DONE = "done"
    FAILED = "failed"
    CANCELLED = "cancelled"
    SUPERSEDED = "superseded"
    """Another operation has taken its place."""

    REFUSED = "refused"
    """The leader could not begin it for a schedule or a backup job."""


class Event(NamedTuple):
    """A stage of an operation.

    Attributes:
        operation: its ID; 0 if it has no steps, and so starts and ends in one log entry.
        method: the API method with which the user ``uid`` started or recovered it; otherwise "".
    """

    operation: int
    kind: str
    stage: Stage
    method: str = ""
    uid: int = -1

    def requested_by(self, call: Call) -> Event:
        """Return a copy that names the call's method and user."""
        return self._replace(method=call.method, uid=call.caller.uid)


UNQUEUED = Event(0, "queue", Stage.DONE)
"""The VM no longer waits for the scheduler."""
