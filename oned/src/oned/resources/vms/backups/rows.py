"""Stores a row for each backup that waits or runs. A VM has at most one.

A backup job lists its VMs by status: outdated, backing up, updated or failed. These lists change
together with the rows. A job's backup is *deferred* while another backup has the VM's row.
"""

from typing import NamedTuple

from oned.model.access.callers import Caller
from oned.model.calls.draft import Draft
from oned.model.calls.failures import dated
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.resources.vm_sets.backupjobs.model import VMS, BackupJob
from oned.resources.vms.backups import moves
from oned.resources.vms.history import events, transitions
from oned.resources.vms.model import Vm


class Backup(NamedTuple):
    """One backup of a VM.

    Attributes:
        datastore: as it was asked for; an increment goes to that of its chain.
        reset: 1 to begin a new chain.
        job: its backup job, or -1.
        turn: lower ones start first, among those of the same priority.
        interruptions: how often another operation has made it start again.
        image: -1 while it waits. Then ``host`` has its staging directory.
        label: its name on hosts and in the repository.
        reserved_mb: the part of the image's size that is an estimate for this backup.
    """

    vm: int
    datastore: int
    reset: int = 0
    job: int = -1
    turn: int = 0
    interruptions: int = 0
    image: int = -1
    host: int = -1
    label: str = ""
    reserved_mb: int = 0

    @property
    def is_waiting(self) -> bool:
        return self.image < 0

    def waiting(self) -> Backup:
        """Return a copy in the waiting state, without image, host, label and reserved size."""
        return self._replace(image=-1, host=-1, label="", reserved_mb=0)


BACKUPS = Table("vm_backups", Backup, has_counter=True, shared=False)


class Deferred(NamedTuple):
    """A job's backup that is queued when the VM's present one ends. See ``Backup``."""

    vm: int
    job: int
    datastore: int
    reset: int
    turn: int


DEFERRED = Table("backups_deferred", Deferred, key=2, level=Level.SAFE_DEFAULTS, shared=False)


class Requester(NamedTuple):
    """Who has asked for a VM's backup. KEEP_LAST deletes nothing that this user may not."""

    vm: int
    uid: int
    egid: int


REQUESTERS = Table("backup_requesters", Requester, shared=False)


class Failures(NamedTuple):
    """How many of a VM's backups have failed since its last good one, and why the last did."""

    vm: int
    attempts: int
    message: str


FAILURES = Table("backup_failures", Failures, shared=False)
MESSAGE_LENGTH = 1000


def set_requester(draft: Draft, vm: int, caller: Caller) -> None:
    """Store who asked for a VM's backup."""
    draft.put(REQUESTERS, Requester(vm, caller.uid, caller.egid))


def put(draft: Draft, backup: Backup) -> None:
    """Store the row of a waiting or running backup, and update the VM's status in its job.

    It replaces a waiting one. If that is another job's, it is deferred.
    """
    former = draft.get(BACKUPS, backup.vm)
    if former and former.job not in (-1, backup.job):
        defer(draft, former)
    draft.put(BACKUPS, backup)
    if job := _job(draft, backup):
        (job.outdated_vms if backup.is_waiting else job.backing_up_vms).add(backup.vm)


def defer(draft: Draft, backup: Backup) -> bool:
    """Let a job's waiting backup follow the VM's other one. False if the level is too low."""
    if not draft.call.has(DEFERRED.level):
        return False
    row = Deferred(backup.vm, backup.job, backup.datastore, backup.reset, backup.turn)
    draft.put(DEFERRED, row)
    draft.edit(BackupJob, backup.job).outdated_vms.add(backup.vm)
    return True


def drop_deferred(draft: Draft, vm: int, job: int) -> None:
    """Delete a job's deferred backup of a VM, if there is one."""
    if draft.call.has(DEFERRED.level) and draft.get(DEFERRED, vm, job):
        draft.delete(DEFERRED, vm, job)


def end(draft: Draft, backup: Backup, error: str | None) -> None:
    """Delete a backup's row, and record the outcome in its job, the VM's log and failure count.

    ``error`` is "" after a success. None means that it was cancelled, which records no outcome.
    """
    _delete(draft, backup.vm)
    _log_end(draft, backup, error)
    if error:
        _count_failure(draft, backup, error)
    elif error is not None:
        _forget_failures(draft, backup.vm)
    if (job := _job(draft, backup)) and error is not None:
        record(draft, job, backup.vm, error)


