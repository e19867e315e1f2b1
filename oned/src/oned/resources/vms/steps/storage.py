"""Manages the stored placement, the row that locates a stopped or undeployed VM's files.

Like a placement on a host, it has a role: home if it is the current one, and target or source while
the files move. The *keeper* is the datastore that gets the files of a VM on local storage.
"""

from typing import Literal

from oned.agent.protocol import Location, Work
from oned.agent.protocol.placements import Transfer
from oned.model.tables.orders import DUMMY
from oned.resources.datastores import Datastore, is_checked
from oned.resources.vms.capacity import demand, vnc_ports
from oned.resources.vms.lifecycle import Placement, Role, Run, expectations, work
from oned.resources.vms.lifecycle.placements import PLACEMENTS
from oned.resources.vms.machine import firmware
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import moves, stored_files, volumes


def is_shared(run: Run) -> bool:
    """Return True if all hosts share the directories of the VM's system datastore."""
    return run.call.view(Datastore, run.placement(Role.HOME).ds_id).backend.shares_directories


def plan(run: Run, *, keeps_memory: bool) -> None:
    """Add a stored placement as the VM's target.

    ``keeps_memory`` means that there will be a checkpoint.

    Raises ``Failure`` if the files cannot stay in their system datastore, and there is no keeper.
    """
    new = _renewed(run, run.placement(Role.HOME))._replace(hostname="")
    if needs_keeper(run, keeps_memory=keeps_memory):
        new = kept_by(run, new, stored_files.keeper(run.call, run.vm))
    run.placements = [*run.placements, new]


def needs_keeper(run: Run, *, keeps_memory: bool) -> bool:
    """Whether the VM has files that cannot stay in its system datastore."""
    is_real = run.placement(Role.HOME).vm_mad != DUMMY
    return has_files(run.vm, keeps_memory=keeps_memory) and is_real and not is_shared(run)


def has_files(vm: Vm, *, keeps_memory: bool) -> bool:
    """Return True if ``keeps_memory`` is set, or the VM defines file disks or firmware state."""
    return bool(keeps_memory or volumes.files(vm.spec.vectors("DISK")) or firmware.state_files(vm))


def kept_by(run: Run, stored: Placement, keeper: Datastore) -> Placement:
    """Return a stored placement with the storage host and a unique directory in ``keeper``."""
    # No late order, and no restored zone that repeats epochs, can name this directory.
    directory = f"{keeper.base_path}/stored/{stored.vm}-{stored.epoch}-{run.call.now}"
    hostname = "" if keeper.backend.shares_directories else keeper.bridge
    return stored._replace(hostname=hostname, directory=directory)


def required_mb(run: Run) -> int:
    """Return the full size of the files to store; 0 if DATASTORE_CAPACITY_CHECK is off."""
    vm = run.vm
    if not is_checked(run.call, run.call.view(Datastore, vm.current_history.ds_id)):
        return 0
    memory_mb = int(vm.spec.get("MEMORY")) if vm.current_history.action == stored_files.STOP else 0
    snapshots_mb = sum(
        int(snapshot["SYSTEM_DISK_SIZE"]) for snapshot in vm.spec.vectors("SNAPSHOT")
    )
    return demand.capacity(vm).disk_mb + memory_mb + snapshots_mb


def move_in(run: Run) -> None:
    """Make the stored placement the VM's home, and the placement on its host the source.

    GRAPHICS/PORT is removed, unless the VM's template named that port.
    """
    home = run.placement(Role.HOME)
    if not vnc_ports.was_requested(run.draft, run.vm, home.port):
        vnc_ports.show(run.vm, 0)
    run.revise(home._replace(role=Role.SOURCE.value))
    run.revise(run.placement(Role.TARGET)._replace(role=Role.HOME.value))


def move_back(run: Run) -> None:
    """Undo a resume: make the stored placement the VM's home again, with a new epoch.

    The placement on the host becomes the source. The history record gets the stored placement's
    datastore back.
    """
    stored = run.placement(Role.SOURCE)
    record = run.vm.current_history
    run.end(stored)
    run.placements = [*run.placements, _renewed(run, stored)]
    move_in(run)
    record.ds_id = stored.ds_id
    former, record.tm_mad = record.tm_mad, stored.tm_mad
    moves.record(run.vm, former)


def drop(run: Run, role: Role) -> None:
    """End the stored placement that has this ``role``.

    If it has its own copy of the files, that copy is first deleted in the background.
    """
    works = [delete_copy(run, role)] if own_copy(run, role) else []
    run.retire(role, *works)


def own_copy(run: Run, role: Role) -> Location | None:
    """Return the directory of the stored placement ``role``; None if it has none, or the home's."""
    stored = run.placement(role)
    if stored.directory:
        return Location(host=stored.hostname, path=stored.directory)
    if stored.ds_id == run.placement(Role.HOME).ds_id:
        return None
    datastore = run.call.view(Datastore, stored.ds_id)
    if not datastore.backend.shares_directories:
        return None
    return Location(host="", path=work.machine(run.call, run.vm_at(role))["directory"])


def is_same_directory(run: Run, role: Role) -> bool:
    """Return True if the stored placement ``role`` has the home's directory, on shared storage."""
    return is_shared(run) and run.placement(role).ds_id == run.placement(Role.HOME).ds_id


def delete_copy(run: Run, role: Role) -> Work:
    """Build the work that deletes the copy of the VM's files that a move has left at ``role``."""
    return expectations.added_for_move(run.vm, run.control("delete", role))


def transfer(run: Run, action: Literal["store", "fetch"], migration: str = "") -> Transfer:
    """Build the work that copies the VM's files to ("store") or from ("fetch") storage."""
    role = Role.TARGET if action == "store" else Role.SOURCE
    order = Transfer(
        action=action,
        machine=work.machine(run.call, run.vm),
        stored=own_copy(run, role),
        is_shared=is_same_directory(run, role),
        migration=migration,
    )
    links = filter(volumes.is_in_place, volumes.files(run.vm.spec.vectors("DISK")))
    if order["stored"] and (references := [volumes.reference(run.call, it) for it in links]):
        order["links"] = references
    return order


def _renewed(run: Run, like: Placement) -> Placement:
    """Return a copy of ``like`` as a stored target, with a newly allocated epoch and no
    capacity.
    """
    epoch = run.draft.new_id(PLACEMENTS.name)
    unbooked = like._replace(cpu=0, memory_kb=0, disk_mb=0, port=0)
    return unbooked._replace(epoch=epoch, role=Role.TARGET.value, host_id=-2 - epoch)
