"""Acquires and releases images for the disks of VMs."""

from collections.abc import Mapping

from oned.agent.protocol import Location
from oned.model.access.permissions import Right
from oned.model.calls import wording
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error, referenced
from oned.model.common import checks, references
from oned.model.pools.objects import PoolObject
from oned.model.tables import orders
from oned.resources.datastores import Datastore, check_space
from oned.resources.datastores.attributes import COMPATIBLE
from oned.resources.images import attributes, restore_guard, uploads
from oned.resources.images.model import Image, State, Type
from oned.template import types

_FLAGS = ("PERSISTENT", "SHAREABLE", "CLONING", "ORIGINAL_NEXT_SNAPSHOT")
"""Keys that only some disks get: what a user wrote there must not stay."""


@referenced()
def find(call: Call, disk: Mapping[str, str], uid: int) -> Image:
    """Load the image that a DISK names, by default among user ``uid``'s. No right is checked."""
    return call.load(Image, references.find_id(call, Image.KIND, disk, uid))


@referenced()
def acquire(draft: Draft, vm: PoolObject, disk: Mapping[str, str]) -> dict[str, str]:
    """Mark a DISK's image as used by a VM, and return a completed copy of the DISK.

    The copy also has the items that come from the image and its datastore.

    Raises:
        Failure: there is no such image, the caller may not use it, or its type, state or size
            forbid it; the disk would write to a persistent image that the caller may not manage;
            its datastore has no space for a clone; or, after a restore, an unknown VM
            may be using the persistent image.
    """
    call = draft.call
    image = draft.edit(Image, references.find_id(call, Image.KIND, disk, vm.uid, advises=True))
    call.authorize(needs(Right.USE, image, Image.KIND))
    if image.is_file:
        raise internal_error(
            f"Image {image.oid} is of type {Type(image.type).name}, so it cannot be used as a DISK",
            attribute="IMAGE_ID",
        )
    if image.is_backup:
        raise internal_error(
            f"Image {image.oid} is a BACKUP. See: oneimage restore {image.oid}",
            attribute="IMAGE_ID",
        )
    if uploads.waiting_order(call, image):
        raise internal_error(
            f"Cannot acquire image {image.oid}, its size is unknown until it is uploaded",
            attribute="IMAGE_ID",
        )
    _check_state(image)
    if image.persistent:
        restore_guard.require_unused(call, image)
    size = checks.optional(disk, "SIZE", attributes.SIZE, image.size)
    _check_size(image, size)
    is_cloned = not image.persistent and image.type != Type.CDROM
    if is_cloned and image.backend.disk_type.clones_beside_image:
        with checks.about("SIZE"):
            check_space(call, call.view(Datastore, image.datastore_id), size)  # for the clone
    inherited = {name: image.template.get(name) for name in attributes.OF_DISKS.fields}
    datastore = call.view(Datastore, image.datastore_id)
    completed = {
        **datastore.disk_defaults,
        **checks.given(attributes.OF_DISKS.canonical(inherited)),
        "READONLY": types.BOOLEAN.format(checks.is_yes(inherited, "READONLY")),
        **{name: value for name, value in disk.items() if value and name not in _FLAGS},
        **image_keys(image),
        **_datastore_keys(datastore),
        "SIZE": str(size),
    }
    if image.persistent and not checks.is_yes(completed, "READONLY"):
        call.authorize(needs(Right.MANAGE, image, Image.KIND, lock=False))
    image.vms.add(vm.oid)
    image.update_state()
    return completed | image_keys(image)


@referenced()
def acquire_file(draft: Draft, vm: PoolObject, reference: Mapping[str, str], kind: Type) -> Image:
    """Mark a kernel, initrd or context image as used by a VM, and return it.

    ``reference`` names it as a DISK would. Refuses missing rights, or a wrong type or state.
    """
    call = draft.call
    image = draft.edit(Image, references.find_id(call, Image.KIND, reference, vm.uid))
    call.authorize(needs(Right.USE, image, Image.KIND))
    if image.type != kind:
        raise internal_error(
            f"Needs an image of type {kind.name}, but image {image.oid} is {Type(image.type).name}",
            attribute="IMAGE_ID",
        )
    _check_state(image)
    image.vms.add(vm.oid)
    image.update_state()
    return image


