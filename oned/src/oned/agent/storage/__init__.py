"""Storage on a host. Actions reach every backend through the functions below.

A VM's ``Store`` is its directory. A ``Volume`` is one of its disks: a file in that directory, or an
RBD image or logical volume outside it. To *activate* shared storage records the epoch, which locks
out earlier placements. To *publish* data is to write it under a temporary name and then rename it.

Begin reading at ``interface``. Each subpackage (``files``, ``ceph``, ``lvm``) is one backend, and
has a ``BACKEND`` that implements it. The other modules serve all backends. See
docs/development/storage-backends.md.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from contextlib import suppress
from functools import cache
from importlib import import_module
from pkgutil import iter_modules
from posixpath import dirname
from xml.etree import ElementTree as ET

from oned.agent.errors import AgentError
from oned.agent.execution.attempt import Attempt
from oned.agent.protocol import Disk, Machine, disk_types
from oned.agent.storage import disks
from oned.agent.storage.interface import Backend, Store, Volume


@cache
def backends() -> Mapping[str, Backend]:
    """Return all storage backends, by the name of their subpackage."""
    folders = (it.name for it in iter_modules(__path__) if it.ispkg)
    return {name: import_module(f"{__name__}.{name}").BACKEND for name in folders}


def backend(place: Mapping[str, object] | None) -> Backend:
    """Return the storage backend of ``place``: the location of a volume, or a query about a
    datastore.

    None selects the backend for files. Raises ``AgentError`` if this release lacks the backend.
    """
    name = disk_types.backend_of(place)
    if name not in backends():
        raise _unknown(name)
    return backends()[name]


def directory(attempt: Attempt, machine: Machine) -> Store:
    """Return a ``Store`` for the VM's directory alone, without the disks outside it."""
    name = machine.get("storage", "local")
    for candidate in backends().values():
        if name in candidate.stores:
            return candidate.stores[name](attempt, machine)
    raise _unknown(name)


def of(attempt: Attempt, machine: Machine) -> Store:
    """Return a ``Store`` for the VM's directory and all its disks."""
    store = directory(attempt, machine)
    return VmStorage(attempt, machine, store) if machine.get("volumes") else store


def volume(attempt: Attempt, machine: Machine, disk: Disk) -> Volume:
    """Return the ``Volume`` for one of a VM's disks, from that disk's backend."""
    return backend(disk.get("volume")).volume(attempt, machine, disk)


def volumes(attempt: Attempt, machine: Machine) -> list[Volume]:
    """Return the VM's disks that are outside its directory."""
    return [volume(attempt, machine, disk) for disk in machine.get("volumes", ())]


def is_file(disk: Disk) -> bool:
    """Whether a disk is a file, or a link to one, in its VM's directory."""
    return disk_types.is_file(disk.get("volume"))


def mounts(machine: Machine, volumes: Iterable[Disk] = ()) -> list[str]:
    """Return the local directories of a VM's system datastore, and of these disks' images."""
    return [dirname(machine["directory"]), *disks.mounts(it["source"] for it in volumes)]


def mounts_of_xml(machine: Machine, xml: str) -> list[str]:
    """Return the directories of a VM's system datastore, and of other files that ``xml`` names.

    ``xml`` is that of a domain or device. libvirt would block on a directory whose mount hangs.
    """
    parents = set()
    with suppress(ET.ParseError):  # libvirt explains that.
        sources = ET.fromstring(xml).iterfind(".//source[@file]")  # noqa: S314
        parents = {dirname(it.attrib["file"]) for it in sources}
    return [*mounts(machine), *sorted(parents - {machine["directory"]})]


async def prepare_arrival(attempt: Attempt, machine: Machine) -> None:
    """Let this host open a VM's disks outside its directory, without taking them over."""
    for disk in volumes(attempt, machine):
        await disk.prepare_arrival()
    await _connect(attempt, machine)


async def deactivate(attempt: Attempt, machine: Machine) -> None:
    """Give up a VM's disks outside its directory, so that another host can have them."""
    for disk in volumes(attempt, machine):
        await disk.deactivate()


class VmStorage:
    """The ``Store`` of a VM that has disks outside its directory.

    They stay when the directory is deleted: the VM may have moved to another host.
    """

    def __init__(self, attempt: Attempt, machine: Machine, directory: Store) -> None:
        self._attempt = attempt
        self._machine = machine
        self._directory = directory
        self.path = directory.path
        self.claim = directory.claim
        self.require = directory.require
        self.epoch = directory.epoch
        self.delete = directory.delete

    async def activate(self) -> None:
        """Activate the VM's directory and volumes.

        Unless the domain is already on this host, also give libvirt any keys that it needs.
        """
        attempt = self._attempt
        machine = self._machine
        await self._directory.activate()
        is_open = machine["uuid"] in (await attempt.system.domains()).values()
        if not is_open:
            await _connect(attempt, machine)
        for disk in volumes(attempt, machine):
            await disk.activate(is_open=is_open)

    async def create(self, disk: Disk) -> None:
        """Create a disk with its own backend, unless it exists."""
        await volume(self._attempt, self._machine, disk).create()

    async def delete_all(self) -> None:
        """Delete the VM's directory. Its volumes are only deactivated."""
        await deactivate(self._attempt, self._machine)
        await self._directory.delete_all()


async def _connect(attempt: Attempt, machine: Machine) -> None:
    """Have each backend give libvirt what it needs to open the VM's volumes, such as keys."""
    for candidate in backends().values():
        if own := [
            disk for disk in machine.get("volumes", ()) if backend(disk["volume"]) is candidate
        ]:
            await candidate.connect(attempt, own)


def _unknown(name: str) -> AgentError:
    """Return the error for a storage backend that this release lacks."""
    return AgentError(f"This release has no storage backend {name}. Finish the zone's upgrade")
