"""The target host's steps of a migration: receive a VM, then adopt (activate) or discard it."""

from __future__ import annotations

from functools import partial
from posixpath import dirname

from oned.agent import files, network, storage
from oned.agent.errors import Failed, Unavailable
from oned.agent.execution import progress
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.checkpoints import CHECKPOINTS
from oned.agent.facets.migrations import ARRIVED, MIGRATIONS
from oned.agent.guests import machines, tpm
from oned.agent.protocol import CHECKPOINT, Disk, Location, Machine, Result
from oned.agent.protocol.migration import Adopt, Arrival, Receive
from oned.agent.storage import directories, disks, vm_files

INCOMING = ".incoming-"
"""The prefix of a marker file in a VM's directory, until the VM is adopted.

The ID of the migration that created the directory follows.
"""


async def receive(attempt: Attempt, work: Receive) -> Result:
    """Prepare this host's network, volumes and files for a VM, and its TPM if it arrives live."""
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
    """Create the VM's directory, copy files from ``source``, and create the disks to mirror into.

    Unless the order ``is_patient``, an unreachable source raises ``Failed`` instead of being
    retried.
    """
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
    """Activate an arrived VM's storage, and remove the marker of the incoming migration.

    If it has a domain, configure its NICs, and resume it if the migration left it paused. If it has
    saved memory instead, update the paths and the console port in that file.
    """
    system = attempt.system
    machine = work["machine"]
    former = work["former_directory"]
    store = storage.of(attempt, machine)
    await store.activate()
    if state := await _state(attempt, machine):
        try:
            await network.after(attempt, machine.get("nics", ()))
            if state == ARRIVED:
                await attempt.check()
                await system.resume_domain(machine["uuid"], state)
                # The source has not resumed the guest, so it may have been paused for long.
                await system.facet(CHECKPOINTS).set_clock(machine["uuid"])
        except Failed:
            # If the guest has crashed meanwhile, the VM arrives powered off.
            if await machines.is_running(system, machine):
                raise
    else:
        await adapt_checkpoint(attempt, store.path(CHECKPOINT), former, work["port"])
    await end_arrival(attempt, machine)
    return {"outcome": "done"}


async def adapt_checkpoint(attempt: Attempt, path: str, former: str, port: int) -> None:
    """Update the paths from the directory ``former``, and any new ``port``, in saved memory.

    Nothing is done if neither has changed, or there is no file at ``path``.
    """
    system = attempt.system
    if (port or former != dirname(path)) and await system.exists(path):
        await attempt.check()
        await system.facet(MIGRATIONS).relocate_checkpoint(path, former, port, attempt.lock)
        await system.sync(path)


async def end_arrival(attempt: Attempt, machine: Machine) -> None:
    """Remove the markers of incoming migrations, so that ``discard`` spares the VM's directory."""
    directory = machine["directory"]
    for name in await attempt.system.names(directory):
        if name.startswith(INCOMING):
            await attempt.system.remove(f"{directory}/{name}")
            await attempt.system.sync(directory)


async def probe(attempt: Attempt, work: Arrival) -> Result:
    """Report as ``moved`` whether the VM's domain is running, and not paused, on this host."""
    state = await _state(attempt, work["machine"])
    return {"outcome": "done", "details": {"moved": state.startswith("running")}}


async def discard(attempt: Attempt, work: Arrival) -> Result:
    """Undo a failed migration on the target: deactivate the VM's volumes, and delete its directory.

    Nothing is done if the directory has files of the VM that this migration did not create.
    """
    if await _is_ours(attempt, work):
        await storage.of(attempt, work["machine"]).delete_all()
    return {"outcome": "done"}


