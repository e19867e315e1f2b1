"""Turns a chain of backups into the disks of a VM, or into a new image."""

from __future__ import annotations

from posixpath import dirname

from oned.agent import files, storage
from oned.agent.backups import transfer
from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.backups import BACKUPS
from oned.agent.facets.disk_files import DISK_FILES
from oned.agent.facets.volumes import VOLUMES
from oned.agent.guests import machines
from oned.agent.protocol import Disk, Result
from oned.agent.protocol.backups import RestoreDisks, RestoreImage
from oned.agent.storage import disks
from oned.agent.storage.ceph.rbd import RbdImage
from oned.agent.storage.ceph.volume import RbdVolume
from oned.agent.storage.files.content import require_closed
from oned.agent.storage.files.volume import data_path


async def restore_disks(attempt: Attempt, work: RestoreDisks) -> Result:
    """No disk changes for good before the new content of all of them is complete."""
    system, machine = attempt.system, work["machine"]
    if await machines.is_running(system, machine):
        raise Failed(f"{machine['domain']} is running, so its disks cannot be restored")
    paths, images = await _open(attempt, work)
    if attempt.noted("files") is None:
        for disk in work["disks"]:
            await storage.volume(attempt, machine, disk).verify()
        await _settle(attempt, work)
        for image in images.values():
            await image.begin_overwrite()
        await attempt.check()
        await attempt.note("files", await attempt.interruptible(_write(attempt, work, paths)))
    for name, temporary in attempt.noted("files").items():
        if await system.exists(temporary):
            await attempt.check()
            await files.rename(system, temporary, paths[name])
    for image in images.values():
        await image.end_overwrite(is_complete=True)
    return await settle(attempt, work)


async def settle(attempt: Attempt, work: RestoreDisks) -> Result:
    await _settle(attempt, work)
    return {"outcome": "done"}


async def restore_image(attempt: Attempt, work: RestoreImage) -> Result:
    system, qemu, path = attempt.system, attempt.system.facet(BACKUPS), work["path"]
    archive = transfer.archive_of(attempt, work["repository"])

    async def fetch() -> list[str]:
        await attempt.say(f"Fetching {work['disk']}")
        await system.remove(scratch := f"{path}.part-chain")
        chain = await transfer.fetch(attempt, archive, work["chain"], work["disk"], scratch)
        await _check_size(attempt, chain, work["disk"], work["size_mb"])
        return chain

    async def write_file(temporary: str) -> None:
        await qemu.flatten(await fetch(), temporary, work["format"], attempt.lock)

    async def write_rbd(name: str) -> None:
        chain, target = await fetch(), work["volume"].copy()
        target["path"] = name
        await RbdImage(attempt, target).cluster.create(name, work["size_mb"])
        await qemu.overwrite(chain, target, "raw", attempt.lock)

    await system.make_directory(dirname(path))
    try:
        if "volume" in work:
            await RbdImage(attempt, work["volume"]).publish(write_rbd)
        elif not await disks.is_published(system, path):
            await disks.publish(attempt, disks.local(path), write_file)
    except Failed:
        await disks.remove_partial(system, disks.local(path))
        raise
    await disks.remove_partial(system, disks.local(path))
    return {"outcome": "done", "format": work["format"], "size_mb": work["size_mb"]}


async def _open(attempt: Attempt, work: RestoreDisks) -> tuple[dict[str, str], dict[str, RbdImage]]:
    """Return the files and the RBD images by disk, if this placement may change them."""
    machine, paths, images = work["machine"], {}, {}
    await storage.of(attempt, machine).require()
    for disk in work["disks"]:
        if "volume" in disk:
            await RbdVolume(attempt, machine, disk).require()
            images[disk["name"]] = RbdImage(attempt, disk["volume"])
        else:
            paths[disk["name"]] = path = await attempt.system.real_path(data_path(machine, disk))
            await require_closed(attempt, path)
    return paths, images


async def _settle(attempt: Attempt, work: RestoreDisks) -> None:
    paths, images = await _open(attempt, work)
    await attempt.check()
    await attempt.system.remove(_scratch(work))
    for path in paths.values():
        await disks.remove_partial(attempt.system, disks.local(path))
        await attempt.system.sync(dirname(path))
    for image in images.values():
        await image.end_overwrite(is_complete=False)


async def _write(attempt: Attempt, work: RestoreDisks, paths: dict[str, str]) -> dict[str, str]:
    """Overwrite the RBD images, and return a new file for each of the other disks."""
    system, archive, written = attempt.system, transfer.archive_of(attempt, work["repository"]), {}
    for disk in work["disks"]:
        name = disk["name"]
        await attempt.say(f"Restoring {name}")
        chain = await transfer.fetch(attempt, archive, work["chain"], name, _scratch(work))
        await _check_size(attempt, chain, name, disk["size_mb"])
        if "volume" in disk:
            await system.facet(BACKUPS).overwrite(chain, disk["volume"], "raw", attempt.lock)
        else:
            written[name] = f"{paths[name]}.part-{attempt.unique_name()}"
            await _create(attempt, chain, disk, written[name])
        await system.remove(_scratch(work))
    return written


async def _create(attempt: Attempt, chain: list[str], disk: Disk, path: str) -> None:
    system, qemu, lock = attempt.system, attempt.system.facet(BACKUPS), attempt.lock
    if disk["source"] and disk.get("kind") == "thin":  # The domain names its backing file.
        base = disk["source"]["path"]
        await system.facet(VOLUMES).create_overlay(path, base, disk["size_mb"], lock)
        await qemu.overwrite(chain, disks.local(path), disk["format"], lock)
    else:
        await qemu.flatten(chain, path, disk["format"], lock)
        await system.grow_disk(path, disk["format"], disk["size_mb"], lock)
    await system.sync(path)
    await system.sync(dirname(path))


async def _check_size(attempt: Attempt, chain: list[str], name: str, limit_mb: int) -> None:
    size_mb = (await attempt.system.facet(DISK_FILES).describe(chain[-1], "qcow2")).size_mb
    if size_mb > limit_mb:
        raise Failed(f"{name} has {size_mb} MB in the backup. Resize the disk from {limit_mb} MB")


def _scratch(work: RestoreDisks) -> str:
    return f"{work['machine']['directory']}/.restore"
