"""Lists the storage volumes that an imported zone expects OpenNebula to have left.

Before the zone is activated, each storage backend's ``Survey`` compares them with the hosts'
reports. The *adopter* is the host that will take a volume over.
"""

from collections.abc import Iterable, Iterator, Mapping
from contextlib import suppress

from oned.model.calls.call import Call
from oned.model.calls.failures import Failure
from oned.model.calls.slices import OBJECT, Steps
from oned.resources import datastores
from oned.resources.datastores import Datastore, backends
from oned.resources.datastores.backends.surveys import OldVolume, Survey
from oned.resources.images import Image
from oned.resources.vms.adoption import imported
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.steps import storage
from oned.resources.vms.steps.snapshots import records
from oned.resources.vms.storage import disks, stored_files, volumes
from oned.resources.zone.activation import vm_files


def collect(
    call: Call,
    survey: Survey,
    vms: Iterable[int],
    stores: Iterable[Datastore],
    targets: Mapping[str, str],
) -> Steps[list[OldVolume]]:
    """Return the volumes of these VMs, and of the images in ``stores``, that ``survey`` checks.

    ``targets`` has the link target of each disk file, as ``vm_files.SCRIPT`` has printed it. The
    generator yields the cost of each step.

    VMs that cannot be taken over are skipped, and so are read-only and failed images.
    """
    old_volumes: list[OldVolume] = []
    for oid in vms:
        if (vm := Vm.load(call.reader, oid)) and _is_adopted(call, vm):
            old_volumes += _of_vm(call, survey, vm, targets)
        yield vm_files.COST
    in_use = {it.name for it in old_volumes}
    for store in stores:
        if store.backend.imports.survey is survey and (target := datastores.target(call, store)):
            for oid in store.images:
                image = Image.load(call.reader, oid)
                if image and not (image.read_only or image.has_failed or image.source in in_use):
                    old_volumes.append(_of_image(image, target.host))
                yield OBJECT
    return old_volumes


def _is_adopted(call: Call, vm: Vm) -> bool:
    """Return True if activation will take over the VM: it is imported, deployed and supported."""
    if vm.read_only or not (hardware.is_legacy(vm) and imported.is_deployed(vm)):
        return False
    return not any(imported.obstacles(vm, call.view))


def _of_vm(call: Call, survey: Survey, vm: Vm, targets: Mapping[str, str]) -> Iterator[OldVolume]:
    """Yield the volume of each of a VM's disks whose backend uses ``survey``."""
    host = "" if stored_files.is_stored(vm) else vm.current_history.hostname
    for disk in imported.bound_disks(vm, call.view):
        if (backend := backends.of_disk(disk)).imports.survey is survey:
            yield OldVolume(
                name=disk[backend.volume_item],
                user=f"DISK {disk['DISK_ID']} of VM {vm.oid}",
                adopter=host or _keeper(call, vm),
                host=host,
                is_shared=volumes.is_in_place(disk) and disks.is_cdrom(disk),
                snapshots=records.tree(vm, int(disk["DISK_ID"])).ids,
                escape=vm_files.escape(vm),
                link=targets.get(f"{vm.oid}/{disks.file_name(disk)}"),
            )


def _keeper(call: Call, vm: Vm) -> str:
    """Return the name of the host that handles the disks of a stopped or undeployed VM."""
    if storage.has_files(vm, keeps_memory=stored_files.has_memory(vm)):
        with suppress(Failure):
            if not (keeper := stored_files.keeper(call, vm)).backend.shares_directories:
                return keeper.bridge
    return stored_files.working_host(call, vm)


def _of_image(image: Image, adopter: str) -> OldVolume:
    """Describe an image's volume, which the host ``adopter`` will take over."""
    return OldVolume(
        name=image.source,
        user=f"image {image.oid}",
        adopter=adopter,
        host="",
        # A VM that stays read-only may still have a persistent one.
        is_shared=not image.persistent or bool(image.vms),
        snapshots=image.snapshots.ids,
        escape="To go on without the image, delete it in OpenNebula, and import again",
    )
