"""Starts, queues and cancels backups. Jobs and scheduled actions queue them; users start them."""

from __future__ import annotations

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
from oned.resources.vms.lifecycle import engine, store
from oned.resources.vms.model import Vm
from oned.resources.vms.operations.backup import BackUp

_BY_JOB = describing.action("one.vm.backup", integer("id"), integer("backupjob_id"))


def request(draft: Draft, vm: Vm, datastore_id: int, *, reset: bool) -> None:
    """Queue a backup outside any job, if the caller may use its datastore."""
    call = draft.call
    moves.settle(draft, vm)
    if vm.backups.job >= 0:
        raise internal_error(
            "Unable to start an individual backup for the Virtual Machine, it is part of Backup Job"
            f" ID {vm.backups.job}"
        )
    datastore = images.datastore_of(call, vm, datastore_id)
    call.authorize(needs(Right.USE, datastore, Datastore.KIND))
    if vm.lifecycle_state not in BackUp.KIND.begins_in:
        raise _wrong_state(vm)
    if (former := draft.get(BACKUPS, vm.oid)) and not former.is_waiting:
        raise _refusal(vm, "its last backup is still being stored")
    rows.set_requester(draft, vm.oid, call.caller)
    rows.put(draft, Backup(vm.oid, datastore.oid, int(reset), turn=draft.new_id(BACKUPS.name)))


def cancel(draft: Draft, backup: Backup, error: str | None = None) -> None:
    """End a backup at once; its host cleans up afterwards. ``error`` is as for ``rows.end``."""
    if backup.is_waiting:
        rows.end(draft, backup, error)
        return
    vm = Vm.load(draft.call.reader, backup.vm)
    found = store.load(draft, vm).open if vm else None
    if found is None or (found.kind, found.step) != (BackUp.KIND.name, BackUp.capture.name):
        transfer.cancel(draft, backup, error)
        return
    cause = error or f"backup cancelled by {draft.call.caller.uname}"
    with store.editing(draft, draft.edit(Vm, backup.vm)) as run, engine.transition(run, cause):
        operation = engine.operation_of(run)
        assert isinstance(operation, BackUp)
        engine.conclude(run, operation.cancel(run, error))


def visit(call: Call, oid: int) -> None:
    """Start a waiting backup or record why it cannot start; end one whose host is fenced."""
    backup = BACKUPS.get(call.reader, oid)
    vm = Vm.load(call.reader, oid)
    if backup and not backup.is_waiting:
        if fences.is_off(call.reader, backup.host):
            with Draft(call) as draft:
                cancel(draft, backup, "The backup's host is fenced")
    elif backup and not (vm and vm.lifecycle_state.is_changing):
        try:
            with Draft(call) as draft:
                _start(draft, draft.edit(Vm, oid), backup)
        except Failure as failure:
            call.audit_event = call.audit_event and call.audit_event._replace(
                error=failure.code.name
            )
            with Draft(call) as draft:
                rows.end(draft, backup, failure.text)
                if vm:
                    moves.settle(draft, vm)
                if vm and vm.lifecycle_state.exists and vm.backups.job == backup.job:
                    transitions.explain(draft, draft.update(vm), "ERROR", f"BACKUP: {failure.text}")


def _start(draft: Draft, vm: Vm, backup: Backup) -> None:
    cause = "queued backup"
    if backup.job >= 0:
        cause = f"backup job {backup.job}"
        _apply_job(draft, vm, backup)
    if not lifecycle.accepts(draft, vm, operation := BackUp()):
        raise _wrong_state(vm)
    lifecycle.start(draft, vm, operation, cause=cause)


def _apply_job(draft: Draft, vm: Vm, backup: Backup) -> None:
    """Give a VM the settings of its job, if the job's owner may manage it now."""
    job = draft.edit(BackupJob, backup.job)
    own = draft.call.again()
    own.caller = callers.caller(own, job.uid, job.egid)
    draft.call.audit_event = AuditEvent(
        replace(own.caller, via="backupjob"), _BY_JOB, (vm.oid, job.oid)
    )
    own.authorize(needs(Right.MANAGE, vm, Vm.KIND, lock=False))
    moves.settle(draft, vm)
    if vm.backups.job not in (-1, job.oid):
        raise action_error(f"The VM is in Backup Job {vm.backups.job}")
    settings.apply(vm, job.settings, appends=True)
    vm.backups = vm.backups.configured(BACKUP_JOB_ID=job.oid)
    for warning in settings.fall_back(vm):
        transitions.log(draft, vm, "W", warning)
    if backup.datastore < 0 and not vm.backups.is_incremental:
        raise action_error("The backup job has no DATASTORE_ID")
    with checks.within("DATASTORE_ID"):
        datastore = images.datastore_of(own, vm, backup.datastore)
    own.authorize(needs(Right.USE, datastore, Datastore.KIND))
    rows.set_requester(draft, vm.oid, own.caller)
    draft.put(BACKUPS, backup._replace(datastore=datastore.oid))


def _wrong_state(vm: Vm) -> Failure:
    state = vm.lifecycle_state.name
    return _refusal(vm, f"wrong state {state}", wording.in_state(state))


def _refusal(vm: Vm, cause: str, reason: str = "") -> Failure:
    text = f"Could not create a new backup for VM {vm.oid}, {cause}."
    return internal_error(text, attribute="VM_ID", reason=reason)
