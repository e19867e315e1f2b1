"""The host's half of the storage backends. ``oned.resources.datastores.backends`` has the other."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from posixpath import dirname

from oned.agent.errors import AgentError
from oned.agent.execution.attempt import Attempt
from oned.agent.protocol import Disk, Location, Machine
from oned.agent.storage import disks
from oned.agent.storage.ceph.content import RbdContent
from oned.agent.storage.ceph.volume import RbdVolume
from oned.agent.storage.content import Content
from oned.agent.storage.files.content import FileContent
from oned.agent.storage.files.local import LocalStore
from oned.agent.storage.files.shared import SharedStore
from oned.agent.storage.files.volume import FileVolume
from oned.agent.storage.interface import Store, Volume
from oned.agent.storage.vm_storage import PooledStore

BACKENDS: dict[str, Callable[[Attempt, Machine], Store]] = {
    "local": LocalStore,
    "shared": SharedStore,
    "ceph": LocalStore,
}
"""The kind of directory that each backend gives a VM. Any of them can have RBD disks beside it."""


def of(attempt: Attempt, machine: Machine) -> Store:
    """The volumes of a VM in its system datastore."""
    name = machine.get("storage", "local")
    if name not in BACKENDS:
        raise AgentError(f"This release has no storage backend {name}. Finish the zone's upgrade")
    store = BACKENDS[name](attempt, machine)
    return PooledStore(attempt, machine, store) if machine.get("volumes") else store


def volume(attempt: Attempt, machine: Machine, disk: Disk) -> Volume:
    """Choose the backend of one disk."""
    if "volume" in disk:
        return RbdVolume(attempt, machine, disk)
    return FileVolume(attempt, machine, disk, of(attempt, machine))


def image_content(attempt: Attempt, image: Location, disk_format: str) -> Content:
    """Open an image that no VM uses, on its storage host."""
    if "ceph" in image:
        return RbdContent(attempt, image, None)
    return FileContent(attempt, image["path"], disk_format, None)


def mounts(machine: Machine, volumes: Iterable[Disk] = ()) -> list[str]:
    """The directories on this host of a VM's system datastore, and of these volumes' images."""
    images = (it["source"] for it in volumes if "volume" not in it)
    return [dirname(machine["directory"]), *disks.mounts(images)]
