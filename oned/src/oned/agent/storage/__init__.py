"""The host's half of storage. Actions reach every backend through the functions below.

Each subfolder is one backend, and has a ``BACKEND`` that implements ``interface``. The modules
beside them serve all backends: a VM's directory, and files that are complete or absent.
See docs/development/storage-backends.md.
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
    """All backends, by the name of their folder."""
    folders = (it.name for it in iter_modules(__path__) if it.ispkg)
    return {name: import_module(f"{__name__}.{name}").BACKEND for name in folders}


def backend(place: Mapping[str, object] | None) -> Backend:
    """Choose the backend of a ``Location`` or a ``Measure``. None stands for a file."""
    name = disk_types.backend_of(place)
    if name not in backends():
        raise _unknown(name)
    return backends()[name]


def directory(attempt: Attempt, machine: Machine) -> Store:
    """The VM's directory alone, without its other disks."""
    name = machine.get("storage", "local")
    for each in backends().values():
        if name in each.stores:
            return each.stores[name](attempt, machine)
    raise _unknown(name)


def of(attempt: Attempt, machine: Machine) -> Store:
    """The VM's directory and all its disks."""
    store = directory(attempt, machine)
    return VmStorage(attempt, machine, store) if machine.get("volumes") else store


def volume(attempt: Attempt, machine: Machine, disk: Disk) -> Volume:
    return backend(disk.get("volume")).volume(attempt, machine, disk)


def volumes(attempt: Attempt, machine: Machine) -> list[Volume]:
    """The VM's disks that are outside its directory."""
    return [volume(attempt, machine, disk) for disk in machine.get("volumes", ())]


def is_file(disk: Disk) -> bool:
    """Whether a disk is a file, or a link to one, in its VM's directory."""
    return disk_types.is_file(disk.get("volume"))


def mounts(machine: Machine, volumes: Iterable[Disk] = ()) -> list[str]:
    """The directories on this host of a VM's system datastore, and of these volumes' images."""
    return [dirname(machine["directory"]), *disks.mounts(it["source"] for it in volumes)]


def mounts_of_xml(machine: Machine, xml: str) -> list[str]:
    """The same for the XML of a domain or device. libvirt would block on one that hangs."""
    found = set()
    with suppress(ET.ParseError):  # libvirt explains that.
        sources = ET.fromstring(xml).iterfind(".//source[@file]")  # noqa: S314
        found = {dirname(it.attrib["file"]) for it in sources}
    return [*mounts(machine), *sorted(found - {machine["directory"]})]


async def prepare_arrival(attempt: Attempt, machine: Machine) -> None:
    """Let this host open a VM's disks outside its directory, without taking them over."""
    for each in volumes(attempt, machine):
        await each.prepare_arrival()
    await _connect(attempt, machine)


async def deactivate(attempt: Attempt, machine: Machine) -> None:
    """Give up a VM's disks outside its directory, so that another host can have them."""
    for each in volumes(attempt, machine):
        await each.deactivate()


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
        self.delete = directory.delete

    async def activate(self) -> None:
        attempt = self._attempt
        machine = self._machine
        await self._directory.activate()
        is_open = machine["uuid"] in (await attempt.system.domains()).values()
        if not is_open:
            await _connect(attempt, machine)
        for each in volumes(attempt, machine):
            await each.activate(is_open=is_open)

    async def create(self, disk: Disk) -> None:
        await volume(self._attempt, self._machine, disk).create()

    async def delete_all(self) -> None:
        await deactivate(self._attempt, self._machine)
        await self._directory.delete_all()


async def _connect(attempt: Attempt, machine: Machine) -> None:
    for each in backends().values():
        if own := [it for it in machine.get("volumes", ()) if backend(it["volume"]) is each]:
            await each.connect(attempt, own)


def _unknown(name: str) -> AgentError:
    return AgentError(f"This release has no storage backend {name}. Finish the zone's upgrade")
