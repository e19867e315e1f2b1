"""Receives a VM, and then adopts or discards it."""

from __future__ import annotations

from functools import partial
from posixpath import dirname

from oned.agent import network, storage
from oned.agent.errors import Failed, Unavailable
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.checkpoints import CHECKPOINTS
from oned.agent.facets.migrations import ARRIVED, MIGRATIONS
from oned.agent.guests import machines, tpm
from oned.agent.protocol import CHECKPOINT, Disk, Location, Machine, Result
from oned.agent.protocol.migration import Adopt, Arrival, Receive
from oned.agent.storage import directories, disks, vm_files

INCOMING = ".incoming-"
"""Followed by the ID of the migration that created the directory, until the VM is adopted."""


async def receive(attempt: Attempt, work: Receive) -> Result:
    machine = work["machine"]
    source = work["source"]
    await network.before(attempt, machine.get("nics", ()))
    await storage.prepare_arrival(attempt, machine)
    if source is None:
        await storage.of(attempt, machine).require()
    else:
        await _receive_files(attempt, work, source)
    if work.get("is_live"):
        for volume in storage.volumes(attempt, machine):
            await volume.expect_guest()
        await tpm.start(attempt, machine)
    return {"outcome": "done"}


async def _receive_files(attempt: Attempt, work: Receive, source: Location) -> None:
    machine = work["machine"]
    try:
        await _claim(attempt, work, source)
        await vm_files.provide(attempt, machine)
        for name in work["copies"]:
            await _copy(attempt, _inside(source, name), f"{machine['directory']}/{name}")
        for name in work.get("state_files", ()):
            if await attempt.system.exists(f"{source['path']}/{name}", source["host"]):
                await _copy(attempt, _inside(source, name), f"{machine['directory']}/{name}")
        for disk in work["blanks"]:
            await _create_blank(attempt, machine, source, disk)
    except Unavailable as error:
        if work["is_patient"]:
            raise
        raise Failed(str(error)) from error


async def adopt(attempt: Attempt, work: Adopt) -> Result:
    system = attempt.system
    machine = work["machine"]
    former = work["former_directory"]
    store = storage.of(attempt, machine)
    await store.activate()
    if state := await _state(attempt, machine):
        await network.after(attempt, machine.get("nics", ()))
        if state == ARRIVED:
            await attempt.check()
            await system.resume_domain(machine["uuid"], state)
            # The source has not resumed the guest, so it may have been paused for long.
            await system.facet(CHECKPOINTS).set_clock(machine["uuid"])
    elif work["port"] or former != machine["directory"]:
        if await system.exists(path := store.path(CHECKPOINT)):
            await attempt.check()
            libvirt = system.facet(MIGRATIONS)
            await libvirt.relocate_checkpoint(path, former, work["port"], attempt.lock)
            await system.sync(path)
    for name in await system.names(machine["directory"]):
        if name.startswith(INCOMING):
            await system.remove(store.path(name))
            await system.sync(machine["directory"])
    return {"outcome": "done"}


async def probe(attempt: Attempt, work: Arrival) -> Result:
    state = await _state(attempt, work["machine"])
    return {"outcome": "done", "details": {"moved": state.startswith("running")}}


async def discard(attempt: Attempt, work: Arrival) -> Result:
    if await _is_ours(attempt, work):
        await storage.of(attempt, work["machine"]).delete_all()
    return {"outcome": "done"}


async def _claim(attempt: Attempt, work: Receive, source: Location) -> None:
    system = attempt.system
    directory = work["machine"]["directory"]
    if not await system.exists(f"{source['path']}/{directories.OWNER}", source["host"]):
        raise Failed(f"{disks.display(source)} is missing. Check that its datastore is mounted")
    if not await _is_ours(attempt, work):
        raise Failed(
            f"The target already has files of this VM in {directory}. If the hosts share this"
            " directory, its datastore needs TM_MAD = shared. If it is an old copy, move it away"
        )
    await storage.of(attempt, work["machine"]).claim()
    await system.write(f"{directory}/{INCOMING}{work['migration']}", b"")
    await system.sync(directory)


async def _is_ours(attempt: Attempt, work: Receive | Arrival) -> bool:
    """False if the directory has files of the VM from elsewhere. They may be the only copy."""
    directory = work["machine"]["directory"]
    if not await directories.is_owned(attempt, directory):
        return True
    names = await attempt.system.names(directory)
    is_empty = all(it.startswith(".") and not it.startswith(INCOMING) for it in names)
    return is_empty or f"{INCOMING}{work['migration']}" in names


async def _copy(attempt: Attempt, source: Location, path: str) -> None:
    async def write(temporary: str) -> None:
        await attempt.say(f"Copying {disks.display(source)} to {path}")
        await attempt.system.copy(source, disks.local(temporary), attempt.lock)

    if not await disks.is_published(attempt.system, path):
        await attempt.system.make_directory(dirname(path))
        await disks.publish(attempt, disks.local(path), write)


async def _create_blank(attempt: Attempt, machine: Machine, source: Location, disk: Disk) -> None:
    store = storage.of(attempt, machine)
    create = attempt.system.facet(MIGRATIONS).create_blank
    if disk.get("kind", "copy") != "copy":
        await store.create(disk)
    elif not await disks.is_published(attempt.system, path := store.path(disk["name"])):
        like = _inside(source, disk["name"])
        write = partial(create, like, disk_format=disk["format"], lock=attempt.lock)
        await disks.publish(attempt, disks.local(path), write)


async def _state(attempt: Attempt, machine: Machine) -> str:
    """Empty if the VM has no domain here."""
    try:
        return await attempt.system.facet(MIGRATIONS).state(machine["uuid"])
    except Failed:
        if await machines.is_running(attempt.system, machine):
            raise
        return ""


def _inside(directory: Location, name: str) -> Location:
    return {"host": directory["host"], "path": f"{directory['path']}/{name}"}
