"""Saves a guest's memory to a file, the checkpoint, and resumes the guest from it.

Memory that is older than the disks would corrupt them. So a guest is restored paused, and runs only
after its checkpoint is durably deleted.
"""

from __future__ import annotations

from oned.agent import files, network, storage
from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.checkpoints import CHECKPOINTS
from oned.agent.guests import machines, tpm
from oned.agent.migration import target
from oned.agent.protocol import CHECKPOINT, Machine, Result
from oned.agent.protocol.guests import Checkpoint
from oned.agent.storage import disks, vm_files


async def run(attempt: Attempt, work: Checkpoint) -> Result:
    """Save, adapt, load, restore or discard a checkpoint, or clean up after an interruption.

    The clean-up resumes a domain that exists, and otherwise keeps only a complete checkpoint.
    ``saved`` in the result's details says whether the VM now has a checkpoint.

    Raises:
        Failed: the guest stopped before it was saved, or there is no checkpoint to restore.
    """
    system = attempt.system
    machine = work["machine"]
    store = storage.of(attempt, machine)
    await (store.activate() if work["verb"] in ("adapt", "load", "restore") else store.require())
    path = store.path(CHECKPOINT)
    if work["verb"] == "adapt":
        await target.adapt_checkpoint(attempt, path, work["former_directory"], work["port"])
        return {"outcome": "done"}
    if work["verb"] == "load":
        return await _load(attempt, work, path)
    if work["verb"] == "discard":
        result = await machines.destroy(attempt, {"action": "destroy", "machine": machine})
        await disks.delete(attempt, path)
        return result
    await target.end_arrival(attempt, machine)
    is_running = await machines.is_running(system, machine)
    if work["verb"] == "save" and is_running:
        await _save(attempt, machine, path)
    elif is_running or work["verb"] == "restore":
        if not is_running:
            await _restore(attempt, machine, path)
        await _continue(attempt, machine, path)
        return {"outcome": "done", "details": {"saved": False}}
    is_saved = await _publish(attempt, path)
    await network.clean(attempt, machine.get("nics", ()))
    if work["verb"] == "save" and not is_saved:
        raise Failed(f"{machine['domain']} stopped before its memory was saved")
    return {"outcome": "done", "running": False, "details": {"saved": is_saved}}


async def _load(attempt: Attempt, work: Checkpoint, path: str) -> Result:
    """Adapt the checkpoint at ``path`` to this host, start its domain paused, and set up its NICs.

    The guest does not run, so this checkpoint and any copy of it stay valid.
    """
    machine = work["machine"]
    if not await machines.is_running(attempt.system, machine):
        await target.adapt_checkpoint(attempt, path, work["former_directory"], work["port"])
        await _restore(attempt, machine, path)
    await network.after(attempt, machine.get("nics", ()))
    return {"outcome": "done"}


async def _save(attempt: Attempt, machine: Machine, path: str) -> None:
    """Delete any old checkpoint at ``path``, and save the guest's memory to a temporary file beside
    it.

    Saving stops the guest.
    """
    await attempt.say(f"Saving the memory of {machine['domain']}")
    await disks.delete(attempt, path)
    # A file that libvirt creates belongs to root, and could not be copied to another host.
    await attempt.system.write(_partial(path), b"")
    await attempt.system.sync(machine["directory"])
    await attempt.check()
    await attempt.system.facet(CHECKPOINTS).save(machine["uuid"], _partial(path), attempt.lock)


async def _publish(attempt: Attempt, path: str) -> bool:
    """Rename the temporary checkpoint, if there is one, to ``path``.

    Return True if ``path`` then exists.

    An incomplete temporary checkpoint is deleted instead, together with any file at ``path``.
    """
    system = attempt.system
    partial = _partial(path)
    if await system.exists(partial):
        if await system.facet(CHECKPOINTS).is_complete(partial):
            await system.sync(partial)
            await attempt.check()
            await files.rename(system, partial, path)
        else:
            await disks.delete(attempt, path)
    return await disks.is_published(system, path)


async def _restore(attempt: Attempt, machine: Machine, path: str) -> None:
    """Prepare the VM's files, network and TPM, and start it paused from its checkpoint.

    Raises ``Failed`` if there is no complete checkpoint.
    """
    if not await _publish(attempt, path):
        raise Failed(f"{path} is missing, so the guest's memory is lost. Its disks are unchanged")
    await vm_files.provide(attempt, machine)
    await attempt.say(f"Restoring the memory of {machine['domain']}")
    await network.before(attempt, machine.get("nics", ()))
    async with tpm.started(attempt, machine):
        await attempt.check()
        await attempt.system.facet(CHECKPOINTS).restore(path, attempt.lock)


async def _continue(attempt: Attempt, machine: Machine, path: str) -> None:
    """Configure a guest's NICs, delete its checkpoint, resume it, and try to set its clock."""
    await network.after(attempt, machine.get("nics", ()))
    await network.restore_limits(attempt, machine)
    await disks.delete(attempt, path)
    await attempt.check()
    try:
        await attempt.system.resume_domain(machine["uuid"], "paused")
    except Failed as error:
        if "already running" not in str(error):
            raise
    await attempt.system.facet(CHECKPOINTS).set_clock(machine["uuid"])


def _partial(path: str) -> str:
    """Return the temporary path of a checkpoint.

    It is named like an unfinished copy, so that ``disks.delete`` removes it too.
    """
    return f"{path}.part-save"


ACTIONS = {"checkpoint": Action(run, lambda work: storage.mounts(work["machine"]))}
