"""Console forms that create, edit, schedule and run backup jobs. Each makes a single API call."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import replace

from oned.base import time_zones
from oned.console import backup_facts
from oned.console.backup_facts import VmFacts
from oned.console.backup_obstacles import Obstacles
from oned.console.forms.base import ApiCall, Form
from oned.console.forms.common import free_name, name_field
from oned.console.forms.fields import Field, Option, PartialOptions, Refused, options_of
from oned.console.forms.vm_backups import setting_fields
from oned.console.forms.vm_base import as_vector, backup_datastore
from oned.console.names import Names
from oned.console.viewer import catch_up
from oned.console.views.pools import POOLS
from oned.model.access.permissions import Right
from oned.model.calls import failures
from oned.model.common.verbs import APPEND
from oned.resources.settings.backup_settings import FIELDS, Backups
from oned.resources.vm_sets.backupjobs.model import ALL, VMS, BackupJob
from oned.resources.vms.attributes import schedules
from oned.resources.vms.schedules.model import JOB_SCHEDULES, End, Repeat
from oned.template import Vector, types

_CLOCK = re.compile("([01][0-9]|2[0-3]):([0-5][0-9])")
_NEW = "new"
_TIME = Field(
    "TIME",
    "Every day at",
    default="02:00",
    is_required=True,
    control="daytime",
    supplies=(schedules.NAME,),
)


def _daily_schedule(form: Form) -> dict[str, str]:
    """Return the SCHED_ACTION items for a daily run at the form's TIME, in the user's time zone.

    The first run is in the future. Raises ``Refused`` if the answer is not a time of day.
    """
    if not _CLOCK.fullmatch(time_of_day := form.values["TIME"]):
        raise Refused("TIME", "Enter a time of day, such as 02:00")
    first = time_zones.next_local(form.time_zone, time_of_day, form.viewer.services.now() + 1)
    return {
        "TIME": str(time_zones.to_instant(form.time_zone, first)),
        "TIME_OF_DAY": time_of_day,
        "TIME_ZONE": form.time_zone,
        "REPEAT": f"{Repeat.WEEKLY:d}",
        "DAYS": "0,1,2,3,4,5,6",
        "END_TYPE": f"{End.NEVER:d}",
    }


def _time_note(form: Form) -> str:
    """Return the sentence that gives the form's TIME and the zone that it follows."""
    return f"It runs at {form.values['TIME']} {form.time_zone}, all year round."


