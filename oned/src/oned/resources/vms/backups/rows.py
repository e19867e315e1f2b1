"""The backups that wait or run. A VM has at most one. Its job's lists change with it."""

from __future__ import annotations

from typing import NamedTuple

from oned.model.access.callers import Caller
from oned.model.calls.draft import Draft
from oned.model.calls.failures import dated
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.resources.vm_sets.backupjobs.model import VMS, BackupJob
from oned.resources.vms.backups import moves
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
        return self._replace(image=-1, host=-1, label="", reserved_mb=0)


BACKUPS = Table("vm_backups", Backup, level=Level.OPERATIONS, has_counter=True, shared=False)


class Requester(NamedTuple):
    """Who has asked for a VM's backup. KEEP_LAST deletes nothing that this user may not."""

    vm: int
    uid: int
    egid: int


REQUESTERS = Table("backup_requesters", Requester, level=Level.SAFEGUARDS, shared=False)


class Failures(NamedTuple):
    """How many of a VM's backups have failed since its last good one, and why the last did."""

    vm: int
    attempts: int
    message: str


FAILURES = Table("backup_failures", Failures, level=Level.SHARED_FAULTS, shared=False)
MESSAGE_LENGTH = 1000


def set_requester(draft: Draft, vm: int, caller: Caller) -> None:
    if draft.call.has(REQUESTERS.level):
        draft.put(REQUESTERS, Requester(vm, caller.uid, caller.egid))


def put(draft: Draft, backup: Backup) -> None:
    """Store a backup that waits or runs."""
    draft.put(BACKUPS, backup)
    if job := _job(draft, backup):
        (job.outdated_vms if backup.is_waiting else job.backing_up_vms).add(backup.vm)


def end(draft: Draft, backup: Backup, error: str | None) -> None:
    """Delete a backup's row. ``error`` is empty after a success, and None if it was cancelled."""
    _delete(draft, backup.vm)
    if error:
        _count_failure(draft, backup, error)
    elif error is not None:
        _forget_failures(draft, backup.vm)
    if (job := _job(draft, backup)) and error is not None:
        record(draft, job, backup.vm, error)


def _count_failure(draft: Draft, backup: Backup, error: str) -> None:
    """Record a failure, unless the VM has ended or the job is not its own."""
    vm = Vm.load(draft.call.reader, backup.vm) if draft.call.has(FAILURES.level) else None
    if vm and vm.lifecycle_state.exists and backup.job in (-1, vm.backups.job):
        attempts = former.attempts if (former := draft.get(FAILURES, vm.oid)) else 0
        draft.put(FAILURES, Failures(vm.oid, attempts + 1, error[:MESSAGE_LENGTH]))


def _forget_failures(draft: Draft, vm: int) -> None:
    if draft.get(FAILURES, vm):
        draft.delete(FAILURES, vm)


def record(draft: Draft, job: BackupJob, vm: int, error: str) -> None:
    """Show in a job how the backup of one of its VMs has ended."""
    now = draft.call.now
    (job.error_vms if error else job.updated_vms).add(vm)
    job.last_backup_duration = max(now - job.last_backup_time, 0)
    if error:
        job.template.set("ERROR", dated(f"VM {vm}: {error}", now))


def leave(draft: Draft, job: BackupJob, vm: int) -> None:
    """Take a VM out of a job's lists and queue. A backup that has begun continues."""
    job.forget(vm)
    if (backup := draft.get(BACKUPS, vm)) and backup.job == job.oid:
        if backup.is_waiting:
            _delete(draft, vm)
        else:
            draft.put(BACKUPS, backup._replace(job=-1))


def release(draft: Draft, vm: Vm) -> None:
    """Take a VM that ends out of its job, and forget its failed backups."""
    _forget_failures(draft, vm.oid)
    moves.settle(draft, vm)
    if vm.backups.job >= 0 and BackupJob.load(draft.call.reader, vm.backups.job):
        leave(draft, job := draft.edit(BackupJob, vm.backups.job), vm.oid)
        job.template.set("BACKUP_VMS", VMS.format(tuple(it for it in job.vms if it != vm.oid)))
        vm.backups = vm.backups.configured(BACKUP_JOB_ID="")


def _delete(draft: Draft, vm: int) -> None:
    draft.delete(BACKUPS, vm)
    if draft.get(REQUESTERS, vm):
        draft.delete(REQUESTERS, vm)


def _job(draft: Draft, backup: Backup) -> BackupJob | None:
    if backup.job < 0:
        return None
    job = draft.edit(BackupJob, backup.job)
    job.forget(backup.vm)
    return job
