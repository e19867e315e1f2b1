"""The checkpoints from which a disk's changes are known: bitmaps of a file, or RBD snapshots.

Each has the random label of its backup in its name. So a disk that was copied, replaced or crashed
either has exactly the changes since that backup, or has no valid checkpoint of that name.
"""

from __future__ import annotations

import re
from collections.abc import Iterable
from typing import Protocol

from oned.agent import storage
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.backups import BACKUPS, DiskFile
from oned.agent.facets.migrations import MIGRATIONS
from oned.agent.protocol import Disk, Location, Machine
from oned.agent.protocol.backups import SourceDisk
from oned.agent.storage import disks
from oned.agent.storage.ceph.rbd import RbdImage
from oned.agent.storage.ceph.volume import RbdVolume
from oned.agent.storage.files.content import require_closed
from oned.agent.storage.files.volume import data_path

_PREFIX = "onezone-backup-"
OF_BACKUPS = re.compile(rf"{_PREFIX}\w+|one-[0-9]+-[0-9]+|one_backup_[0-9]+")
"""The names of checkpoints, with those that OpenNebula has left on a disk."""


def checkpoint(label: str) -> str:
    return label and f"{_PREFIX}{label}"


class Tracked(Protocol):
    """One disk of a backup."""

    async def checkpoints(self) -> dict[str, bool] | None:
        """Return whether each checkpoint is valid; None if the disk can have none."""

    async def add(self, name: str) -> None: ...

    async def remove(self, name: str) -> None: ...

    async def export(self, name: str, since: str, path: str) -> None:
        """Copy the content at the checkpoint that was just added, or its changes ``since``."""


class TrackedFile:
    """While a guest has it open, only libvirt's backup job can add a checkpoint and copy it."""

    def __init__(self, attempt: Attempt, file: DiskFile) -> None:
        self.file, self._lock, self._qemu = file, attempt.lock, attempt.system.facet(BACKUPS)

    async def checkpoints(self) -> dict[str, bool] | None:
        return await self._qemu.checkpoints(self.file)

    async def add(self, name: str) -> None:
        await self._qemu.add_checkpoint(self.file.path, name, self._lock)

    async def remove(self, name: str) -> None:
        await self._qemu.remove_checkpoint(self.file, name, self._lock)

    async def export(self, name: str, since: str, path: str) -> None:  # noqa: ARG002
        source = disks.local(self.file.path)
        await self._qemu.export(source, self.file.format, since, path, self._lock)


class TrackedRbd:
    def __init__(self, attempt: Attempt, location: Location) -> None:
        self._attempt, self._location = attempt, location
        self._image = RbdImage(attempt, location)

    async def checkpoints(self) -> dict[str, bool]:
        return dict.fromkeys(await self._image.cluster.snapshots(self._image.name), True)

    async def add(self, name: str) -> None:
        await self._image.cluster.create_snapshot(f"{self._image.name}@{name}")

    async def remove(self, name: str) -> None:
        await self._image.remove_snapshots(name)

    async def export(self, name: str, since: str, path: str) -> None:
        snapshot = self._location.copy()
        snapshot["path"] += f"@{name}"
        qemu = self._attempt.system.facet(BACKUPS)
        await qemu.export(snapshot, "raw", since, path, self._attempt.lock)


async def of(attempt: Attempt, machine: Machine, source: SourceDisk, *, is_live: bool) -> Tracked:
    """Open a disk, or raise ``Failed`` if this placement may not."""
    disk = source["disk"]
    if "volume" in disk:
        metadata = await RbdVolume(attempt, machine, disk).require()
        await RbdImage(attempt, disk["volume"]).finish_revert(metadata)
        return TrackedRbd(attempt, disk["volume"])
    await storage.of(attempt, machine).require()
    file = DiskFile(await attempt.system.real_path(data_path(machine, disk)), disk["format"])
    if is_live:
        return TrackedFile(attempt, file._replace(uuid=machine["uuid"], device=source["device"]))
    await require_closed(attempt, file.path)
    return TrackedFile(attempt, file)


async def remove_bitmaps(attempt: Attempt, machine: Machine, opened: Iterable[Disk]) -> None:
    """Remove all bitmaps from these qcow2 files of a running guest."""
    system, uuid = attempt.system, machine["uuid"]
    paths = {await system.real_path(data_path(machine, disk)) for disk in opened}
    for device, drive in (await system.facet(MIGRATIONS).drives(uuid)).items():
        if drive.path and await system.real_path(drive.path) in paths:
            disk = TrackedFile(attempt, DiskFile(drive.path, "qcow2", uuid, device))
            for name in await disk.checkpoints() or ():
                await attempt.check()
                await disk.remove(name)
