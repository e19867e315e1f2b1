"""Names and removes checkpoints: bitmaps or snapshots that track a disk's changes for backups.

Each has the random label of its backup in its name. So a disk that was copied, replaced or crashed
either has exactly the changes since that backup, or has no valid checkpoint of that name.
"""

from __future__ import annotations

from collections.abc import Iterable

from oned.agent import storage
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.backups import DiskFile
from oned.agent.facets.migrations import MIGRATIONS
from oned.agent.protocol import Disk, Machine
from oned.agent.protocol.backups import SourceDisk
from oned.agent.storage.files.backups import TrackedFile
from oned.agent.storage.files.volume import data_path
from oned.agent.storage.interface import CHECKPOINT_NAME, CHECKPOINT_PREFIX, Tracked

OF_BACKUPS = CHECKPOINT_NAME


def checkpoint(label: str) -> str:
    """Return the name of the checkpoint of the backup with this label; "" for an empty label."""
    return label and f"{CHECKPOINT_PREFIX}{label}"


async def of(attempt: Attempt, machine: Machine, source: SourceDisk, *, is_live: bool) -> Tracked:
    """Open a VM's disk for a backup, or raise ``Failed`` if this host may not use it."""
    volume = storage.volume(attempt, machine, source["disk"])
    return await volume.track(source["device"] if is_live else "")


async def remove_bitmaps(attempt: Attempt, machine: Machine, opened: Iterable[Disk]) -> None:
    """Remove all dirty bitmaps from the qcow2 disks in ``opened`` that the running guest uses."""
    system = attempt.system
    uuid = machine["uuid"]
    paths = {await system.real_path(data_path(machine, disk)) for disk in opened}
    for device, drive in (await system.facet(MIGRATIONS).drives(uuid)).items():
        if drive.path and await system.real_path(drive.path) in paths:
            disk = TrackedFile(attempt, DiskFile(drive.path, "qcow2", uuid, device))
            for name in await disk.checkpoints() or ():
                await attempt.check()
                await disk.remove(name)
