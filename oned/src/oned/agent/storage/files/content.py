"""Resizes, snapshots and exports a raw or qcow2 file.

A snapshot is a copy of the file, and so for a thin clone has only its changes. The guest keeps
writing to the same path, so no failure can leave it unclear which file has the current data.

In a VM that was taken over from OpenNebula, one snapshot's file name may be a link to the disk
itself: see ``protocol.layer_names``.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from functools import partial
from posixpath import dirname

from oned.agent import files
from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.backups import DiskFile
from oned.agent.facets.disk_files import DISK_FILES
from oned.agent.facets.trees import TREES
from oned.agent.facets.volumes import VOLUMES
from oned.agent.protocol import Location
from oned.agent.storage import captured, disks, unexpected
from oned.agent.storage.content import Capturable
from oned.agent.storage.files import inspection, snapshot_files
from oned.agent.storage.files.backups import TrackedFile
from oned.agent.storage.guest import Guest


class FileContent:
    def __init__(self, attempt: Attempt, path: str, disk_format: str, guest: Guest | None) -> None:
        """Open the disk or image at ``path``.

        ``guest`` is the running guest that uses it, if any.
        """
        self._attempt = attempt
        self._system = attempt.system
        self._path = path
        self._format = disk_format
        self._guest = guest
        self._directory = snapshot_files.directory(path)
        self._qemu = attempt.system.facet(DISK_FILES)

    async def size_mb(self) -> int:
        """Return the size that a guest sees."""
        return (await self._qemu.describe(await self._current(), self._format)).size_mb

    async def grow(self, size_mb: int) -> None:
        """Grow the volume if it is smaller. A guest that has it open sees the new size."""
        if await self.size_mb() < size_mb:
            if self._guest:
                await self._guest.resize(size_mb)
            else:
                await require_closed(self._attempt, path := await self._current())
                await self._attempt.check()
                await self._qemu.resize(path, self._format, size_mb, self._attempt.lock)
        await self._system.sync(self._path)

    async def snapshots(self) -> list[int]:
        """List the complete snapshots, in ascending order."""
        numbers = await snapshot_files.numbers(self._system, disks.local(self._path))
        return [it for it in numbers if not await self._is_current(self._snapshot(it))]

    async def create_snapshot(self, number: int) -> None:
        """Copy the disk to a snapshot. One that already had this number becomes ``*.stale-*``."""
        attempt = self._attempt
        path = self._snapshot(number)
        if await self._is_current(path):
            raise Failed(f"{path} is a link to the disk. Create the snapshot again")
        # A restored zone gives out IDs again.
        if not attempt.noted("vacated"):
            if await self._system.exists(path):
                stale = await unexpected.new_name(attempt, path, ".stale-")
                await attempt.check()
                await files.rename(self._system, path, stale)
            await attempt.note("vacated", True)
        if not await disks.is_published(self._system, path):
            await self._system.make_directory(self._directory)
            await disks.publish(attempt, disks.local(path), self._capture)

    async def revert(self, number: int) -> None:
        """Give a volume that no guest has open the content and size of a snapshot."""
        await require_closed(self._attempt, path := await self._current())
        await self._require_no_layers(self._snapshot(number))
        write = partial(self._duplicate, self._snapshot(number))
        await disks.publish(self._attempt, disks.local(path), write)

    async def delete_snapshot(self, number: int) -> None:
        path = self._snapshot(number)
        if await self._system.exists(self._directory) and not await self._is_current(path):
            await self._require_no_layers(await self._current(), path)
            await disks.delete(self._attempt, path)

    async def export(self, image: Location, snapshot: int | None) -> None:
        """Copy a snapshot, or for None the present content, to a new image, unless that exists."""
        if await self._system.exists(image["path"], image["host"]):
            await self._system.sync(dirname(image["path"]), image["host"])
        else:
            await self._remove_scratch()
            await self._system.facet(TREES).make_directory(dirname(image["path"]), image["host"])
            write = partial(self._export, snapshot, image["host"])
            await disks.publish(self._attempt, image, write)
        await self._remove_scratch()

    @asynccontextmanager
    async def capturing(self, guest: Guest) -> AsyncIterator[tuple[Capturable, str]]:
        """Yield the disk that ``guest`` has open, and the path beside it for QEMU's copy."""
        file = DiskFile(await self._current(), self._format, guest.uuid, guest.device)
        yield TrackedFile(self._attempt, file), self._path + captured.SUFFIX

    async def export_captured(self, image: Location) -> None:
        """Copy the captured file to a new image, unless that exists, and delete the capture."""
        await captured.to_file(self._attempt, self._path + captured.SUFFIX, image, self._format)
        await self._remove_scratch()

    async def settle(self) -> None:
        """Delete the temporary files of an interrupted operation, and sync the disk."""
        await self._remove_scratch()
        await self._system.sync(self._path)
        await self._system.sync(dirname(self._path))

    async def _export(self, snapshot: int | None, host: str, target: str) -> None:
        """Copy a snapshot, or for None the present content, to ``target`` on ``host``.

        The copy has no backing file and no internal snapshots.
        """
        lock = self._attempt.lock
        source = await self._current() if snapshot is None else self._snapshot(snapshot)
        if self._guest and snapshot is None:
            await self._capture(source := self._scratch())
        await self._attempt.say(f"Copying {self._path} to {dirname(target)}")
        info = await self._qemu.describe(source, self._format)
        # Internal snapshots contain the guest's memory, which must not end up in an image.
        if info.backing or info.internal:
            flat = self._scratch() if host else target
            await self._qemu.convert(source, flat, "", lock)
            source = flat
        if source != target:
            await self._system.copy(disks.local(source), Location(host=host, path=target), lock)

    async def _capture(self, target: str) -> None:
        """Copy the disk's present content to ``target``, through QEMU if the guest has it open."""
        path = await self._current()
        if self._guest:
            await self._qemu.create_like(path, target, self._format, self._attempt.lock)
            await self._guest.copy_to(target, self._format)
        else:
            await require_closed(self._attempt, path)
            await self._duplicate(path, target)

    async def _duplicate(self, source: str, target: str) -> None:
        """Copy a disk file with the same backing file, but without its internal snapshots."""
        await self._attempt.say(f"Copying {source}")
        info = await self._qemu.describe(source, self._format)
        lock = self._attempt.lock
        if info.internal:
            await self._qemu.convert(source, target, info.backing, lock)
        else:
            await self._system.copy(disks.local(source), disks.local(target), lock)

    async def _require_no_layers(self, *paths: str) -> None:
        """Raise ``Failed`` if any of these files is backed by this disk or one of its snapshots."""
        for path in paths if self._format == "qcow2" else ():
            await inspection.require_no_layer(self._system, path, self._path)

    async def _current(self) -> str:
        """Return the real path of the disk's file."""
        return await self._system.real_path(self._path)

    async def _is_current(self, path: str) -> bool:
        """Return True if ``path`` resolves to the disk's own file."""
        return await self._system.real_path(path) == await self._current()

    def _snapshot(self, number: int) -> str:
        """Return the path of a snapshot's file."""
        return snapshot_files.path_of(self._path, number)

    def _scratch(self) -> str:
        """Return a new path for a temporary file beside the disk.

        It has the same ``.part-`` suffix as an unfinished copy of the disk, so a file that is left
        behind is deleted together with those copies.
        """
        return f"{self._path}.part-{self._attempt.unique_name()}"

    async def _remove_scratch(self) -> None:
        """Delete the disk's temporary files and unfinished copies."""
        await self._attempt.check()
        await disks.remove_partial(self._system, disks.local(self._path))


async def require_closed(attempt: Attempt, path: str) -> None:
    """Raise ``Failed`` if a guest has the file open."""
    if await attempt.system.facet(VOLUMES).is_in_use(path):
        raise Failed(f"{path} is in use by a guest. Power the VM off, and try again")
