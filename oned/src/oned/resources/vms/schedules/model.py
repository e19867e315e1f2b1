"""The rows of scheduled actions. A VM's body has only their ids."""

from enum import IntEnum
from typing import NamedTuple

from oned.base import time_zones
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
        days: DAYS. Unless the series follows UTC, its time zone and one local time of the series
            come next, as in ``1,5@Europe/Madrid@1916424000``. ``time`` cannot supply that local
            time, because the clocks may skip it on the day of the next run.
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
    def listed_days(self) -> str:
        """The value of DAYS, such as "1,5"."""
        return self.days.partition("@")[0]

    @property
    def time_zone(self) -> str:
        """The name of the time zone whose days and hours the series keeps."""
        return self.days.split("@")[1] if "@" in self.days else time_zones.DEFAULT

    @property
    def local_time(self) -> int:
        """The local time of one run, from which those of the others are counted."""
        return int(self.days.split("@")[2]) if "@" in self.days else self.time

    def in_zone(self, name: str, local_time: int | None = None) -> ScheduledAction:
        """Return a copy whose series keeps the days and hours of the time zone ``name``.

        ``local_time`` is by default that of the next run. An action that runs once, or every hour,
        needs no zone.
        """
        days = self.listed_days
        is_each_hour = self.period == Repeat.HOURLY and days.lstrip("0") == "1"
        if name == time_zones.DEFAULT or self.period == Repeat.NONE or is_each_hour:
            return self._replace(days=days)
        if local_time is None:
            local_time = time_zones.to_local(name, self.time)
        return self._replace(days=f"{days}@{name}@{local_time}")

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
            "DAYS": self.listed_days,
            "END_TYPE": self.end_type,
            "END_VALUE": self.end_value,
            "DONE": self.done,
            "MESSAGE": self.message,
            "WARNING": self.warning,
        }
        if self.time_zone != time_zones.DEFAULT:
            fields["TIME_ZONE"] = self.time_zone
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
