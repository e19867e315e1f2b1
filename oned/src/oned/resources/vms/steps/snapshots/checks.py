"""Validates changes of disks and snapshots, before any request is sent to a host."""

from collections.abc import Mapping

from oned.model.access.permissions import Right
from oned.model.calls.failures import action_error
from oned.resources import datastores
from oned.resources.datastores import Datastore, backends
from oned.resources.datastores.backends import Backend
from oned.resources.images import Image
from oned.resources.vms.lifecycle import Run
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.hotplug import devices
from oned.resources.vms.storage import volumes

SNAPSHOTS_MAX = 128
"""The most disk and system snapshots of one VM together. They are part of its row."""
_NAME_MAX = 128


def name(text: str) -> None:
    """Raise ``Failure`` unless ``text`` is a valid name for a snapshot."""
    if len(text) > _NAME_MAX or not text.isprintable() or "]]>" in text:
        raise action_error(
            f"The name of a snapshot must be one line of at most {_NAME_MAX} characters,"
            " without ]]>",
            attribute="NAME",
        )


def count(vm: Vm) -> None:
    """Raise ``Failure`` if the VM already has ``SNAPSHOTS_MAX`` snapshots."""
    of_disks = sum(len(tree.snapshots) for tree in vm.snapshots.values())
    if of_disks + len(vm.spec.vectors("SNAPSHOT")) >= SNAPSHOTS_MAX:
        raise action_error(f"A VM can have at most {SNAPSHOTS_MAX} snapshots. Delete one first")


def no_system_snapshots(vm: Vm, action: str) -> None:
    """Raise ``Failure`` if the VM has system snapshots. ``action`` goes into the message."""
    if "SNAPSHOT" in vm.spec:
        raise action_error(
            f"Cannot {action} while the VM has system snapshots, which are stored inside its"
            f" disks. Delete them first: onevm snapshot-delete {vm.oid} ID",
            reason=f"Cannot {action} while the VM has system snapshots. Delete them first",
        )


def image_rights(run: Run, disk: Mapping[str, str]) -> None:
    """Raise ``Failure`` if the disk is persistent and the caller may not manage its image.

    Changing such a disk changes its image, and the quota usage of that image's owner.
    """
    if "PERSISTENT" in disk:
        run.call.load_authorized(Image, int(disk["IMAGE_ID"]), Right.MANAGE)


def backend(run: Run, disk: Mapping[str, str]) -> Backend:
    """Return the backend that has a disk's data."""
    if not volumes.is_in_directory(disk):
        return backends.of_disk(disk)
    return run.call.view(Datastore, _datastore_id(run.vm, disk)).backend


def reserve_space(run: Run, disk: Mapping[str, str], size_mb: int) -> None:
    """Raise ``Failure`` if a disk's storage lacks room for ``size_mb`` more.

    An image datastore is checked unless DATASTORE_CAPACITY_CHECK is off. A system datastore is
    checked only while the VM is on a host; if it has shared directories, ``size_mb`` is then also
    deducted from its free space.
    """
    call = run.call
    datastore = call.load(Datastore, _datastore_id(run.vm, disk))
    if "PERSISTENT" in disk or not datastore.is_system:
        datastores.check_space(call, call.load(Datastore, int(disk["DATASTORE_ID"])), size_mb)
    if datastore.is_system and not run.is_stored:
        growth = {**disk, "SIZE": str(size_mb), "DISK_SNAPSHOT_TOTAL_SIZE": "0"}
        devices.check_space(call, run.vm, growth, datastore)
        if datastore.backend.shares_directories:
            run.draft.edit(Datastore, datastore.oid).debit(size_mb)


def _datastore_id(vm: Vm, disk: Mapping[str, str]) -> int:
    """Return the ID of the datastore with a disk's data: its image's, or the system datastore."""
    is_beside = backends.of_disk(disk).disk_type.clones_beside_image
    is_with_image = "IMAGE_ID" in disk and (volumes.is_in_place(disk) or is_beside)
    return int(disk["DATASTORE_ID"]) if is_with_image else vm.current_history.ds_id
