"""The rows of scheduled actions. A VM's body has only their ids."""

from enum import IntEnum
from typing import NamedTuple

from oned.model.pools import xml
from oned.model.pools.paths import BodyFields
from oned.model.tables.entry import Reader
from oned.model.tables.table import Table
from oned.resources.vms.model import Vm

OWNER = -1
"""As ``uid``: the VM's owner when the action is due."""


class Repeat(IntEnum):
    NONE = -1
    WEEKLY = 0
    MONTHLY = 1
    YEARLY = 2
    HOURLY = 3


class End(IntEnum):
    NONE = -1
    NEVER = 0
    COUNT = 1
    DATE = 2


class ScheduledAction(NamedTuple):
    """The fields of OpenNebula's SCHED_ACTION, and the user who runs it.

    Attributes:
        time: of the next run.
        period: a ``Repeat``.
        end_value: the runs that are left, or the latest time of a run.
        done: the time of the last run.
        message: why it was last refused.
        egid: the group to which the user's session was limited, or -1.
    """

    vm: int
    id: int
    action: str = ""
    args: str = ""
    time: int = -1
    period: int = -1
    days: str = ""
    end_type: int = -1
    end_value: int = -1
    done: int = -1
    message: str = ""
    warning: int = 0
    uid: int = OWNER
    egid: int = -1

    @property
    def is_pending(self) -> bool:
        """Whether the action has a run ahead: ``time`` is after its last run, and it has not
        ended.
        """
        has_ended = (self.end_type == End.COUNT and self.end_value <= 0) or (
            self.end_type == End.DATE and self.end_value < self.time
        )
        return self.time > self.done and (self.period == Repeat.NONE or not has_ended)

    def is_due(self, now: int) -> bool:
        return self.is_pending and self.time <= now

    @property
    def title(self) -> str:
        """The action's name for log messages, such as "scheduled action 3 (poweroff)"."""
        return f"scheduled action {self.id} ({self.action})"

    def to_xml(self, parent: str = "VM") -> str:
        """Return the SCHED_ACTION element. ``parent`` is the type of the object that has it."""
        fields = {
            "ID": self.id,
            "PARENT_ID": self.vm,
            "TYPE": parent,
            "ACTION": self.action,
            "ARGS": self.args,
            "TIME": self.time,
            "REPEAT": self.period,
            "DAYS": self.days,
            "END_TYPE": self.end_type,
            "END_VALUE": self.end_value,
            "DONE": self.done,
            "MESSAGE": self.message,
            "WARNING": self.warning,
        }
        return xml.record("SCHED_ACTION", fields)


SCHEDULES = Table(
    "scheduled_actions",
    ScheduledAction,
    key=2,
    has_counter=True,
    shared=False,
)
JOB_SCHEDULES = Table("backupjob_schedules", ScheduledAction, key=2, shared=False)
"""Those of backup jobs: ``vm`` is the job. Their ids come from the counter of ``SCHEDULES``."""

_LISTED = BodyFields(Vm.KIND, "SCHED_ACTIONS")


def to_xml(reader: Reader, oid: int, body: str) -> str:
    """Return the SCHED_ACTION elements of the VM ``oid``.

    ``body`` is the VM's stored XML. If that lists no actions, return "" without a query.
    """
    if not _LISTED.read(body)[0]:
        return ""
    return "".join(row.to_xml() for row in SCHEDULES.find(reader, vm=oid))
