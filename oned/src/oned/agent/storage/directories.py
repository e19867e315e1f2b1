"""Creates, checks and deletes the directories of VMs.

A restored zone reuses VM IDs, so a name does not tell whose directory it is. Its file ``.owner``
does: it has the order's subject, a name of the VM that is never reused. A directory gets and loses
its name in one rename, so it is never seen without that file.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import AbstractAsyncContextManager
from posixpath import basename, split
from urllib.parse import quote

from oned.agent import files
from oned.agent.errors import Failed, Stalled
from oned.agent.execution import journal
from oned.agent.execution.attempt import Attempt
from oned.agent.execution.mounts import SHARED_MARKER, Mounts
from oned.agent.storage import unexpected
from oned.agent.system import System

OWNER = ".owner"


async def is_owned(attempt: Attempt, directory: str) -> bool:
    """Return True if the directory exists and belongs to the order's VM."""
    return await attempt.system.read(f"{directory}/{OWNER}") == _owner(attempt)


async def require(attempt: Attempt, directory: str) -> None:
    """Raise ``Failed`` unless the directory exists and belongs to the order's VM."""
    if not await is_owned(attempt, directory):
        raise Failed(
            f"{directory} is missing or belongs to another VM. To find the directory of this one,"
            f" run on the host: grep -lx {attempt.order['subject']} {directory}*/{OWNER}"
        )


async def mark(attempt: Attempt, directory: str) -> None:
    """Write the directory's ``.owner`` file, which names the order's VM as its owner."""
    await files.replace(attempt.system, f"{directory}/{OWNER}", _owner(attempt))


async def claim(attempt: Attempt, directory: str, suffix: str = "") -> None:
    """Create ``directory`` with the order's VM as its owner, unless the VM has it already.

    Any other directory at that path is first renamed to ``*.aside-*``. ``suffix`` is added to the
    temporary name, so that hosts on shared storage do not collide.
    """
    system = attempt.system
    scratch = scratch_path(attempt, directory, suffix)
    async with _locked(system, directory):
        if await is_owned(attempt, directory):
            await system.sync(split(directory)[0])
            return
        await system.remove(scratch)
        await system.make_directory(scratch)
        await mark(attempt, scratch)
        await attempt.check()
        if await system.exists(directory):
            aside = f"{directory}.aside-{attempt.unique_name()}"
            await attempt.say(f"{directory} belongs to another VM: moving it to {aside}")
            await files.rename(system, directory, aside)
        await files.rename(system, scratch, directory)


async def delete(
    attempt: Attempt,
    directory: str,
    suffix: str = "",
    check_unused: Callable[[str], Awaitable[None]] | None = None,
) -> None:
    """Delete ``directory`` if it belongs to the order's VM.

    ``check_unused`` is called with the directory's path, and raises to prevent the deletion. Files
    that the order does not list as known are kept, with a warning, in a directory ``*.aside-*``,
    which hosts report as an orphan. ``suffix`` is added to the temporary name, so that hosts on
    shared storage do not collide.
    """
    await attempt.mounts.space(split(directory)[0])
    system = attempt.system
    scratch = scratch_path(attempt, directory, suffix)
    # Such files never get the scratch name, which any later order may delete.
    aside = f"{directory}.aside-{attempt.order['id']}"
    new_name = aside if await system.exists(aside) else scratch
    async with _locked(system, directory):
        if await is_owned(attempt, directory):
            if check_unused:
                await check_unused(directory)
            if await unexpected.files(attempt, directory):
                new_name = aside
            await attempt.check()
            await files.rename(system, directory, new_name)
        if check_unused:
            try:
                # Another host may have taken it over just before the rename. Now none can.
                await check_unused(new_name)
            except Failed:
                await files.rename(system, new_name, directory)
                raise
    if new_name == aside:
        await unexpected.delete_the_rest(attempt, aside)
    await system.remove(scratch)
    if await system.exists(parent := split(directory)[0]):
        await system.sync(parent)


def is_vm(name: str) -> bool:
    """Whether an entry of a system datastore is named like a VM's directory."""
    return name.partition(".aside-")[0].isdigit()


async def find_all(mounts: Mounts, datastores: str) -> tuple[list[str], list[str], list[str]]:
    """List the VM directories of all datastores, as ``<datastore ID>/<name>``.

    Returns:
        Those on local datastores, those on shared ones, and a warning for each unreadable
        datastore.
    """
    system = mounts.system
    warnings: list[str] = []

    async def list_vms(datastore: str) -> list[str]:
        """Return the non-empty VM directories of a local datastore, or all entries of a shared
        one.
        """
        names = await system.names(datastore)
        if SHARED_MARKER in names:
            return names
        return [it for it in names if is_vm(it) and await system.names(f"{datastore}/{it}")]

    async def read(function: Callable[[str], Awaitable[list[str]]], directory: str) -> list[str]:
        """Return ``function(directory)``. On a failure or timeout, add a warning and return []."""
        try:
            return await mounts.read(function, directory)
        except (Failed, Stalled) as error:
            warnings.append(str(error))
            return []

    ids = list(filter(str.isdigit, await read(system.names, datastores)))
    listings = await asyncio.gather(*(read(list_vms, f"{datastores}/{oid}") for oid in ids))
    local: list[str] = []
    shared: list[str] = []
    for oid, names in zip(ids, listings):
        paths = shared if SHARED_MARKER in names else local
        paths.extend(f"{oid}/{name}" for name in names if is_vm(name))
    return local, shared, sorted(warnings)


def _owner(attempt: Attempt) -> bytes:
    """Return the content of the ``.owner`` file for the order's VM."""
    return f"{attempt.order['subject']}\n".encode()


def scratch_path(attempt: Attempt, directory: str, suffix: str) -> str:
    """Return the temporary path that a VM's directory has while it is created or deleted.

    ``suffix`` is appended, so that hosts on shared storage do not collide.
    """
    return f"{split(directory)[0]}/.{quote(journal.name_of(attempt.order), safe='')}{suffix}"


def _locked(system: System, directory: str) -> AbstractAsyncContextManager[object]:
    """Return a context manager that locks the directory's name on this host.

    The order's own lock is not enough, because after a restore two different VMs can have the same
    ID.
    """
    return files.locked(system, journal.lock_path(system, f"{basename(directory)}.directory"))
