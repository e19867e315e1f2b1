"""Decides whether a VM's files can move to another system datastore, and records that they have.

Only the VM's directory moves, and each disk keeps its form. A copy stays a copy, also on shared
storage. A thin clone or a link stays one, also on local storage: its image is on a shared
datastore, which every host of the VM mounts. So LN_TARGET, quotas and snapshots remain valid.
"""

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error
from oned.resources.datastores import Datastore
from oned.resources.datastores.backends import BY_TM_MAD, Backend
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import stored_files, volumes
from oned.template import Vector

_MODE = "TM_MAD_SYSTEM"


def refusal(call: Call, vm: Vm, datastore: Datastore) -> str:
    """Return why a deployed VM cannot move to a datastore, with the way that works, or else "".

    The answer holds for a cold migration. It does not depend on the VM's state, the target host or
    free space. Nothing is changed.
    """
    try:
        check(call, vm, datastore)
    except Failure as failure:
        return failure.text
    return ""


def check(call: Call, vm: Vm, datastore: Datastore) -> None:
    """Raise the ``Failure`` whose text ``refusal`` returns."""
    if not datastore.is_system:
        raise action_error(
            f"datastore [{datastore.oid}] is not a system datastore.", attribute="DATASTORE_ID"
        )
    if datastore.oid != vm.current_history.ds_id:
        old = call.view(Datastore, vm.current_history.ds_id).backend
        new = datastore.backend
        if not new.can_migrate:
            raise _by_backup(vm, "System datastore migration not supported by driver", "to", new)
        if not old.can_migrate:
            text = "Cannot migrate to a system datastore with a different driver"
            raise _by_backup(vm, text, "from", old)
    if reason := volumes.incompatibility(vm.spec.vectors("DISK"), datastore):
        raise action_error(reason, attribute="DATASTORE_ID")


def _by_backup(vm: Vm, text: str, preposition: str, backend: Backend) -> Failure:
    """Build the refusal to move ``preposition`` a backend's datastore, which advises a backup."""
    cause = f"VM cannot move {preposition} a system datastore on {backend.title}"
    return action_error(
        f"{text}: a {cause}. Back it up with 'onevm backup {vm.oid} -d BACKUP_DATASTORE', restore"
        " that into the new storage with 'oneimage restore BACKUP -d IMAGE_DATASTORE', and"
        " instantiate the restored template",
        attribute="DATASTORE_ID",
        reason=f"A {cause}. Back it up, and restore the backup as a new VM in the new storage",
    )


def shortage(call: Call, vm: Vm, datastore: Datastore) -> str:
    """Return why ``onevm deploy --enforce`` refuses a datastore, or "".

    Unlike the scheduler, it may move a stopped or undeployed VM, which then needs the space.
    """
    reason = volumes.refusal(vm, datastore)
    if reason and stored_files.is_stored(vm):
        disks = vm.spec.vectors("DISK")
        return refusal(call, vm, datastore) or volumes.lack_of_space(disks, datastore)
    return reason


def reserve_space(draft: Draft, vm: Vm, datastore: Datastore) -> None:
    """Deduct the size of the VM's files from the free space of a new shared datastore."""
    if datastore.backend.shares_directories and datastore.oid != vm.current_history.ds_id:
        size_mb = volumes.system_mb(vm.spec.vectors("DISK"))
        draft.edit(Datastore, datastore.oid).debit(size_mb)


def record(vm: Vm, former_tm_mad: str) -> None:
    """Update TM_MAD_SYSTEM in a VM and its disks, if it has left another kind of datastore.

    The scheduler and ``recover --recreate`` then keep it on the kind that it has now.
    """
    tm_mad = vm.current_history.tm_mad
    former = BY_TM_MAD[former_tm_mad]
    if BY_TM_MAD[tm_mad] == former:
        return
    vm.spec.set(_MODE, tm_mad)
    disks = vm.spec.vectors("DISK")
    vm.spec.remove("DISK")
    for disk in disks:
        is_outdated = BY_TM_MAD.get(disk.get(_MODE, "").lower()) == former
        vm.spec.add("DISK", Vector({**disk, _MODE: tm_mad}) if is_outdated else disk)
