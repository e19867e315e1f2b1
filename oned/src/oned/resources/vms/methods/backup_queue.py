"""Starts, queues and cancels backups. Jobs and scheduled actions queue them; users start them."""

from dataclasses import replace

from oned.model.access.permissions import Right
from oned.model.audit import describing
from oned.model.calls import wording
from oned.model.calls.access import needs
from oned.model.calls.call import AuditEvent, Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error, internal_error
from oned.model.calls.registry import integer
from oned.model.common import checks
from oned.resources.datastores import Datastore
from oned.resources.hosts import fences
from oned.resources.vm_sets.backupjobs.model import BackupJob
from oned.resources.vms import callers, lifecycle
from oned.resources.vms.backups import images, moves, rows, settings, transfer
from oned.resources.vms.backups.rows import BACKUPS, Backup
from oned.resources.vms.history import transitions
from oned.resources.vms.history.events import BACKUP, Event, Stage
from oned.resources.vms.lifecycle import engine, store
from oned.resources.vms.model import Vm
from oned.resources.vms.operations.backup import BackUp

_BY_JOB = describing.action("one.vm.backup", integer("id"), integer("backupjob_id"))


def request(draft: Draft, vm: Vm, datastore_id: int, *, reset: bool) -> None:
    """Queue a backup of the VM with its own settings. It replaces one that is still waiting.

    A job's waiting backup follows it instead. ``reset`` asks for a full backup instead of an
    increment. Raises ``Failure`` if the VM is in the wrong state, if its last backup is still being
    stored, or if the caller may not use the datastore.
    """
    call = draft.call
    moves.settle(draft, vm)
    datastore = images.datastore_of(call, vm, datastore_id)
    call.authorize(needs(Right.USE, datastore, Datastore.KIND))
    if vm.lifecycle_state not in BackUp.KIND.begins_in:
        raise _wrong_state(vm)
    if (former := draft.get(BACKUPS, vm.oid)) and not former.is_waiting:
        raise _refusal(vm, "its last backup is still being stored")
    if former and former.job >= 0:
        call.require(rows.DEFERRED.level, "A backup while that of a job waits")
    event = Event(BACKUP, "backup", Stage.STARTED).requested_by(call)
    transitions.log(draft, vm, "I", f"backup requested by {call.caller.uname}", event)
    rows.set_requester(draft, vm.oid, call.caller)
    rows.put(draft, Backup(vm.oid, datastore.oid, int(reset), turn=draft.new_id(BACKUPS.name)))


def cancel(draft: Draft, backup: Backup, error: str | None = None) -> None:
    """End a waiting or running backup immediately. Its host cleans up afterwards.

    With an ``error`` it is recorded as failed, unless its data is already stored.
    """
    if backup.is_waiting:
        rows.end(draft, backup, error)
        return
    vm = Vm.load(draft.call.reader, backup.vm)
    open_operation = store.load(draft, vm).open if vm else None
    if open_operation is None or (open_operation.kind, open_operation.step) != (
        BackUp.KIND.name,
        BackUp.capture.name,
    ):
        transfer.cancel(draft, backup, error)
        return
    cause = error or f"backup cancelled by {draft.call.caller.uname}"
    with store.editing(draft, draft.edit(Vm, backup.vm)) as run, engine.transition(run, cause):
        operation = engine.operation_of(run)
        assert isinstance(operation, BackUp)
        engine.conclude(run, operation.cancel(run, error))


def visit(call: Call, oid: int) -> None:
    """Start the waiting backup of VM ``oid``, or end it with the reason why it cannot start.

    A VM in a transient state is skipped. A running backup is cancelled if its host is fenced.
    """
    backup = BACKUPS.get(call.reader, oid)
    vm = Vm.load(call.reader, oid)
    if backup and not backup.is_waiting:
        if fences.is_off(call.reader, backup.host):
            with Draft(call) as draft:
                cancel(draft, backup, "The backup's host is fenced")
    elif backup and vm and backup.job >= 0 and not vm.lifecycle_state.exists:
        with Draft(call) as draft:
            rows.end(draft, backup, None)
    elif backup and not (vm and vm.lifecycle_state.is_changing):
        try:
            with Draft(call) as draft:
                _start(draft, draft.edit(Vm, oid), backup)
        except Failure as failure:
            call.audit_event = call.audit_event and call.audit_event.failed(failure.code.name)
            with Draft(call) as draft:
                rows.end(draft, backup, failure.text)
                if vm:
                    moves.settle(draft, vm)
                if vm and vm.lifecycle_state.exists and rows.concerns(draft, backup, vm):
                    event = Event(0, "backup", Stage.REFUSED).requested_by(call)
                    error = f"BACKUP: {failure.text}"
                    transitions.explain(draft, draft.update(vm), "ERROR", error, event)


def _start(draft: Draft, vm: Vm, backup: Backup) -> None:
    """Check a queued backup's job, if any, and begin the backup or raise ``Failure``."""
    cause = "queued backup"
    if backup.job >= 0:
        cause = f"backup job {backup.job}"
        _admit(draft, vm, backup)
    if not lifecycle.accepts(draft, vm, operation := BackUp()):
        raise _wrong_state(vm)
    lifecycle.start(draft, vm, operation, cause=cause)


def _admit(draft: Draft, vm: Vm, backup: Backup) -> None:
    """Check that a job may back up the VM, and store the backup's datastore and requester.

    The call is audited in the name of the job's owner. Raises ``Failure`` if that user may not
    manage the VM or use the datastore, or if the job lists a VM that is in another job.
    """
    job = draft.edit(BackupJob, backup.job)
    own = draft.call.again()
    own.caller = callers.caller(own, job.uid, job.egid)
    draft.call.audit_event = AuditEvent(
        replace(own.caller, via="backupjob"), _BY_JOB, (vm.oid, job.oid)
    )
    own.authorize(needs(Right.MANAGE, vm, Vm.KIND, lock=False))
    moves.settle(draft, vm)
    if vm.oid in job.vms:
        if vm.backups.job not in (-1, job.oid):
            raise action_error(f"The VM is in Backup Job {vm.backups.job}")
        vm.backups = vm.backups.configured(BACKUP_JOB_ID=job.oid)
    configured = settings.in_job(own, vm, job.oid)
    if backup.datastore < 0 and not configured.backups.is_incremental:
        raise action_error("The backup job has no DATASTORE_ID. Set it to a backup datastore")
    with checks.within("DATASTORE_ID"):
        datastore = images.datastore_of(own, configured, backup.datastore)
    own.authorize(needs(Right.USE, datastore, Datastore.KIND))
    rows.set_requester(draft, vm.oid, own.caller)
    draft.put(BACKUPS, backup._replace(datastore=datastore.oid))


def _wrong_state(vm: Vm) -> Failure:
    """Build the error for a VM whose state does not allow a backup."""
    state = vm.lifecycle_state.name
    return _refusal(vm, f"wrong state {state}", wording.in_state(state))


def _refusal(vm: Vm, cause: str, reason: str = "") -> Failure:
    """Build the error for a backup that cannot begin. ``reason`` is its optional short form."""
    text = f"Could not create a new backup for VM {vm.oid}, {cause}."
    return internal_error(text, attribute="VM_ID", reason=reason)
