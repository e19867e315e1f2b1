"""Updates the recorded sizes and snapshots of a VM's disks, and its system snapshots.

A persistent image's row gets each change of its disk immediately, so that its owner's quota is
enforced.
"""

from collections.abc import Mapping

from oned.agent.protocol import SNAPSHOTS_SUFFIX, Work
from oned.agent.protocol.system_snapshots import description_file
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.common import checks
from oned.resources.images import snapshots
from oned.resources.images.snapshot_tree import EMPTY, Tree
from oned.resources.vms.definition import reused_ids
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import disks, volumes
from oned.template import Vector, types


def tree(vm: Vm, disk_id: int) -> Tree:
    """Return the tree of a disk's snapshots, which is empty if it has none."""
    return vm.snapshots.get(disk_id, EMPTY)


def edit(vm: Vm, name: str, number: int, **items: str) -> Vector:
    """Set items of the DISK, NIC or SNAPSHOT with this ID, and return it. "" removes an item."""
    vectors = {int(vector[f"{name}_ID"]): vector for vector in vm.spec.vectors(name)}
    kept = {key: value for key, value in vectors[number].items() if key not in items}
    vectors[number] = Vector(kept | checks.given(items))
    vm.spec.remove(name)
    for vector in vectors.values():
        vm.spec.add(name, vector)
    return vectors[number]


def set_size(draft: Draft, vm: Vm, disk_id: int, size_mb: int, *, check: bool = False) -> None:
    """Set a disk's SIZE, and that of a persistent image. ``check`` enforces the image's quota."""
    disk = edit(vm, "DISK", disk_id, SIZE=str(size_mb))
    if "PERSISTENT" in disk:
        with snapshots.recounted(draft, int(disk["IMAGE_ID"]), check=check) as image:
            image.size = size_mb


def set_tree(draft: Draft, vm: Vm, disk_id: int, new: Tree, *, check: bool = False) -> None:
    """Replace a disk's snapshots and their total size, also in a persistent image.

    ``check`` enforces the quota of the image's owner.
    """
    vm.snapshots[disk_id] = new
    disk = edit(vm, "DISK", disk_id, DISK_SNAPSHOT_TOTAL_SIZE=str(new.total_mb))
    if "PERSISTENT" in disk:
        with snapshots.recounted(draft, int(disk["IMAGE_ID"]), check=check) as image:
            image.snapshots = new


def discard_unsaved(draft: Draft, vm: Vm) -> None:
    """Remove the records of the snapshots that were deleted with the VM's volumes.

    One-time scheduled actions on system snapshots, or on those of non-persistent disks, are deleted
    too. A persistent image that was not saved gets its original size back, and loses the snapshots
    that this VM took.
    """
    system = [int(snapshot["SNAPSHOT_ID"]) for snapshot in vm.spec.vectors("SNAPSHOT")]
    reused_ids.forget_snapshots(draft, vm, system)
    vm.spec.remove("SNAPSHOT")
    for disk in vm.spec.vectors("DISK"):
        disk_id = int(disk["DISK_ID"])
        if "PERSISTENT" not in disk:
            if deleted := vm.snapshots.pop(disk_id, None):
                reused_ids.forget_snapshots(draft, vm, deleted.ids, disk_id)
                edit(vm, "DISK", disk_id, DISK_SNAPSHOT_TOTAL_SIZE="0")
        elif volumes.save_target(draft.call, disk):
            _restore_image(draft, vm, disk_id, disk)
        else:  # The image has all changes, and a recreated VM starts from there.
            next_id = str(tree(vm, disk_id).next_id or "")
            edit(vm, "DISK", disk_id, ORIGINAL_SIZE=disk["SIZE"], ORIGINAL_NEXT_SNAPSHOT=next_id)


def _restore_image(draft: Draft, vm: Vm, disk_id: int, disk: Mapping[str, str]) -> None:
    """Undo the recorded changes of a persistent disk whose data was not saved to its image.

    The disk and the image get their original size back, and lose the snapshots that this VM took.
    """
    if disk["SIZE"] != disk["ORIGINAL_SIZE"]:
        set_size(draft, vm, disk_id, int(disk["ORIGINAL_SIZE"]))
    if saved := vm.snapshots.get(disk_id):
        first_new = types.Integer().read(disk.get("ORIGINAL_NEXT_SNAPSHOT", ""), 0)
        for number in saved.ids:
            if number >= first_new:
                saved = saved.remove(number)
        set_tree(draft, vm, disk_id, saved)


def purging(call: Call, vm: Vm, work: Work, disk_id: int | None = None) -> Work:
    """Return a host's ``work`` extended to first delete the system snapshots in persistent disks.

    ``disk_id`` limits that to one disk. Without system snapshots, the work is unchanged.
    """
    if not (names := [snapshot["HYPERVISOR_ID"] for snapshot in vm.spec.vectors("SNAPSHOT")]):
        return work
    persistent = (
        volumes.reference(call, disk)
        for disk in vm.spec.vectors("DISK")
        if disk_id in (None, int(disk["DISK_ID"]))
        and "PERSISTENT" in disk
        and not disks.is_read_only(disk)
    )
    return {
        **work,
        "system_snapshots": [
            [volume, names] for volume in persistent if volume["format"] == "qcow2"
        ],
    }


def files(vm: Vm) -> list[str]:
    """List the snapshots' files in the VM's directory, which must move with it."""
    return [
        f"{disks.file_name(disk)}{SNAPSHOTS_SUFFIX}/{number}"
        for disk in volumes.files(vm.spec.vectors("DISK"))
        if not volumes.is_in_place(disk)
        for number in tree(vm, int(disk["DISK_ID"])).ids
    ] + [description_file(snapshot["HYPERVISOR_ID"]) for snapshot in vm.spec.vectors("SNAPSHOT")]
