"""Actions that copy several disks of a VM, as they are at one instant, to new images.

Capturing and exporting are separate orders, so a repeated capture never meets images from an
earlier instant. Neither touches the checkpoints of backups.
"""

from __future__ import annotations

from contextlib import AsyncExitStack

from oned.agent import storage
from oned.agent.backups.instant import Instant
from oned.agent.errors import Failed
from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.guests import machines
from oned.agent.protocol import Result, uefi_variables
from oned.agent.protocol.disks import CopyDisks, DiskCopy
from oned.agent.storage.content import EXPORT_SNAPSHOT, Capturable, Content
from oned.agent.storage.guest import Guest


async def _capture(attempt: Attempt, work: CopyDisks) -> Result:
    """Capture the disks that a guest writes to, and return a result with the UEFI variables.

    Raises ``Failed`` if that guest has stopped or started since the order was written.
    """
    is_live = await machines.is_running(attempt.system, work["machine"])
    instant = _instant(attempt, work, is_live=is_live)
    if attempt.noted("variables") is None:
        await instant.settle()
        if is_live != work["is_live"]:
            raise Failed(f"The guest {'is running' if is_live else 'has stopped'}")
        name = work["variables_file"]
        async with AsyncExitStack() as stack:
            paths = await _prepare(attempt, work, stack)
            state = await instant.capture(paths, [name] if name else [], EXPORT_SNAPSHOT)
        if files := [path for disk, path in paths.items() if disk.open_file]:
            # A new leader does not interrupt this, and its agent finds the note.
            await attempt.interruptible(instant.await_job(attempt.restart_timeout))
            for path in files:
                await attempt.interruptible(attempt.system.sync(path))
        packed = uefi_variables.pack(state.get(name, b""))
        if state and not packed:
            await attempt.warn("The UEFI variables are too large to copy, so the copy may not boot")
        await attempt.note("variables", packed)
    return {"outcome": "done", "details": {"variables": attempt.noted("variables")}}


async def _prepare(
    attempt: Attempt, work: CopyDisks, stack: AsyncExitStack
) -> dict[Capturable, str]:
    """Delete any earlier capture, and return the guest's writable disks with their capture paths.

    ``stack`` gets the locks that the capture needs. Every host takes them in the same order.
    """
    written = [copy for copy in work["copies"] if copy["device"]]
    written.sort(key=lambda copy: copy["disk"].get("volume", copy["image"])["path"])
    contents = [await _open(attempt, work, copy) for copy in written]
    for content in contents:
        await content.settle()
    paths = {}
    for copy, content in zip(written, contents):
        guest = Guest(attempt, work["machine"]["uuid"], copy["device"])
        disk, path = await stack.enter_async_context(content.capturing(guest))
        paths[disk] = path
    return paths


async def _export(attempt: Attempt, work: CopyDisks) -> Result:
    """Create each missing image from its disk's capture, or from the disk if that needed none.

    The order's timeout applies to each disk.
    """
    for copy in work["copies"]:
        attempt.restart_timeout()
        content = await _open(attempt, work, copy)
        if copy["device"]:
            await content.export_captured(copy["image"])
        else:
            await content.export(copy["image"], copy.get("snapshot"))
    return {"outcome": "done"}


async def _discard(attempt: Attempt, work: CopyDisks) -> Result:
    """Resume the guest, abort its capture, and delete the temporary data of each disk.

    If a disk fails, the others are still cleaned up, and the result is that failure.
    """
    is_live = await machines.is_running(attempt.system, work["machine"])
    await _instant(attempt, work, is_live=is_live).settle()
    result = Result(outcome="done")
    for copy in work["copies"]:
        try:
            await storage.backend(copy["image"]).abandon_image(attempt, copy["image"])
            await (await _open(attempt, work, copy)).settle()
        except Failed as error:
            result = Result(outcome="failed", message=str(error))
    return result


def _instant(attempt: Attempt, work: CopyDisks, *, is_live: bool) -> Instant:
    """Describe the VM's capture. It tries to freeze file systems if a disk needs capturing."""
    freeze = "AGENT" if any(copy["device"] for copy in work["copies"]) else ""
    return Instant(attempt, work["machine"], is_live=is_live, freeze=freeze, may_pause=True)


async def _open(attempt: Attempt, work: CopyDisks, copy: DiskCopy) -> Content:
    """Return the ``Content`` of a disk, or raise ``Failed`` if this host may not use it."""
    return await storage.volume(attempt, work["machine"], copy["disk"]).open(None)


def _mounts(work: CopyDisks) -> list[str]:
    """Return the datastore directories that must be reachable to copy the disks."""
    return storage.mounts(work["machine"], [copy["disk"] for copy in work["copies"]])


ACTIONS = {
    "capture-disks": Action(_capture, _mounts),
    "export-disks": Action(_export, _mounts),
    "discard-exports": Action(_discard, _mounts),
}
