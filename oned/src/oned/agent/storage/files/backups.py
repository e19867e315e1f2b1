"""Backs up and restores a disk that is a file.

A checkpoint, which tracks the changes since a backup, is a dirty bitmap in a qcow2 file.
"""

from __future__ import annotations

from posixpath import dirname

from oned.agent import files
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.backups import BACKUPS, DiskFile
from oned.agent.facets.volumes import VOLUMES
from oned.agent.protocol import Disk
from oned.agent.storage import disks


class TrackedFile:
    """While a guest has it open, only libvirt's backup job can add a checkpoint and copy it."""

    exports_checkpoint = False

    def __init__(self, attempt: Attempt, file: DiskFile) -> None:
        self.file = file
        self._lock = attempt.lock
        self._qemu = attempt.system.facet(BACKUPS)
        self.open_file = file if file.uuid else None

    async def checkpoints(self) -> dict[str, bool] | None:
        """Return a map from the name of each checkpoint to whether it is valid, or None if the
        disk supports none.
        """
        return await self._qemu.checkpoints(self.file)

    async def add(self, name: str) -> None:
        """Create a checkpoint with this name."""
        await self._qemu.add_checkpoint(self.file.path, name, self._lock)

    async def remove(self, name: str) -> None:
        """Delete the checkpoint with this name."""
        await self._qemu.remove_checkpoint(self.file, name, self._lock)

    async def export(self, name: str, since: str, path: str) -> None:  # noqa: ARG002
        """Copy the disk, which no guest may have open, to a new qcow2 file at ``path``.

        If ``since`` names a checkpoint, copy only the changes after it. ``name`` is unused.
        """
        source = disks.local(self.file.path)
        await self._qemu.export(source, self.file.format, since, path, self._lock)


class FileReplacement:
    """Writes a new file beside the disk, and renames it."""

    def __init__(self, attempt: Attempt, disk: Disk, path: str) -> None:
        self._attempt = attempt
        self._system = attempt.system
        self._disk = disk
        self._path = path

    async def begin(self) -> None:
        """Do nothing, because the disk stays untouched until ``commit``."""

    async def write(self, chain: list[str]) -> str:
        """Write a chain durably to a temporary file beside the disk, and return its path."""
        system = self._system
        disk = self._disk
        lock = self._attempt.lock
        qemu = system.facet(BACKUPS)
        path = f"{self._path}.part-{self._attempt.unique_name()}"
        if disk["source"] and disk.get("kind") == "thin":  # The domain names its backing file.
            base = disk["source"]["path"]
            await system.facet(VOLUMES).create_overlay(path, base, disk["size_mb"], lock)
            await qemu.overwrite(chain, disks.local(path), disk["format"], lock)
        else:
            await qemu.flatten(chain, path, disk["format"], lock)
            await system.grow_disk(path, disk["format"], disk["size_mb"], lock)
        await system.sync(path)
        await system.sync(dirname(path))
        return path

    async def commit(self, written: str) -> None:
        """Rename the file ``written`` over the disk, unless an earlier attempt already has."""
        if await self._system.exists(written):
            await self._attempt.check()
            await files.rename(self._system, written, self._path)

    async def settle(self) -> None:
        """Delete the disk's temporary files, which discards any uncommitted content."""
        await disks.remove_partial(self._system, disks.local(self._path))
        await self._system.sync(dirname(self._path))
