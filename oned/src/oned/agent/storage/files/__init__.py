"""The storage backend for files: disks in their VM's directory, local or on a shared file system.

A disk is a copy of its image, a thin qcow2 overlay on it, or a link to an image that is used in
place. Every VM has such a directory, so actions and other backends may use these modules.

Begin reading at ``local`` and ``shared``, the two kinds of directory. ``volume`` and ``content``
handle one disk, and ``images`` the files of images. ``adoption`` converts OpenNebula's files.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping
from typing import ClassVar, cast

from oned.agent import storage
from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.execution.mounts import SPACE_SECONDS, Mounts
from oned.agent.facets.backups import BACKUPS
from oned.agent.facets.health import HEALTH
from oned.agent.protocol import (
    Create,
    Disk,
    Import,
    Location,
    Machine,
    Measure,
    Remove,
    Result,
    Work,
)
from oned.agent.protocol.checks import Stamp
from oned.agent.storage import directories, disks
from oned.agent.storage.content import Content
from oned.agent.storage.files import images
from oned.agent.storage.files.adoption import fetching
from oned.agent.storage.files.adoption.layers import Chain
from oned.agent.storage.files.content import FileContent
from oned.agent.storage.files.local import LocalStore
from oned.agent.storage.files.shared import SharedStore
from oned.agent.storage.files.volume import FileVolume
from oned.agent.storage.interface import ORPHANS_MAX, Backend, Fetch, Store, Volume


class FileBackend(Backend):
    stores: ClassVar[Mapping[str, Callable[[Attempt, Machine], Store]]] = {
        "local": LocalStore,
        "shared": SharedStore,
    }

    def volume(self, attempt: Attempt, machine: Machine, disk: Disk) -> Volume:
        return FileVolume(attempt, machine, disk, storage.directory(attempt, machine))

    async def measure(self, mounts: Mounts, query: Measure) -> Result:
        """Return a result with the ``space`` of a datastore's directory.

        If the query lists the known VMs, the result also has up to ``ORPHANS_MAX`` ``orphans``: the
        names of the other VM directories. The datastore must then be shared, or ``Failed`` is
        raised.
        """
        directory = query["directory"]
        result = Result(outcome="done", space=await mounts.space(directory))
        if "vms" in query:
            await mounts.require_shared(directory)
            names = await mounts.read(mounts.system.names, directory, SPACE_SECONDS)
            unknown = set(filter(directories.is_vm, names)) - set(map(str, query["vms"]))
            result["orphans"] = sorted(unknown)[:ORPHANS_MAX]
        return result

    async def stamp(self, mounts: Mounts, place: Measure) -> Stamp:
        """Return a datastore directory's change time and mount state, to tell if hosts share it."""
        health = mounts.system.facet(HEALTH)
        return await mounts.read(health.stamp, place["directory"], SPACE_SECONDS)

    async def import_image(self, attempt: Attempt, work: Work) -> Result:
        """Create an image from a user's file or URL, and report its format and size."""
        return await images.import_file(attempt, cast("Import", work))

    async def create_image(self, attempt: Attempt, work: Work) -> Result:
        """Create an empty image or a clone, and report its format and size."""
        return await images.create(attempt, cast("Create", work))

    async def remove_image(self, attempt: Attempt, work: Work) -> Result:
        return await images.remove(attempt, cast("Remove", work))

    async def restore_image(self, attempt: Attempt, work: Work, fetch: Fetch) -> None:
        """Create an image from the full backup and increments that ``fetch`` downloads, unless
        the image exists.
        """

        async def write(temporary: str) -> None:
            """Fetch the backup and its increments, and merge them into the temporary file."""
            flatten = attempt.system.facet(BACKUPS).flatten
            await flatten((await fetch()).chain, temporary, work["format"], attempt.lock)

        if not await disks.is_published(attempt.system, work["path"]):
            await disks.publish(attempt, disks.local(work["path"]), write)

    async def adopt_image(self, attempt: Attempt, work: Work) -> None:
        """Fetch an image from OpenNebula's front-end if needed, and convert its qcow2 layers.

        Raises ``Failed`` if it is missing.
        """
        path = work["image"]["path"]
        layers = work["snapshots"]
        if work["front_ends"]:
            await fetching.image(attempt, path, work["front_ends"], layers)
        if layers is not None:
            await Chain(attempt, path, "", None).convert(layers)
        elif not await attempt.system.exists(path):
            raise Failed(f"{path} is missing. Check that its datastore is mounted")

    async def open_image(self, attempt: Attempt, image: Location, disk_format: str) -> Content:
        """Return the ``Content`` through which an image's data and snapshots are changed."""
        return FileContent(attempt, image["path"], disk_format, None)


BACKEND = FileBackend()
