"""Copies all files of a VM that does not run: disks, snapshots, memory and firmware state."""

from __future__ import annotations

from collections.abc import Collection
from functools import partial
from posixpath import dirname

from oned.agent.execution.attempt import Attempt
from oned.agent.facets.trees import TREES
from oned.agent.protocol import Location
from oned.agent.storage import disks


async def copy_directory(
    attempt: Attempt, source: Location, target: Location, skipped: Collection[str] = ()
) -> None:
    """Copy the files that the existing ``target`` lacks, except dot files and unfinished copies.

    ``skipped`` are further files or folders to leave out, relative to the source.
    """
    system = attempt.system
    trees = attempt.system.facet(TREES)
    names = list(filter(_is_content, await trees.files(source["path"], source["host"])))
    prefixes = tuple(f"{path}/" for path in skipped)
    names = [name for name in names if not f"{name}/".startswith(prefixes)]
    present = set(await trees.files(target["path"], target["host"]))
    folders = sorted({name[:at] for name in names for at, char in enumerate(name) if char == "/"})
    for folder in folders:
        await attempt.check()
        await trees.make_directory(f"{target['path']}/{folder}", target["host"])
    for name in names:
        if name not in present:
            write = partial(_copy, attempt, _inside(source, name), target["host"])
            await disks.publish(attempt, _inside(target, name), write)
    # An earlier attempt may have been killed between a rename and its sync.
    for path in (target["path"], *(f"{target['path']}/{folder}" for folder in folders)):
        await system.sync(path, target["host"])


async def send_file(attempt: Attempt, source: Location, target: Location) -> None:
    """Copy a file atomically to another host, unless it is there, and create its directory."""
    host = target["host"]
    directory = dirname(target["path"])
    if not await attempt.system.exists(target["path"], host):
        await attempt.system.facet(TREES).make_directory(directory, host)
        await disks.publish(attempt, target, partial(_copy, attempt, source, host))
    await attempt.system.sync(directory, host)


async def _copy(attempt: Attempt, source: Location, host: str, path: str) -> None:
    """Report progress, and copy one file to ``path`` on ``host``."""
    directory = disks.display(Location(host=host, path=dirname(path)))
    await attempt.say(f"Copying {disks.display(source)} to {directory}")
    await attempt.system.copy(source, Location(host=host, path=path), attempt.lock)


def _is_content(name: str) -> bool:
    """Return True unless a relative path is hidden or an unfinished copy."""
    return "/." not in f"/{name}" and ".part-" not in name


def _inside(directory: Location, name: str) -> Location:
    """Return the location of the file ``name`` in a directory."""
    return Location(host=directory["host"], path=f"{directory['path']}/{name}")
