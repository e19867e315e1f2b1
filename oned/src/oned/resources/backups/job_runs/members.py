"""Adds and removes the VMs of a backup job, and queues or cancels their backups."""

from collections.abc import Callable, Collection, Mapping
from functools import cache

from oned.model.access.permissions import Right
from oned.model.calls import tasks
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error, internal_error, not_found
from oned.model.common import checks
from oned.resources.backups.job_runs import endings, survey
from oned.resources.backups.job_runs.survey import Member
from oned.resources.datastores import Datastore
from oned.resources.vm_sets.backupjobs.attributes import DATASTORE_ID
from oned.resources.vm_sets.backupjobs.model import VMS, BackupJob
from oned.resources.vms import callers
from oned.resources.vms.backups import moves, rows
from oned.resources.vms.backups.rows import BACKUPS, Backup
from oned.resources.vms.methods import backup_queue
from oned.resources.vms.model import Vm
from oned.template import Template


def follow(draft: Draft, job: BackupJob, former: Template) -> None:
    """Add and remove the job's VMs by comparing its template with the ``former`` one.

    Refuses a new VM or datastore on which the caller lacks rights.
    """
    call = draft.call
    before = set(VMS.read(former.get("BACKUP_VMS"), ()))
    after = set(job.vms)
    _join(draft, job, after - before)
    leave(draft, job, before - after)
    if job.template.get("DATASTORE_ID") != former.get("DATASTORE_ID"):
        _check_datastore(call, job)


def leave(draft: Draft, job: BackupJob, vms: Collection[int]) -> None:
    """Take VMs out of a job, and drop their queued backups. Running backups continue."""
    for oid in sorted(vms):
        rows.leave(draft, job, oid)
    members = survey.members(draft.call, job, vms)
    moves.request(draft, {oid: vm.size for oid, vm in members.items() if vm.job == job.oid}, -1)


def run(draft: Draft, job: BackupJob) -> None:
    """Start a run: queue backups of the job's VMs. Refuse if a run is in progress.

    Terminated VMs are removed from the job. Those that cannot be queued are listed in
    ``job.error_vms``.
    """
    if job.is_running:
        raise action_error("Unable to execute Backup Job, pending backups in progress")
    members = survey.members(draft.call, job, job.vms)
    if ended := {oid for oid, vm in members.items() if vm.has_ended}:
        leave(draft, job, ended)
        job.template.set(
            "BACKUP_VMS", VMS.format(tuple(oid for oid in job.vms if oid not in ended))
        )
    job.updated_vms = set()
    job.last_backup_time = draft.call.now
    _enqueue(draft, job, job.vms, members)


def retry(draft: Draft, job: BackupJob) -> None:
    """Queue a new backup for each VM that failed in the job's last run, and reset its errors."""
    failed = [oid for oid in job.vms if oid in job.error_vms]
    _enqueue(draft, job, failed, survey.members(draft.call, job, failed))


def cancel(draft: Draft, job: BackupJob) -> None:
    """Cancel the job's queued and running backups."""
    for oid in sorted(job.outdated_vms | job.backing_up_vms):
        if (backup := draft.get(BACKUPS, oid)) and backup.job == job.oid:
            backup_queue.cancel(draft, backup)
    job.outdated_vms = set()
    job.backing_up_vms = set()
    endings.cancel(draft, job)


def _join(draft: Draft, job: BackupJob, vms: set[int]) -> None:
    """Assign VMs to a job. Refuse one that the caller may not manage, or that another job has.

    Only the job's owner and administrators may name VMs that do not exist yet.
    """
    call = draft.call
    members = survey.members(call, job, vms)
    # Clients create jobs before their VMs. Each run checks the rights of the job's owner.
    if (absent := vms - members.keys()) and call.caller.uid != job.uid and not call.caller.is_admin:
        raise not_found(Vm.KIND.word, min(absent))

    @cache
    def keeps(oid: int) -> Callable[[Member], bool]:
        """Return a predicate that tells whether job ``oid`` still has a claim on a VM.

        It has one if it lists the VM, and its owner may manage the VM.
        """
        if (other := BackupJob.load(call.reader, oid)) is None:
            return lambda _member: False
        listed = set(other.vms)
        refusal_of = _refusals(call, other.uid, other.egid)
        return lambda member: member.header.oid in listed and not refusal_of(member)

    for oid, member in members.items():
        if refusal := member.refusal(call, call.caller):
            raise refusal
        if member.job not in (-1, job.oid) and keeps(member.job)(member):
            raise internal_error(
                f"Unable to add VM {oid} to Backup Job {job.oid}. It's already in Backup Job"
                f" {member.job}",
                attribute="BACKUP_VMS",
                reason=f"VM #{oid} is already in another backup job. Remove it there first",
            )
    moves.request(draft, {oid: vm.size for oid, vm in members.items()}, job.oid)


def _enqueue(
    draft: Draft, job: BackupJob, vms: Collection[int], found: Mapping[int, Member]
) -> None:
    """Queue a backup for each VM ID in ``vms``. ``found`` holds the existing VMs, by ID.

    The job's errors are replaced by those of the VMs that cannot be queued.
    """
    call = draft.call
    egid = callers.group_for(draft.call, job)
    if is_narrowed := egid != job.egid:
        _check_datastore(call, job)
    tasks.begin(draft, tasks.Subject.BACKUPJOB, job.oid)
    job.error_vms = set()
    job.template.remove("ERROR")
    reset = int(checks.is_yes(job.template, "RESET"))
    store = _datastore(job)
    refusal_of = _refusals(call, job.uid, egid)
    errors = dict[int, str]()
    for oid in vms:
        if (member := found.get(oid)) is None:
            errors[oid] = not_found(Vm.KIND.word, oid).text
        # A VM of this job is queued without a check, since that blocks nobody else. If rights are
        # missing, the error appears on the VM when its backup starts.
        elif (is_narrowed or member.job != job.oid) and (refusal := refusal_of(member)):
            errors[oid] = refusal.text
        elif draft.get(BACKUPS, oid):
            errors[oid] = "Another backup of it is in progress"
        else:
            rows.put(draft, Backup(oid, store, reset, job.oid, draft.new_id(BACKUPS.name)))
    if errors:
        job.error_vms = set(errors)
        rows.record(draft, job, *errors.popitem())


def _refusals(call: Call, uid: int, egid: int) -> Callable[[Member], Failure | None]:
    """Return a function that checks whether user ``uid`` may manage a VM.

    That function returns None if so, and otherwise a ``Failure``. ``egid`` limits the user's rights
    to one group, unless it is -1.
    """
    try:
        owner = callers.caller(call, uid, egid)
    except Failure as failure:
        reason = failure
        return lambda _member: reason
    return lambda member: member.refusal(call, owner)


def _check_datastore(call: Call, job: BackupJob) -> None:
    """Refuse the job's datastore if it is not for backups, or the caller may not use it.

    A datastore that does not exist is accepted.
    """
    if datastore := Datastore.load(call.reader, _datastore(job)):
        call.authorize(needs(Right.USE, datastore, Datastore.KIND))
        if not datastore.is_backup:
            raise action_error("DATASTORE_ID: Datastore needs to be of type BACKUP")


def _datastore(job: BackupJob) -> int:
    """Return the job's DATASTORE_ID, or -1."""
    return DATASTORE_ID.read(job.template.get("DATASTORE_ID"), -1)
