"""Starts the adoption of imported images and VMs in batches, and then activates the zone."""

from msgspec.structs import replace

from oned.model import activation
from oned.model.activation import Import, Phase
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.reason_codes import ReasonCode
from oned.model.tables import attributes, rows
from oned.model.vm_states import State
from oned.resources.images import Image, adoption
from oned.resources.vms import lifecycle
from oned.resources.vms.adoption import imported, imported_disks
from oned.resources.vms.definition import allocation
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.operations import adopt
from oned.resources.vms.storage import stored_files

OBJECTS = 16
"""The most images or VMs in one Raft entry."""

_IMAGES = rows.loose("image_pool", "SELECT oid FROM image_pool WHERE oid > ? ORDER BY 1 LIMIT ?")
_VMS = rows.loose(
    "vm_pool", "SELECT oid FROM vm_pool WHERE oid > ? AND state != ? ORDER BY 1 LIMIT ?"
)


def advance(call: Call, limit: int = OBJECTS) -> None:
    """Start adopting the next ``limit`` images or VMs, or mark the zone active if none are left.

    Nothing happens unless the zone is activating. Images come first, because a pending VM has to
    wait for its images.

    Read-only objects are skipped, and so are images that are adopted with the VM that writes to
    them.
    """
    state, images, vms = _next(call, limit)
    if state.phase is not Phase.ACTIVATING:
        return
    with Draft(call) as draft:
        for oid in images:
            image = call.load(Image, oid)
            if not (image.read_only or _is_in_place(call, image)):
                adoption.order(draft, image, state.front_ends)
        for oid in vms:
            if not (vm := call.load(Vm, oid)).read_only:
                _adopt(draft, draft.update(vm))
        _record(draft, state, images, vms)


def skip(call: Call, reason: str) -> None:
    """Mark the adoption of the next image or VM as failed for ``reason``, and move past it."""
    state, images, vms = _next(call, 1)
    with Draft(call) as draft:
        for oid in images:
            image = draft.edit(Image, oid)
            image.fail_with_code(call, ReasonCode.ADOPTION_FAILED, adoption.FAILED + reason)
        for oid in vms:
            adopt.refuse(draft, draft.edit(Vm, oid), reason)
        _record(draft, state, images, vms)


def _next(call: Call, limit: int) -> tuple[Import, list[int], list[int]]:
    """Return the import's state, the next image IDs, and the next VM IDs if no images are left."""
    state = activation.read(call.reader)
    assert state is not None
    if images := call.reader.rows(*_IMAGES(state.last_image, limit)):
        return state, [int(oid or 0) for (oid,) in images], []
    vms = call.reader.rows(*_VMS(state.last_vm, State.DONE.value[0], limit))
    return state, [], [int(oid or 0) for (oid,) in vms]


def _record(draft: Draft, state: Import, images: list[int], vms: list[int]) -> None:
    """Store the last image and VM of a batch as the progress. An empty batch activates the zone."""
    state = replace(
        state,
        phase=Phase.ACTIVATING if images or vms else Phase.ACTIVE,
        last_image=max(images, default=state.last_image),
        last_vm=max(vms, default=state.last_vm),
    )
    draft.put(attributes.ROWS, state.row())


def _is_in_place(call: Call, image: Image) -> bool:
    """Return True if a deployed VM writes directly to this image, and so adopts it too."""
    return image.persistent and any(
        disk.get("IMAGE_ID") == str(image.oid) and imported_disks.is_image_itself(disk)
        for vm in Vm.load_all(call.reader, image.vms)
        if imported.is_deployed(vm)
        for disk in vm.spec.vectors("DISK")
    )


def _adopt(draft: Draft, vm: Vm) -> None:
    """Start the adoption of an imported VM, and make a pending VM wait until its images are
    ready.
    """
    if hardware.is_legacy(vm):  # Otherwise it was created after the import.
        lifecycle.start(draft, vm, adopt.Adopt(), cause="adopted from OpenNebula")
    if vm.lifecycle_state is State.PENDING and not stored_files.is_stored(vm):
        vm.spec.remove("SUBMIT_ON_HOLD")
        if (state := allocation.readiness(draft.call, vm)) is not State.PENDING:
            allocation.submit(draft, vm, state, cause="its images are being adopted")