async def _claim(attempt: Attempt, work: Receive, source: Location) -> None:
    """Create the VM's directory, and mark it as belonging to this migration.

    Raises ``Failed`` if the source's directory is missing, or this host has other files of the VM.
    """
    system = attempt.system
    directory = work["machine"]["directory"]
    if not await system.exists(f"{source['path']}/{directories.OWNER}", source["host"]):
        raise Failed(f"{disks.display(source)} is missing. Check that its datastore is mounted")
    if await _is_abandoned(attempt, work, source):
        await _clear(attempt, work["machine"])
    if not await _is_ours(attempt, work):
        raise Failed(
            f"The target already has files of this VM in {directory}. If the hosts share this"
            " directory, its datastore needs TM_MAD = shared. If it is an old copy, move it away"
        )
    await storage.of(attempt, work["machine"]).claim()
    await system.write(f"{directory}/{INCOMING}{work['migration']}", b"")
    await system.sync(directory)


async def _is_abandoned(attempt: Attempt, work: Receive, source: Location) -> bool:
    """Return True if the VM's directory is the incomplete copy of an earlier migration.

    That migration's target should discard it. But it may be down for good, or a restore of the zone
    may have lost that order.
    """
    system = attempt.system
    machine = work["machine"]
    if await storage.directory(attempt, machine).epoch() >= max(machine.get("epoch", 0), 1):
        return False
    markers = {it for it in await system.names(machine["directory"]) if it.startswith(INCOMING)}
    markers.discard(f"{INCOMING}{work['migration']}")
    # Two datastores may be one directory, which is then the source itself.
    return bool(markers and markers - set(await system.names(source["path"], source["host"])))


async def _clear(attempt: Attempt, machine: Machine) -> None:
    """Delete an abandoned copy that has an older epoch. Set any other aside, unless it runs."""
    directory = machine["directory"]
    if await (store := storage.directory(attempt, machine)).epoch():
        await store.delete_all()
    elif not await machines.is_running(attempt.system, machine):
        aside = f"{directory}.aside-{attempt.order['id']}"
        await attempt.say(f"{directory} is an unfinished copy: moving it to {aside}")
        await attempt.check()
        await files.rename(attempt.system, directory, aside)


async def _is_ours(attempt: Attempt, work: Receive | Arrival) -> bool:
    """Return True if this migration may fill or delete the VM's directory on this host.

    Return False if the VM owns the directory, and it lacks this migration's marker but has visible
    files or another migration's marker. Those files may be the only copy.
    """
    directory = work["machine"]["directory"]
    if not await directories.is_owned(attempt, directory):
        return True
    names = await attempt.system.names(directory)
    is_empty = all(it.startswith(".") and not it.startswith(INCOMING) for it in names)
    return is_empty or f"{INCOMING}{work['migration']}" in names


async def _copy(attempt: Attempt, source: Location, path: str) -> None:
    """Copy a file atomically to ``path``, unless that exists."""

    async def write(temporary: str) -> None:
        """Copy the source to the temporary file."""
        await attempt.say(f"Copying {disks.display(source)} to {path}")
        async with progress.of_copy(attempt, source, temporary):
            await attempt.system.copy(source, disks.local(temporary), attempt.lock)

    if not await disks.is_published(attempt.system, path):
        await attempt.system.make_directory(dirname(path))
        await disks.publish(attempt, disks.local(path), write)


async def _create_blank(attempt: Attempt, machine: Machine, source: Location, disk: Disk) -> None:
    """Create the file that a live migration copies a disk into, unless it exists.

    It is empty, with the source's size. A thin clone or a link is created from its image instead.
    """
    store = storage.of(attempt, machine)
    create = attempt.system.facet(MIGRATIONS).create_blank
    if disk.get("kind", "copy") != "copy":
        await store.create(disk)
    elif not await disks.is_published(attempt.system, path := store.path(disk["name"])):
        like = _inside(source, disk["name"])
        write = partial(create, like, disk_format=disk["format"], lock=attempt.lock)
        await disks.publish(attempt, disks.local(path), write)


async def _state(attempt: Attempt, machine: Machine) -> str:
    """Return libvirt's state of the VM's domain, or "" if it has none on this host."""
    try:
        return await attempt.system.facet(MIGRATIONS).state(machine["uuid"])
    except Failed:
        if await machines.is_running(attempt.system, machine):
            raise
        return ""


def _inside(directory: Location, name: str) -> Location:
    """Return the location of the file ``name`` in a directory."""
    return {"host": directory["host"], "path": f"{directory['path']}/{name}"}
