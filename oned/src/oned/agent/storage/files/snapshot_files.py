"""Snapshots of a disk or image file: ``<file>.snap/<id>``. They never change once complete."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial
from posixpath import basename, dirname

from oned.agent.execution.attempt import Attempt
from oned.agent.facets.trees import TREES
from oned.agent.protocol import SNAPSHOTS_SUFFIX, Location
from oned.agent.storage import disks, unexpected
from oned.agent.system import System


def directory(path: str) -> str:
    """Return the directory of the snapshots of the file at ``path``."""
    return path + SNAPSHOTS_SUFFIX


def path_of(path: str, number: int) -> str:
    """Return the path of snapshot ``number`` of the file at ``path``."""
    return f"{directory(path)}/{number}"


async def numbers(system: System, file: Location) -> list[int]:
    """Return the IDs in a file's directory of snapshots, in ascending order."""
    names = await system.names(directory(file["path"]), file["host"])
    return sorted(map(int, filter(str.isdecimal, names)))


async def copy(attempt: Attempt, source: Location, target: Location, wanted: Iterable[int]) -> None:
    """Copy the snapshots with the IDs in ``wanted`` from the file ``source`` to the file
    ``target``.

    The target's snapshots with those IDs are replaced. One of the two files is a persistent image,
    and the other its disk.
    """

    async def write(original: Location, temporary: str) -> None:
        """Copy one snapshot to a temporary file on the target's host."""
        await attempt.say(f"Copying {disks.display(original)}")
        new = Location(host=target["host"], path=temporary)
        await attempt.system.copy(original, new, attempt.lock)

    for number in wanted:
        old, new = (
            Location(host=file["host"], path=path_of(file["path"], number))
            for file in (source, target)
        )
        if not attempt.noted(f"copied {new['path']}"):
            await attempt.system.facet(TREES).make_directory(dirname(new["path"]), new["host"])
            await disks.publish(attempt, new, partial(write, old))
            await attempt.note(f"copied {new['path']}", True)


async def save(attempt: Attempt, path: str, image: Location) -> None:
    """Copy the snapshots of the disk at ``path`` to its persistent ``image``, and delete the
    image's other snapshots.

    Snapshots of the image that the zone's database lacks are kept. Nothing happens if the disk has
    no directory of snapshots.
    """
    system = attempt.system
    disk = disks.local(path)
    if await system.exists(directory(path)):
        await remove_former_name(attempt, path)
        kept = await numbers(system, disk)
        await copy(attempt, disk, image, kept)
        for number in await numbers(system, image):
            if not (number in kept or unexpected.snapshots(attempt, basename(path), [str(number)])):
                await attempt.check()
                await system.remove(path_of(image["path"], number), image["host"])
                await system.sync(directory(image["path"]), image["host"])


async def remove_former_name(attempt: Attempt, path: str) -> None:
    """Delete any link to the disk itself from among its snapshots, so that it is not copied.

    The adoption of an OpenNebula VM leaves such a link: see ``protocol.layer_names``.
    """
    system = attempt.system
    for number in await numbers(system, disks.local(path)):
        if await system.real_path(link := path_of(path, number)) == await system.real_path(path):
            await attempt.check()
            await system.remove(link)


async def delete_expected(attempt: Attempt, path: str) -> None:
    """Delete the snapshots of the disk at ``path``.

    Those that the zone's database lacks are kept, with a warning.
    """
    folder = directory(path)
    kept = await unexpected.snapshot_files(attempt, basename(path), folder)
    if not kept:
        await delete_all(attempt, path)
        return
    for name in await attempt.system.names(folder):
        if name not in kept:
            await attempt.check()
            await attempt.system.remove(f"{folder}/{name}")
    await attempt.system.sync(folder)
    await unexpected.report(attempt, kept, folder)


async def delete_all(attempt: Attempt, path: str) -> None:
    """Delete a file's directory of snapshots, if it exists."""
    if await attempt.system.exists(directory(path)):
        await attempt.check()
        await attempt.system.remove(directory(path))
        await attempt.system.sync(dirname(path))
