"""Restores a chain (a full backup and its increments) to a VM's disks, or to a new image.

A ``Replacement`` holds a disk's new content until it is committed.
"""

from __future__ import annotations

from posixpath import dirname

from oned.agent import storage
from oned.agent.backups import firmware, transfer
from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.facets.disk_files import DISK_FILES
from oned.agent.guests import machines
from oned.agent.protocol import Disk, Machine, Result
from oned.agent.protocol.backups import RestoreDisks, RestoreImage
from oned.agent.storage import disks
from oned.agent.storage.interface import Fetched, Replacement


async def restore_disks(attempt: Attempt, work: RestoreDisks) -> Result:
    """Replace the content of a VM's disks with a backup. Raise ``Failed`` if the guest runs.

    No disk is committed until the new content of all disks is written. That includes the UEFI
    variables and the TPM's state, if the order asks for them.
    """
    system = attempt.system
    machine = work["machine"]
    if await machines.is_running(system, machine):
        raise Failed(f"{machine['domain']} is running, so its disks cannot be restored")
    replacements = await _open(attempt, work)
    if attempt.noted("files") is None:
        for disk in work["disks"]:
            await storage.volume(attempt, machine, disk).verify()
        await _settle(attempt, work)
        for replacement in replacements.values():
            await replacement.begin()
        await attempt.check()
        written = await attempt.interruptible(_write(attempt, work, replacements))
        await attempt.note("files", written)
    for name, replacement in replacements.items():
        await replacement.commit(attempt.noted("files").get(name, ""))
    await firmware.commit(attempt, work, attempt.noted("files"))
    result = await settle(attempt, work)
    if reasons := attempt.noted("unrestored"):
        result["details"] = {"unrestored": reasons}
    return result


async def settle(attempt: Attempt, work: RestoreDisks) -> Result:
    """Discard the fetched files and uncommitted content of a restore, and return success."""
    await _settle(attempt, work)
    return {"outcome": "done"}


async def restore_image(attempt: Attempt, work: RestoreImage) -> Result:
    """Create an image from one disk of a backup, and report its format and size."""
    system = attempt.system
    path = work["path"]
    archive = transfer.archive_of(attempt, work["repository"])

    async def fetch() -> Fetched:
        """Fetch the disk's chain, and return its files and the size that the image needs.

        The size is also stored in the journal. Raises ``Failed`` if it is above the order's limit.
        """
        await attempt.say(f"Fetching {work['disk']}")
        await system.remove(scratch := f"{path}.part-chain")
        chain = await transfer.fetch(attempt, archive, work["chain"], work["disk"], scratch)
        limit_mb = work["size_mb"] + work.get("spare_mb", 0)
        size_mb = max(work["size_mb"], await _check_size(attempt, chain, work["disk"], limit_mb))
        await attempt.note("size_mb", size_mb)
        return Fetched(chain, size_mb)

    await system.make_directory(dirname(path))
    try:
        await storage.backend(work.get("volume")).restore_image(attempt, work, fetch)
    except Failed:
        await disks.remove_partial(system, disks.local(path))
        raise
    await disks.remove_partial(system, disks.local(path))
    size_mb = attempt.noted("size_mb") or work["size_mb"]
    return {"outcome": "done", "format": work["format"], "size_mb": size_mb}


async def _open(attempt: Attempt, work: RestoreDisks) -> dict[str, Replacement]:
    """Return a ``Replacement`` for each disk to restore, by disk name.

    Raises ``Failed`` if this host may not change the VM's disks.
    """
    machine = work["machine"]
    await storage.of(attempt, machine).require()
    return {
        disk["name"]: await storage.volume(attempt, machine, disk).replace()
        for disk in work["disks"]
    }


async def _settle(attempt: Attempt, work: RestoreDisks) -> None:
    """Delete a restore's scratch directory, and discard all uncommitted content."""
    replacements = await _open(attempt, work)
    await attempt.check()
    await attempt.system.remove(_scratch(work))
    for replacement in replacements.values():
        await replacement.settle()
    await firmware.settle(attempt, work)


async def _write(
    attempt: Attempt, work: RestoreDisks, replacements: dict[str, Replacement]
) -> dict[str, str]:
    """Fetch each disk's backup, and write it to the disk's replacement without committing.

    Return the new files by disk name, for those replacements that use a file, and the new UEFI
    variables and TPM state by file name.
    """
    archive = transfer.archive_of(attempt, work["repository"])
    written = {}
    for disk in work["disks"]:
        name = disk["name"]
        await attempt.say(f"Restoring {name}")
        chain = await transfer.fetch(attempt, archive, work["chain"], name, _scratch(work))
        await _check_size(attempt, chain, name, await _capacity_mb(attempt, work["machine"], disk))
        if path := await replacements[name].write(chain):
            written[name] = path
        await attempt.system.remove(_scratch(work))
    return {**written, **await firmware.write(attempt, work, archive)}


async def _capacity_mb(attempt: Attempt, machine: Machine, disk: Disk) -> int:
    """Return the size of the largest backup that fits a disk.

    A volume may be larger than was requested, and then so is its backup.
    """
    if storage.is_file(disk):
        return disk["size_mb"]
    content = await storage.volume(attempt, machine, disk).open(None)
    return max(disk["size_mb"], await content.size_mb())


async def _check_size(attempt: Attempt, chain: list[str], name: str, limit_mb: int) -> int:
    """Return the disk's size in a fetched chain, in MB. Raise ``Failed`` above ``limit_mb``."""
    size_mb = (await attempt.system.facet(DISK_FILES).describe(chain[-1], "qcow2")).size_mb
    if size_mb > limit_mb:
        raise Failed(f"{name} has {size_mb} MB in the backup. Resize the disk from {limit_mb} MB")
    return size_mb


def _scratch(work: RestoreDisks) -> str:
    """Return the path of the temporary directory into which backups are fetched."""
    return f"{work['machine']['directory']}/.restore"
