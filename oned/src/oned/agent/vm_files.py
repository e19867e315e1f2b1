"""Keeps copies of a VM's kernel, initrd and context files in its directory.

They never change, and their images outlast the VM. So a host fetches those that it lacks, and no
operation has to move them.
"""

from __future__ import annotations

from functools import partial

from oned.agent import disks
from oned.agent.attempt import Attempt
from oned.agent.protocol import CONTEXT_FILE, Location, Machine


async def provide(attempt: Attempt, machine: Machine) -> None:
    """Fetch the missing files. The caller has checked that the directory is the VM's."""
    for file in machine.get("files", ()):
        path = f"{machine['directory']}/{file['name']}"
        if not await disks.is_published(attempt.system, path):
            for directory in disks.mounts([file["source"]]):
                await attempt.mounts.space(directory)
            await disks.publish(attempt, disks.local(path), partial(_copy, attempt, file["source"]))


async def remove_unused(attempt: Attempt, machine: Machine) -> None:
    """Delete the context files that the VM no longer has."""
    used = {file["name"] for file in machine.get("files", ())}
    for name in await attempt.system.names(machine["directory"]):
        if name.startswith(CONTEXT_FILE) and name not in used:
            await attempt.check()
            await attempt.system.remove(f"{machine['directory']}/{name}")


async def _copy(attempt: Attempt, source: Location, temporary: str) -> None:
    await attempt.say(f"Copying {disks.display(source)}")
    await attempt.system.copy(source, disks.local(temporary), attempt.lock)
