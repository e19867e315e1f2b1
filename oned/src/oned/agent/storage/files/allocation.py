"""Reserves the space of disks with SPARSE = NO."""

from __future__ import annotations

from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.disk_files import DISK_FILES
from oned.agent.facets.volumes import VOLUMES
from oned.agent.protocol import Disk, Machine
from oned.agent.storage.files.volume import data_path


async def apply(attempt: Attempt, machine: Machine, disk: Disk) -> None:
    """Preallocate the full size of a disk's file if the disk has SPARSE = NO, and otherwise do
    nothing.

    Call this after creating or growing a disk. It is idempotent, and raises ``Failed`` if the
    allocation fails.
    """
    if not disk.get("is_thick"):
        return
    system = attempt.system
    path = await system.real_path(data_path(machine, disk))
    is_open = await system.facet(VOLUMES).is_in_use(path)
    await attempt.check()
    await attempt.say(f"Allocating {path}")
    try:
        await attempt.interruptible(
            system.facet(DISK_FILES).allocate(path, disk["format"], attempt.lock, is_open=is_open)
        )
    except Failed as error:
        raise Failed(f"The disk has SPARSE = NO: {error}") from error
    await system.sync(path)
