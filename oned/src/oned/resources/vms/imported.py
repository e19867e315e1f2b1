"""Gives a VM of OpenNebula the items that our operations rely on."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

from oned.agent.actions.adoption import Findings
from oned.model.calls.draft import Draft
from oned.model.common import checks
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.images import Image
from oned.resources.vms import firmware, hardware, imported_hardware, rbd, volumes
from oned.resources.vms.model import Vm
from oned.resources.vms.snapshots import records
from oned.template import Vector

WAITING = (State.PENDING, State.HOLD)
_WITH_MEMORY = (State.RUNNING, State.UNKNOWN, State.SUSPENDED, State.STOPPED)


def obstacles(vm: Vm) -> Iterator[tuple[str, str]]:
    """Yield why a VM cannot be adopted, and what to do about it under OpenNebula."""
    if firmware.tpm_model(vm) and vm.lifecycle_state in _WITH_MEMORY:
        yield "It has a TPM, whose state only libvirt has while it runs", "Power it off."
    for disk in vm.spec.vectors("DISK") if "SNAPSHOT" in vm.spec else ():
        has_layers = disk.get("TM_MAD") != "ssh" and disk.get("FORMAT") == "qcow2"
        if has_layers and records.tree(vm, int(disk["DISK_ID"])).ids:
            yield "It has both disk snapshots and system snapshots", "Delete one of the two kinds."
            return


def complete(draft: Draft, vm: Vm, *, is_deployed: bool) -> None:
    """Add what follows from the database. ``apply`` adds what only the host knows."""
    hardware.mark_imported(vm, draft.call.fresh)
    if not is_deployed:
        return
    system = draft.call.view(Datastore, vm.current_history.ds_id)
    disks = [dict(disk) for disk in vm.spec.vectors("DISK")]
    vm.spec.remove("DISK")
    for disk in disks:
        if "IMAGE_ID" in disk or rbd.is_pooled(disk):
            volumes.describe(draft.call, vm, disk, system)
        if disk.get("LN_TARGET") == "NONE" and disk["CLONE"] == "YES" and not rbd.is_pooled(disk):
            disk["VOLUME_TYPE"] = "THIN" * (disk["FORMAT"] == "qcow2")  # until the host has told
        vm.spec.add("DISK", Vector(checks.given(disk)))
    for disk in disks:
        if "PERSISTENT" in disk:
            _update_image(draft, vm, disk)


def _update_image(draft: Draft, vm: Vm, disk: dict[str, str]) -> None:
    """Here a persistent image has the size and snapshots of its disk at all times."""
    disk_id, image = int(disk["DISK_ID"]), draft.edit(Image, int(disk["IMAGE_ID"]))
    original = {"ORIGINAL_NEXT_SNAPSHOT": str(image.snapshots.next_id or "")}
    records.edit(vm, "DISK", disk_id, ORIGINAL_SIZE=str(image.size), **original)
    records.set_size(draft, vm, disk_id, int(disk["SIZE"]))
    if disk_id in vm.snapshots:
        records.set_tree(draft, vm, disk_id, vm.snapshots[disk_id])


def apply(draft: Draft, vm: Vm, found: Findings) -> None:
    """Record what the host has found."""
    for disk in vm.spec.vectors("DISK"):
        disk_id, device = int(disk["DISK_ID"]), disk["TARGET"]
        if device not in found["thin"]:
            records.edit(vm, "DISK", disk_id, VOLUME_TYPE="")
        tree = records.tree(vm, disk_id)
        if (reserved := found["reserved"].get(device, -1)) >= tree.next_id:
            records.set_tree(draft, vm, disk_id, replace(tree, next_id=reserved + 1))
    imported_hardware.keep(vm, "".join(found["definition"]))
