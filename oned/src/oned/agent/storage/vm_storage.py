"""The store of a VM that has RBD disks beside its directory."""

from __future__ import annotations

from oned.agent.execution.attempt import Attempt
from oned.agent.protocol import Disk, Machine
from oned.agent.storage.ceph.facet import CEPH
from oned.agent.storage.ceph.volume import RbdVolume
from oned.agent.storage.interface import Store


class PooledStore:
    """The RBD disks stay when the directory is deleted: the VM may have moved to another host."""

    def __init__(self, attempt: Attempt, machine: Machine, directory: Store) -> None:
        self._attempt, self._machine, self._directory = attempt, machine, directory
        self.path, self.claim, self.require = directory.path, directory.claim, directory.require
        self.delete, self.delete_all = directory.delete, directory.delete_all

    async def activate(self) -> None:
        attempt, machine = self._attempt, self._machine
        await self._directory.activate()
        is_open = machine["uuid"] in (await attempt.system.domains()).values()
        if not is_open:
            await _provide_secrets(attempt, machine)
        for volume in volumes(attempt, machine):
            await volume.activate(is_open=is_open)

    async def create(self, disk: Disk) -> None:
        if "volume" in disk:
            await RbdVolume(self._attempt, self._machine, disk).create()
        else:
            await self._directory.create(disk)


def volumes(attempt: Attempt, machine: Machine) -> list[RbdVolume]:
    return [RbdVolume(attempt, machine, disk) for disk in machine.get("volumes", ())]


async def prepare_arrival(attempt: Attempt, machine: Machine) -> None:
    """Check that this host can open a VM's RBD disks, without taking them over."""
    for volume in volumes(attempt, machine):
        await volume.require()
    await _provide_secrets(attempt, machine)


async def _provide_secrets(attempt: Attempt, machine: Machine) -> None:
    clusters = (disk["volume"]["ceph"] for disk in machine.get("volumes", ()))
    for ceph in {it["secret"]: it for it in clusters}.values():
        await attempt.system.facet(CEPH)(ceph, attempt.lock).provide_secret()
