"""Released names that chose between files and Ceph. The storage interface has replaced them."""

from __future__ import annotations

from collections.abc import Mapping, MutableMapping
from enum import IntEnum

from oned.agent import storage
from oned.agent.execution.attempt import Attempt
from oned.agent.protocol import Location, disk_types
from oned.agent.protocol.disk_types.ceph import DISK_TYPE, Ceph
from oned.agent.storage.ceph.content import RbdContent
from oned.agent.storage.ceph.linux import Cluster
from oned.agent.storage.content import Content
from oned.agent.storage.files.content import FileContent
from oned.agent.system import Lock
from oned.fsck import sizes
from oned.fsck.objects import Items
from oned.model.calls.call import Call
from oned.resources.datastores import Datastore, backends
from oned.resources.datastores.backends.ceph import CEPH
from oned.resources.datastores.backends.ceph import add_source as add_source  # noqa: PLC0414

STORES = {name: store for it in storage.backends().values() for name, store in it.stores.items()}
SETTINGS_FILE = "ceph.conf"


class DiskType(IntEnum):
    FILE = disk_types.FILE.number
    RBD = DISK_TYPE.number


def is_pooled(disk: Mapping[str, str]) -> bool:
    """Return True if a VM's DISK is an RBD image in a Ceph pool."""
    return backends.of_disk(disk) is CEPH


def is_in_ceph(disk: Items) -> bool:
    return sizes.disk_type(disk) == DISK_TYPE


def bind(disk: MutableMapping[str, str], vm_id: int, system: Datastore) -> None:
    """Set the Ceph attributes of a VM's DISK in place, if the disk belongs in Ceph.

    A disk with an image belongs there if it is an RBD disk. A volatile disk (one without an image)
    does if the system datastore ``system`` uses Ceph. In any case, a volatile disk first loses the
    attributes of its former backend.
    """
    is_volatile = "IMAGE_ID" not in disk
    if is_volatile:
        backends.of_disk(disk).unbind(disk)
    if system.backend is CEPH if is_volatile else is_pooled(disk):
        CEPH.bind(disk, vm_id, system, None)


def location(call: Call, disk: Mapping[str, str]) -> Location:
    """Return the ``Location`` of the RBD image behind a VM's DISK."""
    return CEPH.locate(call.view(Datastore, int(disk["DATASTORE_ID"])), disk["RBD_NAME"])


def image_content(attempt: Attempt, image: Location, disk_format: str) -> Content:
    """Return the object through which the agent accesses an image's data, in a file or in Ceph."""
    if disk_types.is_file(image):
        return FileContent(attempt, image["path"], disk_format, None)
    return RbdContent(attempt, image, None)


async def export(ceph: Ceph, image: str, path: str, lock: Lock) -> None:
    """Copy an RBD image to the file ``path``."""
    await Cluster(ceph, lock).export(image, path)
