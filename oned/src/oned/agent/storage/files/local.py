"""Volumes as full copies on the host's own disk. Its journal alone keeps late orders out."""

from __future__ import annotations

from oned.agent.execution.attempt import Attempt
from oned.agent.protocol import Disk, Machine
from oned.agent.storage import directories, disks
from oned.agent.storage.files import inspection, snapshot_files


class LocalStore:
    def __init__(self, attempt: Attempt, machine: Machine) -> None:
        self._attempt = attempt
        self._system = attempt.system
        self._machine, self._directory = machine, machine["directory"]

    def path(self, name: str) -> str:
        return f"{self._directory}/{name}"

    async def claim(self) -> None:
        await directories.claim(self._attempt, self._directory)

    async def require(self) -> None:
        await directories.require(self._attempt, self._directory)

    async def activate(self) -> None:
        await self.require()

    async def create(self, disk: Disk) -> None:
        await self.require()
        await inspection.require_kind(self._system, self._machine, disk)
        await disks.create(self._attempt, self._directory, disk)
        if image := disk["source"]:
            copy = disks.local(self.path(disk["name"]))
            await snapshot_files.copy(self._attempt, image, copy, disk.get("snapshots", ()))

    async def delete(self, name: str) -> None:
        await self.require()
        await disks.delete(self._attempt, self.path(name))
        await snapshot_files.delete_expected(self._attempt, self.path(name))

    async def delete_all(self) -> None:
        await directories.delete(self._attempt, self._directory, "", self._check_unused)

    async def _check_unused(self, directory: str) -> None:
        for name in await self._system.names(directory):
            if name in self._machine.get("links", ()):
                await inspection.require_link(self._system, f"{directory}/{name}")
            elif not name.startswith("."):
                await disks.require_unused(self._system, f"{directory}/{name}")
