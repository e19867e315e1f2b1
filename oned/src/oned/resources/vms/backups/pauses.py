"""Tells users beforehand when capturing a VM's disks at one instant will pause its guest."""

from __future__ import annotations

from collections.abc import Collection, Mapping

from oned.model.calls.call import Call
from oned.model.tables.levels import Level
from oned.model.vm_states import State
from oned.resources.datastores import backends
from oned.resources.vms.model import Vm


def notes(call: Call, vm: Vm, disks: Collection[Mapping[str, str]]) -> list[str]:
    """Return a sentence if the guest runs and no single command captures ``disks``, or else []."""
    if vm.lifecycle_state is not State.RUNNING or len(disks) <= 1:
        return []
    separate = [backend for backend in map(backends.of_disk, disks) if backend.captures_separately]
    if not separate:
        return []
    cause = f"{separate[0].title} captures one disk at a time"
    if call.has(Level.SHARED_FAULTS):
        return [f"{cause}, so the guest is paused for about a second for each disk."]
    return [f"{cause}, so without FS_FREEZE the disks are from different moments."]


def warn(call: Call, vm: Vm, disks: Collection[Mapping[str, str]]) -> None:
    """Add the ``notes`` on capturing ``disks`` to the call's warnings."""
    call.warn(*notes(call, vm, disks))