class _ChoosesVms(Form):
    """Base of the forms that put VMs into a job.

    Attributes:
        job: the job as it is stored, or a blank one with the proposed settings.
        joining: the visible VMs that are chosen and not yet in the job, by ID.
    """

    job: BackupJob
    joining: Mapping[int, VmFacts]

    async def load(self) -> None:
        """Load the job, and the VMs that would join it."""
        self.job = await self._load_job()
        visible = await Names(self.viewer).visible("vm", self._new_ids())
        self.joining = await backup_facts.of_vms(self.viewer, sorted(visible))

    async def _load_job(self) -> BackupJob:
        """Return the job that the VMs would join: by default a blank one that keeps 7 backups."""
        job = BackupJob(name="")
        job.template.set("KEEP_LAST", "7")
        return job

    def _new_ids(self) -> list[int]:
        """Return the IDs of the chosen VMs that the job does not list yet."""
        members = set(self.job.vms)
        return [oid for oid in VMS.read(self.typed.get("BACKUP_VMS", ""), ()) if oid not in members]

    def _vm_fields(self) -> Iterator[Field]:
        """Ask whether the job covers all VMs, and otherwise which."""
        hint = "All that the job's owner may manage, also those that are created later."
        default = types.BOOLEAN.format(self.job.covers_all)
        yield Field("ALL_VMS", "All VMs", types.BOOLEAN, default, hint)
        if not types.BOOLEAN.read(self.typed.get("ALL_VMS", default), False):
            yield self._vms_field()

    def _vms_field(self) -> Field:
        """Build the field with a checkbox for each of the job's VMs, and for the newest others."""
        listed = options_of(self.viewer, *POOLS["vms"].method, is_stored=True)
        names = Names(self.viewer)
        labels = {int(option.value): option.label for option in listed}
        options = [
            Option(str(oid), labels.get(oid) or f"{names.of('vm', oid) or 'Unknown'} · #{oid}")
            for oid in dict.fromkeys((*self.job.vms, *labels, *self.joining))
        ]
        hint = "VMs that are created later are not included until you add them."
        if isinstance(listed, PartialOptions):
            hint += " To add older VMs, select them in the list of VMs, and choose Back up nightly."
        return Field(
            "BACKUP_VMS",
            "VMs",
            VMS,
            VMS.format(self.job.vms),
            hint,
            is_required=True,
            options=options,
            control="several",
        )

    def _setting_fields(self) -> Iterator[Field]:
        """Ask for the job's datastore and backup settings."""
        datastore = backup_datastore(self.viewer, self.job.template.get("DATASTORE_ID"))
        yield replace(datastore, supplies=())
        yield from setting_fields(self.job.settings, of_job=True)

    def _check_choices(self) -> None:
        """Raise ``Refused`` if a newly chosen VM or the datastore is missing or not visible.

        The API accepts IDs that do not exist, but each run would fail.
        """
        if unknown := set(self._new_ids()) - self.joining.keys():
            raise Refused("BACKUP_VMS", f"There is no VM #{min(unknown)} that you may use")
        is_asked = "DATASTORE_ID" in self.asked
        if is_asked and not Names(self.viewer).of("datastore", self.number("DATASTORE_ID")):
            raise Refused("DATASTORE_ID", "There is no such datastore that you may use")

    def warning(self) -> str:
        """Return a warning if existing backups come under a new limit, or else ""."""
        former = Backups(self.job.settings).keep_last
        kept = self.number("KEEP_LAST") if "KEEP_LAST" in self.asked else former
        is_lowered = self.job.oid >= 0 and not 0 < former <= kept
        if kept > 0 and (is_lowered or any(vm.images for vm in self.joining.values())):
            return (
                f"Each run deletes all but the last {kept:,} of this job's backups of a VM, which"
                " may include some that exist now."
            )
        return ""

    async def forecast(self, _call: ApiCall) -> list[str]:
        """Return notes on the time of the runs, and on what changes for the joining VMs."""
        notes = [_time_note(self)] if "TIME" in self.asked else []
        if self.joining and self.job.oid >= 0 and self.job.uid != self.viewer.uid:
            notes.append(f"It fails for VMs that its owner, {self.job.uname}, may not manage.")
        leaving = [oid for oid, vm in self.joining.items() if vm.job not in (-1, self.job.oid)]
        if names := await Names(self.viewer).summary("vm", leaving):
            notes.append(f"This takes {names} from a job whose owner has lost access.")
        return notes


class CreateJob(_ChoosesVms):
    NAME = "backupjob-create"
    TITLE = "Add backup job"
    EDITS = False

    def fields(self) -> Iterator[Field]:
        """Ask for the job's name, time of day, VMs, datastore and settings."""
        yield name_field(free_name(self.viewer, BackupJob.KIND, "nightly"))
        yield _TIME
        yield from self._vm_fields()
        yield from self._setting_fields()

    def call(self) -> ApiCall:
        """Build the call that creates the job with its daily schedule."""
        template = self.template("NAME", "BACKUP_VMS", "DATASTORE_ID", *FIELDS)
        if self.flag("ALL_VMS"):
            template.set("BACKUP_VMS", ALL)
        template.add(schedules.NAME, Vector(_daily_schedule(self)))
        self._check_choices()
        return ApiCall("one.backupjob.allocate", template.to_text())


class AddVms(CreateJob):
    """Puts the VMs that the page passes as BACKUP_VMS into a new job or an existing one."""

    NAME = "backupjob-add-vms"
    TITLE = "Back up nightly"

    @property
    def _is_new(self) -> bool:
        """Whether the user has chosen a new job, which is the default."""
        return self.typed.get("JOB", _NEW) == _NEW

    async def _load_job(self) -> BackupJob:
        """Return the chosen job, or a blank one. Raise ``Failure`` if this server may be behind."""
        if self._is_new:
            return await super()._load_job()
        if not await catch_up(self.viewer.api):  # An old list of VMs would be written back.
            raise failures.transient(failures.NO_LEADER)
        oid = types.Integer().read(self.typed["JOB"], -1)
        if not Names(self.viewer).of("backupjob", oid):
            raise Refused("JOB", "There is no such backup job that you may use")
        return self.viewer.call().load_authorized(BackupJob, oid, Right.USE, lock=False)

    def _vm_fields(self) -> Iterator[Field]:
        """Yield the hidden field that holds the VMs' IDs."""
        yield Field("BACKUP_VMS", "VMs", VMS, is_required=True, control="hidden")

    def fields(self) -> Iterator[Field]:
        """Ask for the job, and for its settings if it is new."""
        jobs = options_of(self.viewer, "one.backupjobpool.info", is_stored=True)
        options = [Option(_NEW, "A new job"), *jobs]
        yield Field("JOB", "Backup job", is_required=True, options=options)
        yield from super().fields() if self._is_new else self._vm_fields()

    def notes(self) -> list[str]:
        """Return a note if the chosen existing job cannot run, or has no schedule."""
        if not self._is_new and (obstacle := Obstacles(self.viewer.call()).of_job(self.job)):
            return [f"This job's backups would be refused. {obstacle}"]
        if self._is_new or backup_facts.next_run(self.viewer.call(), self.job):
            return []
        return ["This job is not scheduled. Choose Set time on its page."]

    def call(self) -> ApiCall:
        """Build the call that creates the job, or appends the VMs to the chosen one."""
        if self._is_new:
            return super().call()
        if self.job.covers_all:
            raise Refused("JOB", "This job already covers all VMs that its owner may manage")
        self._check_choices()
        members = VMS.format((*self.job.vms, *self.joining))
        return ApiCall("one.backupjob.update", self.job.oid, f'BACKUP_VMS="{members}"', APPEND)


