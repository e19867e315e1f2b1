"""Adds and removes the VMs of a backup job, and queues or cancels their backups."""

from collections.abc import Callable, Collection, Mapping
from functools import cache
from typing import NamedTuple

from oned.model.access.permissions import Right
from oned.model.calls import tasks
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft, derive
from oned.model.calls.failures import Failure, action_error, internal_error, not_found, unauthorized
from oned.model.common import checks
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.resources.backups.job_runs import endings, survey
from oned.resources.backups.job_runs.survey import Member
from oned.resources.datastores import Datastore
from oned.resources.vm_sets.backupjobs.attributes import DATASTORE_ID
from oned.resources.vm_sets.backupjobs.model import ALL, VMS, BackupJob
from oned.resources.vms import callers
from oned.resources.vms.backups import moves, rows
from oned.resources.vms.backups.rows import BACKUPS, Backup
from oned.resources.vms.methods import backup_queue
from oned.resources.vms.model import Vm
from oned.template import Template

WINDOW = 32
"""A run over all VMs queues so many at a time, whenever fewer than that wait."""


class ForAll(NamedTuple):
    """A job that covers all VMs. ``has_room`` is 1 while its run can queue more of them."""

    job: int
    has_room: int


def _for_all(_call: Call, job: BackupJob) -> ForAll | None:
    """Return a job's row in ``FOR_ALL``, or None if it lists its VMs."""
    has_room = job.next_vm >= 0 and len(job.outdated_vms) < WINDOW
    return ForAll(job.oid, int(has_room)) if job.covers_all else None


FOR_ALL = Table(
    "backupjobs_for_all", ForAll, indexes=(("has_room",),), level=Level.SAFE_DEFAULTS, shared=False
)
derive(BackupJob, FOR_ALL, _for_all)


def follow(draft: Draft, job: BackupJob, former: Template) -> None:
    """Add and remove the job's VMs by comparing its template with the ``former`` one.

    Refuses a new VM or datastore on which the caller lacks rights. Warns if the job has VMs, but no
    datastore for them.
    """
    call = draft.call
    if job.covers_all:
        call.require(Level.SAFE_DEFAULTS, f"BACKUP_VMS = {ALL}")
    elif former.get("BACKUP_VMS") == ALL:
        leave(draft, job, _under_way(job) - set(job.vms))
        job.updated_vms &= set(job.vms)
        job.error_vms &= set(job.vms)
        job.next_vm = -1
    before = set(VMS.read(former.get("BACKUP_VMS"), ()))
    after = set(job.vms)
    _join(draft, job, after - before)
    leave(draft, job, before - after)
    if job.template.get("DATASTORE_ID") != former.get("DATASTORE_ID"):
        _check_datastore(call, job)
    if (job.covers_all or after) and _datastore(job) < 0:
        call.warn(
            "The job has no DATASTORE_ID, so it fails for each VM without an incremental backup."
            f" Set it with: onebackupjob update {job.oid}"
        )


def leave(draft: Draft, job: BackupJob, vms: Collection[int]) -> None:
    """Take VMs out of a job, and drop their queued backups. Running backups continue."""
    for oid in sorted(vms):
        rows.leave(draft, job, oid)
    members = survey.members(draft.call, job, vms)
    moves.request(draft, {oid: vm.size for oid, vm in members.items() if vm.job == job.oid}, -1)


def run(draft: Draft, job: BackupJob) -> None:
    """Start a run: queue backups of the job's VMs. Refuse if a run is in progress.

    Terminated VMs are removed from the job. Those that cannot be queued are listed in
    ``job.error_vms``. A job for all VMs queues none yet: see ``advance``.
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
    if job.covers_all:
        if callers.group_for(draft.call, job) != job.egid:
            raise unauthorized(job.uid, "The job covers more groups than this token")
        job.next_vm = 0
    _begin(draft, job, job.vms, members)


def advance(call: Call, oid: int) -> None:
    """Queue the next VMs of a job's run over all VMs, or note that none is left.

    It passes over those that the job's owner may not manage, and those that were never deployed.
    """
    if (job := BackupJob.load(call.reader, oid)) is None:
        with Draft(call) as draft:
            draft.delete(FOR_ALL, oid)
        return
    if job.next_vm < 0:
        return
    try:
        owner = callers.caller(call, job.uid, job.egid)
    except Failure as failure:
        with Draft(call) as draft:
            endings.fail(draft, draft.update(job), failure.text)
        return
    ids, next_vm = survey.following(call, owner, job.next_vm, WINDOW)
    found = survey.members(call, job, ids)
    covered = [vm for vm in ids if vm in found and not found[vm].refusal(call, owner)]
    with Draft(call) as draft:
        draft.update(job).next_vm = next_vm
        _enqueue(draft, job, covered, found)


def retry(draft: Draft, job: BackupJob) -> None:
    """Queue a new backup for each VM that failed in the job's last run, and reset its errors."""
    failed = (
        sorted(job.error_vms) if job.covers_all else [*filter(job.error_vms.__contains__, job.vms)]
    )
    _begin(draft, job, failed, survey.members(draft.call, job, failed))


def cancel(draft: Draft, job: BackupJob) -> None:
    """Cancel the job's queued and running backups."""
    for oid in sorted(_under_way(job)):
        rows.drop_deferred(draft, oid, job.oid)
        if (backup := draft.get(BACKUPS, oid)) and backup.job == job.oid:
            backup_queue.cancel(draft, backup)
    job.outdated_vms = set()
    job.backing_up_vms = set()
    job.next_vm = -1
    endings.cancel(draft, job)


def release(draft: Draft, job: BackupJob) -> None:
    """Take all VMs out of a job that is being deleted."""
    leave(draft, job, _under_way(job).union(job.vms))


def _under_way(job: BackupJob) -> set[int]:
    """Return the VMs whose backups for the job wait or run."""
    return job.outdated_vms | job.backing_up_vms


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


def _begin(draft: Draft, job: BackupJob, vms: Collection[int], found: Mapping[int, Member]) -> None:
    """Begin the task of a run or a retry, forget the job's errors, and ``_enqueue`` the VMs."""
    if callers.group_for(draft.call, job) != job.egid:
        _check_datastore(draft.call, job)
    tasks.begin(draft, tasks.Subject.BACKUPJOB, job.oid)
    job.error_vms = set()
    job.template.remove("ERROR")
    _enqueue(draft, job, vms, found)


def _enqueue(
    draft: Draft, job: BackupJob, vms: Collection[int], found: Mapping[int, Member]
) -> None:
    """Queue a backup for each VM ID in ``vms``. ``found`` holds the existing VMs, by ID.

    The VMs that cannot be queued are added to the job's errors.
    """
    call = draft.call
    egid = callers.group_for(call, job)
    is_narrowed = egid != job.egid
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
        else:
            backup = Backup(oid, store, reset, job.oid, draft.new_id(BACKUPS.name))
            if not draft.get(BACKUPS, oid):
                rows.put(draft, backup)
            elif not rows.defer(draft, backup):
                errors[oid] = "Another backup of it is in progress"
    for oid, error in errors.items():
        rows.record(draft, job, oid, error)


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
