"""Actions on one disk that is not attached to the guest. The VM may be running."""

from __future__ import annotations

from oned.agent import storage
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.guests import machines
from oned.agent.protocol import Result
from oned.agent.protocol.disks import DiskWork
from oned.agent.storage.files import allocation, internal_snapshots
from oned.agent.storage.files.content import require_closed


async def create(attempt: Attempt, work: DiskWork) -> Result:
    """Create the order's disk, and preallocate its space if the order asks for that.

    Disk IDs are reused, so any data that an earlier disk left under the same name is first moved
    aside or deleted.
    """
    volume = storage.volume(attempt, work["machine"], work["disk"])
    # Disk IDs are reused, and a failed deletion or a restored database can leave a file behind.
    if not attempt.noted("vacated"):
        await volume.set_aside()
        await attempt.note("vacated", True)
    await volume.create()
    await allocation.apply(attempt, work["machine"], work["disk"])
    return {"outcome": "done"}


async def save(attempt: Attempt, work: DiskWork) -> Result:
    """Remove the VM's system snapshots from a disk, and copy it back to its persistent image.

    Snapshots that cannot be removed only cause a warning. Raises ``Failed`` if a guest has the disk
    open.
    """
    store = storage.of(attempt, work["machine"])
    disk = work["disk"]
    assert disk["source"] is not None
    await store.require()
    await require_closed(attempt, store.path(disk["name"]))
    result = await internal_snapshots.purge(attempt, work)
    await machines.save_disk(attempt, work["machine"], disk["name"], disk["source"], disk["format"])
    return result


async def delete(attempt: Attempt, work: DiskWork) -> Result:
    """Delete a disk, after removing the system snapshots that the order lists from its file."""
    result = await internal_snapshots.purge(attempt, work)
    await storage.volume(attempt, work["machine"], work["disk"]).delete()
    return result


def _mounts(work: DiskWork) -> list[str]:
    """Return the datastore directories that must be reachable before the action begins."""
    return storage.mounts(work["machine"], [work["disk"]])


ACTIONS = {
    "create-disk": Action(create, _mounts),
    "save-disk": Action(save, _mounts),
    "delete-disk": Action(delete, lambda work: storage.mounts(work["machine"])),
}