class EditJob(_ChoosesVms):
    NAME = "backupjob-edit"
    TITLE = "Edit backup job"

    async def _load_job(self) -> BackupJob:
        """Return the job ``self.id``. Raise ``Failure`` unless the user may manage it."""
        return self.viewer.call().load_authorized(BackupJob, self.id, Right.MANAGE)

    def fields(self) -> Iterator[Field]:
        """Ask for the job's VMs, datastore and settings."""
        yield from self._vm_fields()
        yield from self._setting_fields()

    def call(self) -> ApiCall:
        """Build the call that merges the datastore and the changed answers into the job."""
        template = self.template("DATASTORE_ID")
        for name in FIELDS.keys() & self.changed:
            template.set(name, self.values[name])  # An empty one returns the setting to the VMs.
        if {"ALL_VMS", "BACKUP_VMS"}.intersection(self.changed):
            template.set("BACKUP_VMS", ALL if self.flag("ALL_VMS") else self.values["BACKUP_VMS"])
        self._check_choices()
        return ApiCall("one.backupjob.update", self.id, template.to_text(), APPEND)


class SetTime(Form):
    """Replaces the job's schedule ``item`` with a daily one, or adds one if ``item`` is -1."""

    NAME = "backupjob-schedule"
    TITLE = "Set time"
    EDITS = False

    def fields(self) -> Iterator[Field]:
        """Ask for the time of day, prefilled with that of the schedule."""
        call = self.viewer.call()
        call.load_authorized(BackupJob, self.id, Right.MANAGE)
        if action := JOB_SCHEDULES.get(call.reader, self.id, self.item):
            local = time_zones.to_local(self.time_zone, action.time)
            hour, minute = divmod(local % time_zones.DAY // 60, 60)
            hint = "This replaces the schedule with a daily one that never ends."
            yield replace(_TIME, default=f"{hour:02}:{minute:02}", hint=hint)
        else:
            yield _TIME

    async def forecast(self, _call: ApiCall) -> list[str]:
        """Return the note that gives the time and its zone."""
        return [_time_note(self)]

    def call(self) -> ApiCall:
        """Build the call that adds or updates the scheduled action."""
        action = as_vector(schedules.NAME, _daily_schedule(self))
        if self.item < 0:
            return ApiCall("one.backupjob.schedadd", self.id, action)
        return ApiCall("one.backupjob.schedupdate", self.id, self.item, action)


class RemoveSchedule(Form):
    NAME = "backupjob-unschedule"
    TITLE = "Remove schedule"
    WARNING = "The job will no longer back up its VMs at this time."

    def call(self) -> ApiCall:
        """Build the call that deletes the job's scheduled action with the ID ``self.item``."""
        return ApiCall("one.backupjob.scheddelete", self.id, self.item)


class RunJob(Form):
    NAME = "backupjob-run"
    TITLE = "Run now"

    def call(self) -> ApiCall:
        return ApiCall("one.backupjob.backup", self.id)


class RetryJob(Form):
    NAME = "backupjob-retry"
    TITLE = "Retry failed VMs"

    def call(self) -> ApiCall:
        return ApiCall("one.backupjob.retry", self.id)


class CancelRun(Form):
    NAME = "backupjob-cancel"
    TITLE = "Stop this run"
    WARNING = "This cancels the backups that wait or run. Finished ones stay."

    def call(self) -> ApiCall:
        return ApiCall("one.backupjob.cancel", self.id)
