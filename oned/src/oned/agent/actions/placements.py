"""Actions that begin or end a VM's placement: its stay on this host.

Each placement has a higher epoch than the last. Activating the VM's storage records the epoch
there, which locks out the hosts of earlier placements.
"""

from __future__ import annotations

import re

from oned.agent import storage
from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.volumes import VOLUMES
from oned.agent.guests import machines
from oned.agent.migration import target
from oned.agent.protocol import Machine, Result
from oned.agent.protocol.migration import Adopt
from oned.agent.protocol.placements import Handover, TakeOver
from oned.agent.storage import directories
from oned.agent.storage.files import internal_snapshots

LOCKS_SECONDS = 330
"""The longest wait for a dead host's locks. NFS keeps them for 90 seconds, some others for 300."""
_POLL_SECONDS = 2


async def take_over(attempt: Attempt, work: TakeOver) -> Result:
    """Activate a VM's storage on this host, after the VM's former host was fenced (powered off).

    This deletes the former host's scratch directories for the VM, and creates any disks that the
    order lists. Unless the guest already runs here, it also revokes the former host's access to the
    volumes, and waits a limited time for that host's file locks to expire.
    """
    machine = work["machine"]
    for stage in ("new", "old"):
        suffix = f".{stage}-{work.get('former_epoch', 0)}"
        await attempt.system.remove(directories.scratch_path(attempt, machine["directory"], suffix))
    if (disks := work["disks"]) is not None:
        await machines.prepare(attempt, {"action": "prepare", "machine": machine, "disks": disks})
    is_running = await machines.is_running(attempt.system, machine)
    for volume in () if is_running else storage.volumes(attempt, machine):
        await volume.evict()
    adoption = Adopt(
        action="adopt", machine=machine, former_directory=machine["directory"], port=work["port"]
    )
    result = await target.adopt(attempt, adoption)
    if not is_running:
        await _wait_for_locks(attempt, machine)
    return result


async def _wait_for_locks(attempt: Attempt, machine: Machine) -> None:
    """Wait until no QEMU has a write lock on the VM's disk files, or ``LOCKS_SECONDS`` pass.

    The next step would fail on a disk that the fenced host still has locked.
    """
    system = attempt.system
    directory = machine["directory"]
    for name in await system.names(directory):
        if not re.fullmatch(r"disk\.\d+", name):
            continue
        path = await system.real_path(f"{directory}/{name}")
        while await system.facet(VOLUMES).has_writer(path):
            if attempt.noted("deadline") is None:
                await attempt.note("deadline", system.now() + LOCKS_SECONDS)
            if system.now() >= attempt.noted("deadline"):
                return
            await attempt.say(f"Waiting for the fenced host's lock on {path} to expire")
            await attempt.pause(_POLL_SECONDS)


async def activate(attempt: Attempt, work: Handover) -> Result:
    """Activate the VM's directory and volumes on this host."""
    await storage.of(attempt, work["machine"]).activate()
    return {"outcome": "done"}


async def deactivate(attempt: Attempt, work: Handover) -> Result:
    """Release the VM's volumes for use by another host. Raise ``Failed`` if the guest runs."""
    machine = work["machine"]
    if await machines.is_running(attempt.system, machine):
        raise Failed(f"{machine['domain']} is running, so it keeps its disks")
    await storage.deactivate(attempt, machine)
    return {"outcome": "done"}


async def release(attempt: Attempt, work: Handover) -> Result:
    """Destroy the VM's domain, and release its volumes for another host. No data is deleted."""
    result = await machines.destroy(attempt, {"action": "destroy", "machine": work["machine"]})
    await storage.deactivate(attempt, work["machine"])
    return result


async def delete(attempt: Attempt, work: Handover) -> Result:
    """Delete the VM's directory, and its volumes if the order has ``with_volumes``.

    With ``evicts``, other hosts first lose their access to those volumes. System snapshots that the
    order lists are removed from the disk files before the directory is deleted. Raises ``Failed``
    if the guest runs.
    """
    machine = work["machine"]
    if await machines.is_running(attempt.system, machine):
        raise Failed(f"{machine['domain']} is running, so its disks cannot be deleted")
    for volume in storage.volumes(attempt, machine) if work.get("with_volumes") else ():
        if work.get("evicts"):
            await volume.evict()
        await volume.delete()
    result = await internal_snapshots.purge(attempt, work)
    await storage.of(attempt, machine).delete_all()
    return {**result, "running": False}


ACTIONS = {
    "activate": Action(activate, lambda work: storage.mounts(work["machine"])),
    "take-over": Action(take_over, lambda work: storage.mounts(work["machine"])),
    "deactivate": Action(deactivate),
    "release": Action(release),
    "delete": Action(delete, lambda work: storage.mounts(work["machine"])),
}
