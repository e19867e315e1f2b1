"""The VMs of a backup job, and its runs."""

from __future__ import annotations

from collections.abc import Iterable

from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, internal_error
from oned.model.common import checks
from oned.model.pools import objects
from oned.resources.backupjobs.attributes import DATASTORE_ID
from oned.resources.backupjobs.model import VMS, BackupJob
from oned.resources.datastores import Datastore
from oned.resources.vms import backup_queue
from oned.resources.vms.backups import rows
from oned.resources.vms.backups.rows import BACKUPS, Backup
from oned.resources.vms.model import Vm
from oned.template import Template


def follow(draft: Draft, job: BackupJob, former: Template) -> None:
    """Add and remove VMs after a change of the template, if the caller may use what it names."""
    call, before = draft.call, VMS.read(former.get("BACKUP_VMS"), ())
    for oid in sorted(set(job.vms) - set(before)):
        # Clients create jobs before their VMs. Each backup checks the rights of the job's owner.
        if call.caller.uid == job.uid and not objects.exists(call.reader, Vm.KIND, oid):
            continue
        _join(draft, job, oid)
    leave(draft, job, set(before) - set(job.vms))
    if job.template.get("DATASTORE_ID") != former.get("DATASTORE_ID"):
        if found := Datastore.load(call.reader, _datastore(job)):
            call.authorize(needs(Right.USE, found, Datastore.KIND))
            if not found.is_backup:
                raise action_error("DATASTORE_ID: Datastore needs to be of type BACKUP")


def leave(draft: Draft, job: BackupJob, vms: Iterable[int]) -> None:
    """Take VMs out of a job. Their backups that have begun continue."""
    for oid in sorted(vms):
        rows.leave(draft, job, oid)
        if (vm := Vm.load(draft.call.reader, oid)) and vm.backups.job == job.oid:
            draft.update(vm).backups = vm.backups.without_chain().configured(BACKUP_JOB_ID="")


def run(draft: Draft, job: BackupJob) -> None:
    """Queue the backups of all VMs. Those that have ended leave the job."""
    if job.is_running:
        raise action_error("Unable to execute Backup Job, pending backups in progress")
    found = Vm.load_all(draft.call.reader, job.vms)
    if ended := {vm.oid for vm in found if not vm.lifecycle_state.exists}:
        leave(draft, job, ended)
        job.template.set("BACKUP_VMS", VMS.format(tuple(it for it in job.vms if it not in ended)))
    job.updated_vms, job.last_backup_time = set(), draft.call.now
    _enqueue(draft, job, job.vms)


def retry(draft: Draft, job: BackupJob) -> None:
    _enqueue(draft, job, [oid for oid in job.vms if oid in job.error_vms])


def cancel(draft: Draft, job: BackupJob) -> None:
    for oid in sorted(job.outdated_vms | job.backing_up_vms):
        if (backup := draft.get(BACKUPS, oid)) and backup.job == job.oid:
            backup_queue.cancel(draft, backup)
    job.outdated_vms, job.backing_up_vms = set(), set()


def _join(draft: Draft, job: BackupJob, oid: int) -> None:
    call = draft.call
    if call.caller.is_admin and not objects.exists(call.reader, Vm.KIND, oid):
        return
    vm = draft.update(call.load_authorized(Vm, oid, Right.MANAGE, lock=False))
    if vm.backups.job not in (-1, job.oid):
        raise internal_error(
            f"Unable to add VM {oid} to Backup Job {job.oid}. It's already in Backup Job"
            f" {vm.backups.job}"
        )
    vm.backups = vm.backups.configured(BACKUP_JOB_ID=job.oid)


def _enqueue(draft: Draft, job: BackupJob, vms: Iterable[int]) -> None:
    job.error_vms = set()
    job.template.remove("ERROR")
    reset = int(checks.is_yes(job.template, "RESET"))
    for oid in vms:
        if draft.get(BACKUPS, oid):
            rows.record(draft, job, oid, "Another backup of it is in progress")
        else:
            rows.put(
                draft, Backup(oid, _datastore(job), reset, job.oid, draft.new_id(BACKUPS.name))
            )


def _datastore(job: BackupJob) -> int:
    return DATASTORE_ID.read(job.template.get("DATASTORE_ID"), -1)
