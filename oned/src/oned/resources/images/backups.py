"""Locates the files of a backup image, and checks whether it may be restored or deleted."""

from oned.agent.protocol.backups import DUMMY_SOURCE, Delete, Link
from oned.agent.protocol.repositories import Repository
from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.failures import Code, action_error, transient
from oned.model.tables import orders, rows
from oned.model.tables.entry import Reader
from oned.model.tables.orders import Target
from oned.resources import datastores
from oned.resources.datastores import Datastore, repositories, space, unverified
from oned.resources.images.model import Image, State
from oned.template import types

STORE, DISCARD, MERGE, PRUNE = PURPOSES = ("store", "discard", "merge", "prune")
"""The purposes of the orders that a running backup writes for its image."""

_RESTORING = rows.search(
    "operations",
    "SELECT vm FROM operations WHERE kind = 'backup-restore' AND arguments LIKE ? LIMIT 1",
)
_BACKING_UP = rows.search("vm_backups", "SELECT vm FROM vm_backups WHERE image = ? LIMIT 1")
_OF_VM = rows.search(
    "object_references",
    "SELECT owner_id FROM object_references WHERE relation = 'IMAGE/VMS' AND member_id = ?",
)


def of_vm(tables: Reader, vm: int) -> set[int]:
    """Search the database for the finished backup images of VM ``vm``, and return their IDs.

    If the VM still exists, read ``Vm.backups.images`` instead.
    """
    used = Image.load_all(tables, {int(oid or 0) for (oid,) in tables.rows(*_OF_VM(vm))})
    return {image.oid for image in used if image.is_backup and image.source}


def hold(call: Call, image: Image) -> str:
    """Return why a backup must not be extended, merged or deleted, or "" if it may.

    After a restore of the zone, each backup must first be reconciled with its datastore.
    """
    if unverified.differs(call.reader, image.oid):
        return f"Backup {image.oid} has changed since the restored point. See 'onezone reclaim'"
    datastore = image.datastore_id
    if is_dummy(image) or not unverified.is_unsurveyed(
        call.reader, datastore=datastore, image=image.oid
    ):
        return ""
    return f"Backup {image.oid} is not compared with datastore {datastore} since the zone's restore"


def saved_vm(image: Image) -> int:
    """Return the ID of the VM that this image is a backup of, or -1."""
    return min(image.vms, default=-1)


def is_dummy(image: Image) -> bool:
    """Return True if a dummy host made the backup, so that it has no files."""
    return image.source == DUMMY_SOURCE


def repository(call: Call, image: Image) -> Repository:
    """Return how hosts reach the directory with a backup's files, without credentials."""
    return repositories.repository(call.view(Datastore, image.datastore_id), directory(call, image))


def directory(call: Call, image: Image) -> str:
    """Return the name of a backup's directory in its datastore: the VM's ID, or ``job_<ID>``.

    The latter is because in OpenNebula, the VMs of a backup job share a restic repository.
    """
    datastore = call.view(Datastore, image.datastore_id)
    job = types.Integer().read(image.template.get("BACKUP_JOB_ID"), None)
    is_shared = datastore.ds_mad == "restic" and job is not None
    return f"job_{job}" if is_shared else str(saved_vm(image))


def worker(call: Call, image: Image) -> Target:
    """Return the host that merges, deletes and describes a backup."""
    if is_dummy(image):
        return space.DUMMY_STORAGE
    return datastores.required_target(call, call.view(Datastore, image.datastore_id))


def chain(image: Image, last: int = -1) -> list[Link]:
    """Return the ID and source of each finished increment in a backup image, oldest first.

    A non-incremental backup gives one entry. Increments after ``last`` are left out, unless
    ``last`` is -1.
    """
    links = [Link(id=each.id, source=each.source) for each in image.increments]
    if not links and image.source:
        links = [Link(id=0, source=image.source)]
    return [each for each in links if last < 0 or each["id"] <= last]


def load_readable(call: Call, oid: int, increment: int) -> Image:
    """Load a backup that the caller may restore now, or raise ``Failure``."""
    image = call.load_authorized(Image, oid, Right.USE)
    if not image.is_backup:
        raise action_error("Image has to be of type BACKUP", attribute="IMAGE_ID")
    # It has the VM's disks and its context. A lock against deletion does not stop a restore.
    call.authorize(needs(Right.MANAGE, image, Image.KIND, lock=False))
    if image.has_failed and (reason := hold(call, image)):
        raise action_error(reason, attribute="IMAGE_ID")
    if not image.source or image.state not in (State.READY, State.LOCKED):
        raise action_error(
            f"Cannot restore a backup in state {image.state_name}", attribute="IMAGE_ID"
        )
    if (order := orders.load(call.reader, Image.KIND.root, oid)) and order.purpose == MERGE:
        raise transient(
            f"The increments of backup {oid} are being merged. Try again later", Code.ACTION
        )
    if increment not in (-1, *(ids := [each["id"] for each in chain(image)])):
        raise action_error(
            f"Wrong increment. Backup {oid} has {ids[0]} to {ids[-1]}", attribute="INCREMENT_ID"
        )
    return image


def reader(call: Call, image: Image) -> str:
    """Name an object that is being restored from this backup, as "image N" or "VM N".

    Returns "" if no restore is in progress.
    """
    if image.clones:
        return f"image {min(image.clones)}"
    restoring = call.reader.rows(*_RESTORING(f'%"image_id":{image.oid},%'))
    return f"VM {restoring[0][0]}" if restoring else ""


def check_unused(call: Call, image: Image) -> None:
    """Refuse to delete a backup that is being written or read."""
    for (vm,) in call.reader.rows(*_BACKING_UP(image.oid)):
        raise action_error(
            "Cannot delete image. Active backup on the associated VM. Wait for it, or run:"
            f" onevm backup-cancel {vm}"
        )
    if restored := reader(call, image):
        raise action_error(f"Cannot delete image. It is being restored to {restored}.")


def deletion(call: Call, image: Image, links: list[Link]) -> Delete:
    """Build the host action that deletes the backups ``links`` of an image."""
    sources = [each["source"] for each in links]
    return Delete(action="delete-backups", repository=repository(call, image), sources=sources)