def _check_state(image: Image) -> None:
    """Refuse an image whose state allows no further VM to use it."""
    if image.state in (State.USED_PERS, State.LOCKED_USED_PERS):
        raise internal_error(
            f"Cannot acquire image {image.oid}, it is persistent and already in use",
            attribute="IMAGE_ID",
        )
    if image.is_locked and image.target_snapshot >= 0:
        raise internal_error(
            f"Cannot acquire image {image.oid}, it is locked", attribute="IMAGE_ID"
        )
    if not (image.is_locked or image.state in (State.READY, State.USED)):
        raise internal_error(
            f"Cannot acquire image {image.oid}, it is in state: {image.state_name}",
            attribute="IMAGE_ID",
        )


def _check_size(image: Image, size: int) -> None:
    """Refuse a disk that is smaller than its image, or resizes a persistent image or CD-ROM."""
    if size != image.size and (image.persistent or image.type == Type.CDROM):
        kind = "persistent" if image.persistent else "CDROM"
        raise internal_error(
            f"SIZE attribute is not supported for {kind} image [{image.oid}].", attribute="SIZE"
        )
    if size < image.size:
        raise internal_error(
            f"SIZE of {size}MB is less than the image [{image.oid}] size of {image.size}MB.",
            attribute="SIZE",
            reason=f"The disk cannot be smaller than its image: {wording.size(image.size)}",
        )


def image_keys(image: Image) -> dict[str, str]:
    """Return the items that a DISK gets from its image, such as SOURCE, TYPE and CLONE."""
    keys = {
        "IMAGE": image.name,
        "IMAGE_ID": str(image.oid),
        "IMAGE_STATE": str(image.state),
        "SOURCE": image.source,
        "ORIGINAL_SIZE": str(image.size),
        "DISK_SNAPSHOT_TOTAL_SIZE": str(image.snapshots.total_mb),
        "DRIVER": image.format,
        "FORMAT": image.format,
    }
    if image.is_locked:
        keys["CLONING"] = "YES"
    if image.persistent and image.snapshots.next_id:
        keys["ORIGINAL_NEXT_SNAPSHOT"] = str(image.snapshots.next_id)
    kind = image.backend.disk_type.name
    if image.type == Type.CDROM:
        kind = image.backend.cdrom_type
        return keys | {"TYPE": kind, "CLONE": "NO", "SAVE": "NO", "READONLY": "YES"}
    if image.persistent:
        keys |= {"TYPE": kind, "CLONE": "NO", "SAVE": "YES", "PERSISTENT": "YES"}
        is_immutable = attributes.is_immutable(image.template)
        return keys | {"SAVE": "NO", "READONLY": "YES"} if is_immutable else keys
    return keys | {"TYPE": kind, "CLONE": "YES", "SAVE": "NO"}


def _datastore_keys(datastore: Datastore) -> dict[str, str]:
    """Return the items that a DISK gets from the datastore of its image."""
    copied = ("TM_MAD", "CLONE_TARGET", "LN_TARGET", "DISK_TYPE")
    return {
        "DATASTORE": datastore.name,
        "DATASTORE_ID": str(datastore.oid),
        "CLUSTER_ID": ",".join(map(str, sorted(datastore.clusters))),
        **{name: datastore.template.get(name) for name in copied},
        **checks.given({COMPATIBLE: datastore.template.get(COMPATIBLE)}),
        **datastore.backend.read_settings(datastore),
    }


def release(draft: Draft, image_id: int, vm_id: int, *, damaged: bool = False) -> None:
    """Record that a VM no longer uses an image, and update the image's state.

    ``damaged`` says that the disk was not copied back. That puts an OS or DATABLOCK image in ERROR,
    if it was in USED_PERS.
    """
    image = draft.edit(Image, image_id)
    image.vms.discard(vm_id)
    if image.state == State.USED_PERS and not image.vms:
        if damaged and image.may_persist:
            image.fail(
                f"The changes of VM {vm_id} may not have been saved. To use the image as it is:"
                f" oneimage enable {image_id}",
                draft.call.now,
            )
        else:
            image.modtime = draft.call.now
    image.update_state()


def location(call: Call, image: Image) -> Location:
    """Return the location by which hosts find an image's file or volume."""
    datastore = call.view(Datastore, image.datastore_id)
    owner = f"{orders.name(Image.KIND.root, image.oid)}-{image.regtime}"
    place = image.backend.locate_image(datastore, image.source, owner)
    return image.backend.locate_persistent(place) if image.persistent else place
