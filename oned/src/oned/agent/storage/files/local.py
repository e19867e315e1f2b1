"""A VM's directory on the host's own disk, with copies, thin clones and links.

No other host uses it, so the host's journal is enough to reject outdated orders. It has thin clones
and links only if the VM has moved here from shared storage.
"""

from __future__ import annotations

from oned.agent.execution.attempt import Attempt
from oned.agent.facets.volumes import VOLUMES
from oned.agent.protocol import Disk, Machine
from oned.agent.storage import directories, disks
from oned.agent.storage.files import inspection, snapshot_files


class LocalStore:
    def __init__(self, attempt: Attempt, machine: Machine) -> None:
        self._attempt = attempt
        self._system = attempt.system
        self._machine = machine
        self._directory = machine["directory"]

    def path(self, name: str) -> str:
        """The path of a file in the VM's directory."""
        return f"{self._directory}/{name}"

    async def claim(self) -> None:
        """Create the VM's directory unless it exists. Another VM's of that name is renamed."""
        await directories.claim(self._attempt, self._directory)

    async def require(self) -> None:
        """Raise ``Failed`` unless the directory exists and belongs to this VM."""
        await directories.require(self._attempt, self._directory)

    async def activate(self) -> None:
        """Only check that the directory is this VM's: there is no other host to lock out."""
        await self.require()

    async def epoch(self) -> int:
        """Return 0: a local directory records no epochs."""
        return 0

    async def create(self, disk: Disk) -> None:
        """Create a disk unless it exists: empty, or as a copy, thin clone or link of its image.

        A copy also gets the listed snapshots of its image.
        """
        await self.require()
        await inspection.require_kind(self._system, self._machine, disk)
        attempt = self._attempt
        image = disk["source"]
        kind = disk.get("kind", "copy")
        path = self.path(disk["name"])
        if image is None or kind == "copy":
            await disks.create(attempt, self._directory, disk)
            if image:
                snapshots = disk.get("snapshots", ())
                await snapshot_files.copy(attempt, image, disks.local(path), snapshots)
        elif kind == "link":
            await disks.link(attempt, path, image["path"])
        elif not await disks.is_published(self._system, path):
            await disks.require_image(self._system, base := image["path"])
            await attempt.say(f"Cloning {base} to {path}")
            create = self._system.facet(VOLUMES).create_overlay
            await disks.publish(
                attempt,
                disks.local(path),
                lambda new: create(new, base, disk["size_mb"], attempt.lock),
            )

    async def delete(self, name: str) -> None:
        """Delete the disk ``name`` and its snapshots, except snapshots that the zone's database
        lacks.

        Raises ``Failed`` if a guest has the disk's own file open. A link's target is neither
        checked nor deleted.
        """
        await self.require()
        await disks.delete(self._attempt, self.path(name))
        await snapshot_files.delete_expected(self._attempt, self.path(name))

    async def delete_all(self) -> None:
        """Delete the VM's directory, unless it belongs to another VM.

        Files that the zone's database lacks are kept in a directory ``*.aside-*``. Raises
        ``Failed`` if a guest has a file open.
        """
        await directories.delete(self._attempt, self._directory, "", self._check_unused)

    async def _check_unused(self, directory: str) -> None:
        """Raise ``Failed`` if ``directory`` is unsafe to delete.

        That is so if a guest has one of its files open, or a disk that should be a link to an image
        is a regular file.
        """
        for name in await self._system.names(directory):
            if name in self._machine.get("links", ()):
                await inspection.require_link(self._system, f"{directory}/{name}")
            elif not name.startswith("."):
                await disks.require_unused(self._system, f"{directory}/{name}")
