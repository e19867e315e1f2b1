"""Actions on one disk that the guest does not have. The VM may be running."""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent import files, machines, storage
from oned.agent.action import Action
from oned.agent.attempt import Attempt
from oned.agent.errors import Failed
from oned.agent.facets.volumes import VOLUMES
from oned.agent.protocol import Disk, Machine, Result


class DiskWork(TypedDict):
    """Create a disk, copy it back to its ``source``, or delete it."""

    action: Literal["create-disk", "save-disk", "delete-disk"]
    machine: Machine
    disk: Disk


async def create(attempt: Attempt, work: DiskWork) -> Result:
    system, name = attempt.system, work["disk"]["name"]
    store = storage.of(attempt, work["machine"])
    await store.require()
    # Disk IDs are reused, and a failed deletion or a restored database can leave a file behind.
    if not attempt.noted("vacated"):
        if name in await system.names(work["machine"]["directory"]):
            path = store.path(name)
            await _require_unused(attempt, path)
            await attempt.check()
            await files.rename(system, path, f"{path}.stale-{attempt.unique_name()}")
        await attempt.note("vacated", True)
    await store.create(work["disk"])
    return {"outcome": "done"}


async def save(attempt: Attempt, work: DiskWork) -> Result:
    store, disk = storage.of(attempt, work["machine"]), work["disk"]
    assert disk["source"] is not None
    await store.require()
    await _require_unused(attempt, store.path(disk["name"]))
    await machines.save_disk(attempt, work["machine"], disk["name"], disk["source"])
    return {"outcome": "done"}


async def delete(attempt: Attempt, work: DiskWork) -> Result:
    await storage.of(attempt, work["machine"]).delete(work["disk"]["name"])
    return {"outcome": "done"}


async def _require_unused(attempt: Attempt, path: str) -> None:
    if await attempt.system.facet(VOLUMES).is_in_use(path):
        raise Failed(f"{path} is in use by a guest. Power the VM off, and try again")


def _mounts(work: DiskWork) -> list[str]:
    return storage.mounts(work["machine"], [work["disk"]])


ACTIONS = {
    "create-disk": Action(create, _mounts),
    "save-disk": Action(save, _mounts),
    "delete-disk": Action(delete, lambda work: storage.mounts(work["machine"])),
}
