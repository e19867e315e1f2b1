"""Tells users beforehand when capturing a VM's disks at one instant will pause its guest."""

from collections.abc import Collection, Mapping

from oned.model.calls.call import Call
from oned.model.tables.levels import Level
from oned.model.vm_states import State
from oned.resources.datastores import backends
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import volumes

_PAUSE = "To capture all disks at one instant, the guest is paused for a few seconds."


def notes(call: Call, vm: Vm, disks: Collection[Mapping[str, str]]) -> list[str]:
    """Return a warning if a backup pauses the guest, or copies ``disks`` at different moments."""
    is_separate = any(backends.of_disk(disk).captures_separately for disk in disks)
    if vm.lifecycle_state is not State.RUNNING or len(disks) <= 1 or not is_separate:
        return []
    if call.has(Level.SHARED_FAULTS):
        return [_PAUSE]
    return ["Until the zone's upgrade is complete, only FS_FREEZE captures these disks together."]


def notes_on_copy(call: Call, vm: Vm, disks: Collection[Mapping[str, str]]) -> list[str]:
    """Return a warning if a clone pauses the guest, or copies ``disks`` at different moments.

    Unlike a backup, it takes a snapshot of every Ceph or LVM volume that can have one.
    """
    if vm.lifecycle_state is not State.RUNNING or len(disks) <= 1:
        return []
    if not call.has(Level.SHARED_FAULTS):
        return ["Until the zone's upgrade is complete, the disks are copied at different moments."]
    outside = (disk for disk in disks if not volumes.is_in_directory(disk))
    return [_PAUSE] if any(backends.of_disk(disk).can_snapshot for disk in outside) else []
