"""Console forms that add and delete a VM's scheduled actions."""

from collections.abc import Iterator
from datetime import datetime

from oned.base import time_zones
from oned.console.forms.base import FORMS, ApiCall
from oned.console.forms.fields import Field, Option, declared
from oned.console.forms.vm_base import VmForm, as_vector, backup_datastore
from oned.console.forms.vm_power import action_warning
from oned.console.forms.vm_snapshots import disk_field
from oned.resources.vms.attributes.schedules import BACKUP, NAME, SCHEMA, SNAPSHOT_ACTIONS
from oned.resources.vms.schedules.model import End, Repeat
from oned.template import types

_HOUR = 3600
_FIRST = "poweroff"
_REPEATS = {
    "": "Once",
    "hour": "Every hour",
    "day": "Every day",
    "week": "Every week",
    "month": "Every month",
}


class Schedule(VmForm):
    NAME = "vm-schedule"
    TITLE = "Schedule action"
    EDITS = False
    VECTOR = "SCHED_ACTION"

    @property
    def _action(self) -> str:
        """The currently selected action, not yet validated; "poweroff" by default."""
        return self.typed.get("ACTION", _FIRST)

    def fields(self) -> Iterator[Field]:
        """Ask for the action, its datastore or disk if needed, its time and its repetition."""
        kind = declared(SCHEMA, "ACTION")
        now = self.viewer.services.now()
        assert isinstance(kind, types.Choice)
        offered = [
            action for action in kind.words if "snapshot_id" not in SNAPSHOT_ACTIONS.get(action, ())
        ]
        options = [Option(action, FORMS[f"vm-{action}"].TITLE) for action in offered]
        options.sort(key=lambda option: option.label)
        yield Field("ACTION", "Action", kind, _FIRST, is_required=True, options=options)
        if self._action == BACKUP:
            yield backup_datastore(self.viewer)
        if "disk_id" in SNAPSHOT_ACTIONS.get(self._action, ()):
            yield disk_field(self)
        later = str(now - now % _HOUR + 2 * _HOUR)
        yield Field("TIME", "Time", types.Integer(), later, is_required=True, control="time")
        repeats = [Option(*repeat) for repeat in _REPEATS.items()]
        hint = f"Repeats keep their days and hours in {self.time_zone}."
        yield Field("REPEAT", "Repeat", types.Choice(*_REPEATS), hint=hint, options=repeats)

    def warning(self) -> str:
        """Return the chosen action's own warning, adapted to scheduling; "" if it has none."""
        warning = action_warning(self.viewer, self.values["ACTION"] or _FIRST)
        return warning and f"At that time, nobody is asked again. {warning}"

    def call(self) -> ApiCall:
        """Build the call that adds the scheduled action to the VM."""
        action = self.given("ACTION", "TIME") | self._series()
        if arguments := self.values.get("DATASTORE_ID") or self.values.get("DISK_ID"):
            action["ARGS"] = arguments
        return ApiCall("one.vm.schedadd", self.id, as_vector(NAME, action))

    def _series(self) -> dict[str, str]:
        """Return the SCHED_ACTION items for the chosen repetition; {} for "Once"."""
        if not self.values["REPEAT"]:
            return {}
        first = datetime.fromtimestamp(self.number("TIME"), time_zones.load(self.time_zone))
        period, days = {
            "hour": (Repeat.HOURLY, "1"),
            "day": (Repeat.WEEKLY, "0,1,2,3,4,5,6"),
            "week": (Repeat.WEEKLY, str(first.isoweekday() % 7)),
            "month": (Repeat.MONTHLY, str(first.day)),
        }[self.values["REPEAT"]]
        return {
            "REPEAT": f"{period:d}",
            "DAYS": days,
            "END_TYPE": f"{End.NEVER:d}",
            "TIME_ZONE": self.time_zone,
        }


class Unschedule(VmForm):
    NAME = "vm-unschedule"
    TITLE = "Delete"
    WARNING = "The action will not run again."

    def call(self) -> ApiCall:
        """Build the call that deletes the VM's scheduled action with the ID ``self.item``."""
        return ApiCall("one.vm.scheddelete", self.id, self.item)
