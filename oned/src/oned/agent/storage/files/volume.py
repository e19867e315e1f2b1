"""A disk that is a file in its VM's directory, or a link there to an image that is used in
place.
"""

from __future__ import annotations

from oned.agent import files
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.backups import DiskFile
from oned.agent.protocol import Disk, Machine
from oned.agent.storage import unexpected
from oned.agent.storage.content import Content
from oned.agent.storage.files import inspection, snapshot_files
from oned.agent.storage.files.backups import FileReplacement, TrackedFile
from oned.agent.storage.files.content import FileContent, require_closed
from oned.agent.storage.guest import Guest
from oned.agent.storage.interface import Replacement, Store, Tracked, Volume


class FileVolume(Volume):
    def __init__(self, attempt: Attempt, machine: Machine, disk: Disk, store: Store) -> None:
        self._attempt = attempt
        self._machine = machine
        self._disk = disk
        self._store = store

    async def create(self) -> None:
        await self._store.create(self._disk)

    async def open(self, guest: Guest | None) -> Content:
        """Return the object that resizes, snapshots and exports this disk.

        ``guest`` is the running guest that has the disk open, if any. Raises ``Failed`` if this
        host may not use the VM's directory.
        """
        await self._store.require()
        path = data_path(self._machine, self._disk)
        return FileContent(self._attempt, path, self._disk["format"], guest)

    async def verify(self) -> None:
        """Raise ``Failed`` if changing this disk would change another disk's or image's data."""
        await inspection.require_kind(self._attempt.system, self._machine, self._disk)

    async def set_aside(self) -> None:
        """Free the disk's name by renaming the data of an earlier disk with this ID.

        Raises ``Failed`` if a guest uses that data.
        """
        attempt = self._attempt
        await self._store.require()
        present = await attempt.system.names(self._machine["directory"])
        for name in (self._disk["name"], snapshot_files.directory(self._disk["name"])):
            if name in present:
                path = self._store.path(name)
                await require_closed(attempt, path)
                stale = await unexpected.new_name(attempt, path, ".stale-")
                await attempt.check()
                await files.rename(attempt.system, path, stale)

    async def delete(self) -> None:
        """Delete the disk and its snapshots, except snapshots that the zone's database lacks.

        For an image that is used in place, delete only the link. Raises ``Failed`` if a guest has
        the disk's own file open.
        """
        if self._disk.get("kind") == "link":
            await inspection.require_link(
                self._attempt.system, self._store.path(self._disk["name"])
            )
        await self._store.delete(self._disk["name"])

    async def track(self, device: str) -> Tracked:
        """Open the disk for a backup. ``device`` is its name in the domain, or "" if none runs."""
        file = DiskFile(await self._data_path(), self._disk["format"])
        if device:
            file = file._replace(uuid=self._machine["uuid"], device=device)
        else:
            await require_closed(self._attempt, file.path)
        return TrackedFile(self._attempt, file)

    async def replace(self) -> Replacement:
        """Open the disk for a restore from a backup. Raise ``Failed`` if a guest has it open."""
        await require_closed(self._attempt, path := await self._data_path())
        return FileReplacement(self._attempt, self._disk, path)

    async def _data_path(self) -> str:
        """Check the VM's directory, and return the real path of the file with the disk's data."""
        await self._store.require()
        return await self._attempt.system.real_path(data_path(self._machine, self._disk))


def data_path(machine: Machine, disk: Disk) -> str:
    """Return the path of a disk's data: the image itself if it is used in place, or else the
    file in the VM's directory.
    """
    if disk["source"] and disk.get("kind") == "link":
        return disk["source"]["path"]
    return f"{machine['directory']}/{disk['name']}"
