"""Tells users beforehand when capturing a VM's disks at one instant will pause its guest."""

from collections.abc import Collection, Mapping

from oned.model.vm_states import State
from oned.resources.datastores import backends
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import volumes

_PAUSE = "To capture all disks at one instant, the guest is paused for a few seconds."


def notes(vm: Vm, disks: Collection[Mapping[str, str]]) -> list[str]:
    """Return a warning if a backup of ``disks`` pauses the guest."""
    is_separate = any(backends.of_disk(disk).captures_separately for disk in disks)
    is_live = vm.lifecycle_state is State.RUNNING
    return [_PAUSE] if is_live and len(disks) > 1 and is_separate else []


def notes_on_copy(vm: Vm, disks: Collection[Mapping[str, str]]) -> list[str]:
    """Return a warning if a clone of ``disks`` pauses the guest.

    Unlike a backup, it takes a snapshot of every Ceph or LVM volume that can have one.
    """
    if vm.lifecycle_state is not State.RUNNING or len(disks) <= 1:
        return []
    outside = (disk for disk in disks if not volumes.is_in_directory(disk))
    return [_PAUSE] if any(backends.of_disk(disk).can_snapshot for disk in outside) else []
