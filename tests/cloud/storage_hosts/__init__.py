"""Two simulated hosts and two real ones that share a datastore, with the same means to observe.

Each storage backend has a module here, named like its folders, with:

SETTINGS    the attributes that its datastores need on these hosts
Simulated   a ``SimulatedPair`` that has its storage
real        returns such a ``RealPair``, given pytest's ``request``

It may also have ``VARIANTS``, settings with which its disks have other capabilities, and
``TIMEOUT_SECONDS`` for each test.
"""

import asyncio
from functools import cache
from importlib import import_module
from types import ModuleType
from typing import Any, NamedTuple

from lab.hostlab import guests
from lab.hostlab.lab import Lab
from oned.agent.agent import Agent
from oned.agent.protocol import Token
from oned.controller.drivers.ssh.driver import SshDriver
from oned.resources.datastores import backends
from oned.resources.datastores.backends import Backend
from proof.orders import DATASTORES, Subject, Vm
from proof.sim.cloud import ceph as simulated
from proof.sim.cloud.domain import Domain
from proof.sim.cloud.files import Directory, DiskImage
from proof.sim.cloud.hypervisor import Health, Hypervisor
from proof.sim.cloud.system import SimSystem
from tests.cloud.contract_hosts import until

SHARED_ID = 50
SHARED = f"{DATASTORES}/{SHARED_ID}"
TOKEN = Token(history="zone", term=1)


def of(backend: Backend) -> ModuleType:
    return import_module(f"{__name__}.{backend.disk_type.backend}")


class Variant(NamedTuple):
    backend: Backend
    name: str
    settings: str


@cache
def variants() -> dict[Backend, Variant]:
    found = [Variant(it, it.name, of(it).SETTINGS) for it in backends.ALL]
    found += [each for it in backends.ALL for each in getattr(of(it), "VARIANTS", ())]
    return {it.backend: it for it in found}


class _Pair:
    """The defaults suit a backend whose images and disks are all alike."""

    backend: Backend

    def new_image(self) -> str:
        raise NotImplementedError

    def new_persistent_image(self) -> str:
        return self.new_image()

    def new_volume(self) -> str:
        """Create a volume that no zone has marked."""
        return self.new_image()

    def fence_first(self) -> None:
        """Do to the first host's storage what fencing does, if its epoch alone is not enough."""


class RealPair(_Pair):
    """Files are those that the first host sees."""

    def __init__(self, lab: Lab) -> None:
        self._lab, self._first = lab, lab.hosts[0]
        lab.share_datastore(SHARED_ID)
        self.hosts: list[Any] = []

    async def connect(self) -> None:
        driver = SshDriver(self._lab.ssh_directory)
        self.hosts = [await driver.connect(it.address, TOKEN) for it in self._lab.hosts]

    def close(self) -> None:
        for connection in self.hosts:
            connection.close()
        for run in self._lab.runs():
            if run.is_running:
                self._lab.host(run.host).virsh("destroy", run.domain)

    def new_image(self) -> str:
        path, raw = f"{SHARED}/image-{Subject().name}", self._lab.share(guests.tiny())
        self._first.run("qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, path)
        return path

    def exists(self, path: str) -> bool:
        return self._first.run("sh", "-c", 'test -e "$0" || echo no', path) == ""

    def writes(self, path: str) -> int:
        """How many guests have written to a disk."""
        dump = self._first.run("qemu-io", "-rU", "-f", "qcow2", "-c", "read -v 512 1", path)
        return int(dump.split()[1], 16)

    def is_thin(self, path: str) -> bool:
        return "backing file" in self._first.run("qemu-img", "info", "-U", path)

    async def let_guest_write(self, _vm: Vm, path: str, count: int) -> None:
        await until(lambda: self.writes(path) == count)


class SimulatedPair(_Pair):
    def __init__(self) -> None:
        loop = asyncio.get_running_loop()
        self._nodes = {name: Hypervisor(name, loop) for name in ("a", "b")}
        for node in self._nodes.values():
            node.health = Health(copy_seconds=0.01, start_seconds=0.01)
            node.peers = self._nodes
        self.share_datastore(SHARED_ID)
        self._files = self._nodes["a"].files
        self.hosts: list[Any] = [Agent(SimSystem(it), TOKEN) for it in self._nodes.values()]

    def share_datastore(self, oid: int) -> None:
        mount = Directory()
        for node in self._nodes.values():
            node.files.find(DATASTORES).change({str(oid): mount})

    def add_datastore(self, oid: int, *, is_system: bool) -> None:
        """Provide the storage of a new datastore."""
        if self.backend.shares_directories:
            self.share_datastore(oid)

    async def connect(self) -> None:
        for agent in self.hosts:
            await agent.accept()

    def close(self) -> None:
        for node in self._nodes.values():
            node.lose_power()

    def new_image(self) -> str:
        self._files.put(path := f"{SHARED}/image-{Subject().name}", DiskImage("qcow2"))
        return path

    def exists(self, path: str) -> bool:
        return self._files.find(simulated.path_of(path)) is not None

    def writes(self, path: str) -> int:
        return len(self._files.read(simulated.path_of(path)).writes)

    def is_thin(self, path: str) -> bool:
        return self._files.read(path).external

    async def let_guest_write(self, vm: Vm, _path: str, count: int) -> None:
        self.domain(vm.name).write(count)

    def domain(self, uuid: str) -> Domain:
        (found,) = (it.domains[uuid] for it in self._nodes.values() if uuid in it.domains)
        return found


Pair = RealPair | SimulatedPair
