"""Actions that begin or end a VM's placement on this host."""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent import storage
from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.guests import machines
from oned.agent.migration import target
from oned.agent.protocol import Disk, Machine, Result
from oned.agent.protocol.migration import Adopt
from oned.agent.storage import directories, internal_snapshots, pooled


class _HandoverOptions(TypedDict, total=False):
    with_volumes: bool


class Handover(_HandoverOptions):
    """Take or give up a VM.

    activate  take over its volumes, so that orders of earlier epochs are rejected on every host
    release   destroy its domain and clean up its network; no volume is touched
    delete    delete its directory, and ``with_volumes`` its RBD disks, unless a guest uses them
    """

    action: Literal["activate", "release", "delete"]
    machine: Machine


class TakeOver(TypedDict):
    """Take over a VM whose former host is fenced.

    Attributes:
        disks: the CD-ROMs for a new directory on this host; None if the directory is shared.
        port: the console's new port; 0 if it stays the same.
        former_epoch: that of the fenced host, which may have been creating or deleting the VM.
    """

    action: Literal["take-over"]
    machine: Machine
    disks: list[Disk] | None
    port: int
    former_epoch: int


async def take_over(attempt: Attempt, work: TakeOver) -> Result:
    machine = work["machine"]
    for stage in ("new", "old"):
        suffix = f".{stage}-{work.get('former_epoch', 0)}"
        await attempt.system.remove(directories.scratch_path(attempt, machine["directory"], suffix))
    if (disks := work["disks"]) is not None:
        await machines.prepare(attempt, {"action": "prepare", "machine": machine, "disks": disks})
    if (volumes := pooled.volumes(attempt, machine)) and not await machines.is_running(
        attempt.system, machine
    ):
        for volume in volumes:
            await volume.evict()
    adoption = Adopt(
        action="adopt", machine=machine, former_directory=machine["directory"], port=work["port"]
    )
    return await target.adopt(attempt, adoption)


async def activate(attempt: Attempt, work: Handover) -> Result:
    await storage.of(attempt, work["machine"]).activate()
    return {"outcome": "done"}


async def delete(attempt: Attempt, work: Handover) -> Result:
    machine = work["machine"]
    if await machines.is_running(attempt.system, machine):
        raise Failed(f"{machine['domain']} is running, so its disks cannot be deleted")
    for volume in pooled.volumes(attempt, machine) if work.get("with_volumes") else ():
        await volume.delete()
    result = await internal_snapshots.purge(attempt, work)
    await storage.of(attempt, machine).delete_all()
    return {**result, "running": False}


ACTIONS = {
    "activate": Action(activate, lambda work: storage.mounts(work["machine"])),
    "take-over": Action(take_over, lambda work: storage.mounts(work["machine"])),
    "release": Action(machines.destroy),
    "delete": Action(delete, lambda work: storage.mounts(work["machine"])),
}
