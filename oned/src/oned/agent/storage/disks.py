"""Creates disk files atomically, and deletes them."""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterable
from contextlib import AsyncExitStack, suppress
from posixpath import split

from oned.agent import files
from oned.agent.errors import Failed, Superseded, Unavailable
from oned.agent.execution import progress
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.volumes import VOLUMES
from oned.agent.protocol import Disk, Location, disk_types
from oned.agent.system import System

_PARTIAL = ".part-"


def local(path: str) -> Location:
    """Return the ``Location`` of a path on this host."""
    return {"host": "", "path": path}


def display(location: Location) -> str:
    """Format a location as ``host:path``, or as just the path if it has no host."""
    return f"{location['host']}:{location['path']}".removeprefix(":")


def mounts(locations: Iterable[Location | None]) -> list[str]:
    """Return the parent directory of each location that is a file on this host.

    Skip all others, and None.
    """
    local_files = (
        location
        for location in locations
        if location and not location["host"] and disk_types.is_file(location)
    )
    return [split(file["path"])[0] for file in local_files]


async def publish(
    attempt: Attempt, target: Location, write: Callable[[str], Awaitable[None]]
) -> None:
    """Call ``write`` with a temporary path, then sync that file and rename it to ``target``,
    replacing any file there.

    A complete copy from an interrupted run of the same order is reused. Otherwise all unfinished
    copies of ``target`` are deleted first. After ``Failed`` or ``Superseded``, the order's
    temporary files are deleted.

    An order for a VM does not time out while the file grows. One for an image does: its timeout
    depends on the size already, and a user's slow web server must not prolong it.
    """
    system = attempt.system
    host = target["host"]
    path = target["path"]
    try:
        # An agent whose leader was replaced leaves its finished copy to the next one.
        temporary = attempt.noted(f"complete {path}")
        if not temporary or not await system.exists(temporary, host):
            await attempt.check()
            await remove_partial(system, target)
            # Never the same name twice: the far end of a broken copy may still be writing.
            temporary = f"{path}{_PARTIAL}{attempt.unique_name()}"
            is_for_vm = "machine" in attempt.order["work"]
            file = Location(host=host, path=temporary)
            # nullcontext supports `async with` only from Python 3.10 on.
            async with progress.while_growing(attempt, file) if is_for_vm else AsyncExitStack():
                await attempt.interruptible(write(temporary))
            await attempt.interruptible(system.sync(temporary, host))
            await attempt.note(f"complete {path}", temporary)
        await attempt.check()
        await files.rename(system, temporary, path, host)
    except (Failed, Superseded):
        with suppress(Failed, Unavailable):
            await remove_partial(system, target, attempt.order["id"])
        raise


async def remove_partial(system: System, target: Location, order_id: str = "") -> None:
    """Delete the unfinished copies of a file: those of one order, or all."""
    directory, name = split(target["path"])
    for entry in await system.names(directory, target["host"]):
        if entry.startswith(f"{name}{_PARTIAL}{order_id}"):
            await system.remove(f"{directory}/{entry}", target["host"])


async def require_unused(system: System, path: str) -> None:
    """Raise ``Failed`` if QEMU on any host has the file locked.

    A symbolic link is not followed, and passes. So does a missing or unreadable file.
    """
    if await system.facet(VOLUMES).is_in_use(path):
        raise Failed(
            f"{path} is in use by a guest, so it is kept. To find that guest,"
            " look for ZOMBIES in: onehost show"
        )


async def delete(attempt: Attempt, path: str) -> None:
    """Delete a disk and its unfinished copies. Raise ``Failed`` if a guest has it open.

    If ``path`` is a symbolic link, only the link is deleted, even if its target is in use.
    """
    system = attempt.system
    await require_unused(system, path)
    await attempt.check()
    await remove_partial(system, local(path))
    await system.remove(path)
    await system.sync(split(path)[0])


async def is_published(system: System, path: str) -> bool:
    """Return True if the file exists, after syncing its directory so that its name is durable."""
    if not await system.exists(path):
        return False
    # An earlier attempt may have been killed between the rename and the sync.
    await system.sync(split(path)[0])
    return True


async def link(attempt: Attempt, path: str, image: str) -> None:
    """Create a link to an image durably, unless it exists. Raise ``Failed`` without the image."""
    system = attempt.system
    if not await is_published(system, path):
        await require_image(system, image)
        await attempt.check()
        await system.facet(VOLUMES).link(path, image)
        await system.sync(split(path)[0])


async def require_image(system: System, image: str) -> None:
    """Raise ``Failed`` unless this host has the file of an image on shared storage."""
    if not await system.exists(image):
        raise Failed(f"{image} is missing. Check that the host has mounted {split(image)[0]}")


async def create(attempt: Attempt, directory: str, disk: Disk) -> None:
    """Create a disk in a directory, empty or as a copy of its source, unless it exists.

    An existing one is kept, because a guest may have written to it.
    """
    system = attempt.system
    lock = attempt.lock
    source = disk["source"]
    path = f"{directory}/{disk['name']}"

    async def write(temporary: str) -> None:
        """Copy the source to the temporary file and grow it, or create an empty disk there."""
        if source:
            await attempt.say(f"Copying {display(source)} to {path}")
            async with progress.of_copy(attempt, source, temporary):
                await system.copy(source, local(temporary), lock)
            await system.grow_disk(temporary, disk["format"], disk["size_mb"], lock)
        else:
            await attempt.say(f"Creating {path}")
            await system.create_disk(
                temporary, disk["format"], disk["size_mb"], disk["filesystem"], lock
            )

    if not await is_published(system, path):
        await publish(attempt, local(path), write)