def _log_end(draft: Draft, backup: Backup, error: str | None) -> None:
    """Write a backup's outcome to the log of its VM, if that exists. ``error`` is as in ``end``."""
    if vm := Vm.load(draft.call.reader, backup.vm):
        stages = {"": events.Stage.DONE, None: events.Stage.CANCELLED}
        stage = stages.get(error, events.Stage.FAILED)
        result = {"": "is complete", None: "was cancelled"}.get(error, f"has failed: {error}")
        event = events.Event(events.BACKUP, "backup", stage)
        transitions.log(draft, vm, "I", f"The backup {result}", event)


def concerns(draft: Draft, backup: Backup, vm: Vm) -> bool:
    """Return True unless the backup is of a job that merely names the VM, without a claim on it."""
    return backup.job in (-1, vm.backups.job) or draft.edit(BackupJob, backup.job).covers_all


def _count_failure(draft: Draft, backup: Backup, error: str) -> None:
    """Increment the VM's count of failed backups, and store the error.

    Does nothing if the VM has ended or is not in the backup's job.
    """
    vm = Vm.load(draft.call.reader, backup.vm)
    if vm and vm.lifecycle_state.exists and concerns(draft, backup, vm):
        attempts = former.attempts if (former := draft.get(FAILURES, vm.oid)) else 0
        draft.put(FAILURES, Failures(vm.oid, attempts + 1, error[:MESSAGE_LENGTH]))


def _forget_failures(draft: Draft, vm: int) -> None:
    """Delete the row that counts a VM's failed backups, if there is one."""
    if draft.get(FAILURES, vm):
        draft.delete(FAILURES, vm)


def record(draft: Draft, job: BackupJob, vm: int, error: str) -> None:
    """Add a VM to the job's updated VMs, or to its failed ones if ``error`` is not empty.

    Also update the duration of the job's last run, and write any error into the job's ERROR.
    """
    now = draft.call.now
    listed = job.error_vms if error else job.updated_vms
    listed.add(vm)
    if len(listed) > VMS.most:  # The row of a job for all VMs must not grow with the cloud.
        listed.remove(min(listed))
    job.last_backup_duration = max(now - job.last_backup_time, 0)
    if error:
        job.template.set("ERROR", dated(f"VM {vm}: {error}", now))


def leave(draft: Draft, job: BackupJob, vm: int) -> None:
    """Remove a VM from a job's status lists, and delete the job's waiting backup of that VM.

    A backup that has begun continues, but no longer belongs to the job.
    """
    job.forget(vm)
    drop_deferred(draft, vm, job.oid)
    if (backup := draft.get(BACKUPS, vm)) and backup.job == job.oid:
        if backup.is_waiting:
            _delete(draft, vm)
        else:
            draft.put(BACKUPS, backup._replace(job=-1))


def release(draft: Draft, vm: Vm) -> None:
    """Remove a terminated VM from its backup job, and delete its count of failed backups.

    A backup that the job has queued for the VM is deleted too.
    """
    _forget_failures(draft, vm.oid)
    moves.settle(draft, vm)
    if vm.backups.job >= 0 and BackupJob.load(draft.call.reader, vm.backups.job):
        leave(draft, job := draft.edit(BackupJob, vm.backups.job), vm.oid)
        job.template.set("BACKUP_VMS", VMS.format(tuple(it for it in job.vms if it != vm.oid)))
        vm.backups = vm.backups.configured(BACKUP_JOB_ID="")


def _delete(draft: Draft, vm: int) -> None:
    """Delete the rows of a VM's backup and of its requester, and queue a deferred one."""
    draft.delete(BACKUPS, vm)
    if draft.get(REQUESTERS, vm):
        draft.delete(REQUESTERS, vm)
    if draft.call.has(DEFERRED.level) and (deferred := draft.find(DEFERRED, vm=vm)):
        first = min(deferred, key=lambda each: each.turn)
        draft.delete(DEFERRED, vm, first.job)
        draft.put(BACKUPS, Backup(vm, first.datastore, first.reset, first.job, first.turn))


def _job(draft: Draft, backup: Backup) -> BackupJob | None:
    """Remove the VM from the status lists of the backup's job, and return the job for editing.

    Returns None if the backup has no job.
    """
    if backup.job < 0:
        return None
    job = draft.edit(BackupJob, backup.job)
    job.forget(backup.vm)
    return job
