"""Copies the disks of a VM, as they are at one moment, into a staging directory for a backup.

An incremental backup has only the changes since its *parent*, the backup before it. They are known
from the parent's checkpoint, a dirty bitmap or snapshot on each disk.
"""

from __future__ import annotations

from collections.abc import Mapping
from posixpath import basename, dirname

from oned.agent.backups import firmware, tracking
from oned.agent.backups.instant import Instant
from oned.agent.errors import Failed
from oned.agent.execution.attempt import POLL_SECONDS, Attempt
from oned.agent.facets.transfers import TRANSFERS
from oned.agent.guests import machines
from oned.agent.protocol import Result, backups
from oned.agent.protocol.backups import DESCRIPTION, RECORD, Await, Capture
from oned.agent.protocol.disks import megabytes
from oned.agent.protocol.firmware import FIRMWARE
from oned.agent.storage.interface import Tracked


async def capture(attempt: Attempt, work: Capture) -> Result:
    """Copy the VM's disks to the staging directory, and return a result with their size.

    This first deletes the VM's old staging directories and all backup checkpoints but the parent's.
    If the order asks, it freezes the guest briefly, and leaves a new checkpoint for the next
    backup.

    If a disk lacks a valid checkpoint of the parent, nothing is copied, and the details have
    ``is_broken``. Raises ``Failed`` if the guest has started or stopped since the order was
    written.
    """
    backup = _Capture(
        attempt, work, is_live=await machines.is_running(attempt.system, work["machine"])
    )
    if not attempt.noted("size"):
        if backup.is_live != work["is_live"]:
            raise Failed(f"The guest {'is running' if backup.is_live else 'has stopped'}")
        await backup.instant.settle()
        if not await backup.prepare():
            return {"outcome": "done", "details": {"is_broken": True}}
        await backup.copy()
    await backup.finish()
    result = Result(outcome="done", size_mb=attempt.noted("size"))
    if warning := attempt.noted("warning"):
        result["warning"] = warning
    return result


async def discard(attempt: Attempt, work: Capture) -> Result:
    """Abort a capture, and delete its staging directory and all backup checkpoints but the
    parent's.
    """
    backup = _Capture(
        attempt, work, is_live=await machines.is_running(attempt.system, work["machine"])
    )
    await backup.instant.settle()
    await attempt.check()
    await attempt.system.remove(work["staging"])
    await backup.sweep(keep=backup.kept)
    return {"outcome": "done"}


async def wait(attempt: Attempt, work: Await) -> Result:
    """Sleep until the order times out or a later order cancels it.

    Return immediately if the guest has started or stopped since the order was written.
    """
    if attempt.noted("deadline") is None:
        await attempt.note("deadline", attempt.system.now() + attempt.order["timeout_seconds"])
    if work["is_live"] == await machines.is_running(attempt.system, work["machine"]):
        while not attempt.is_overdue and attempt.system.now() < attempt.noted("deadline"):
            await attempt.pause(POLL_SECONDS)
    return {"outcome": "done"}


class _Capture:
    """The steps of one capture.

    Attributes:
        is_live: the guest is running.
        kept: the earlier checkpoint that must stay: the parent's, or the one to spare.
    """

    def __init__(self, attempt: Attempt, work: Capture, *, is_live: bool) -> None:
        self._attempt = attempt
        self._work = work
        self.is_live = is_live
        self._system = attempt.system
        self.instant = Instant(
            attempt,
            work["machine"],
            is_live=is_live,
            freeze=work["freeze"],
            may_pause=work.get("may_pause", False),
        )
        self._name, self._since = map(tracking.checkpoint, (work["label"], work["parent"]))
        self.kept = self._since or tracking.checkpoint(work.get("spared", ""))
        self._directory = backups.staged(work["staging"], work["vm"])
        self._tracks = work["tracks"]
        self._copies: dict[Tracked, str] = {}

    async def sweep(self, *, keep: str) -> list[dict[str, bool] | None]:
        """Remove all checkpoints of backups except ``keep`` from the disks.

        Returns:
            For each disk, its checkpoints before the removal and whether each was valid, or None if
            the disk supports none.
        """
        by_disk = []
        for disk in await self._disks():
            by_disk.append(checkpoints := await disk.checkpoints())
            for name in checkpoints or ():
                if tracking.OF_BACKUPS.fullmatch(name) and name != keep:
                    await self._attempt.check()
                    await disk.remove(name)
        return by_disk

    async def prepare(self) -> bool:
        """Remove old checkpoints and staging directories, and create an empty staging directory.

        Return False, with only the checkpoints removed, if a disk lacks a valid checkpoint of the
        parent. Change tracking is turned off if a disk does not support it.
        """
        by_disk = await self.sweep(keep=self.kept)
        staging = self._work["staging"]
        if self._since and not all(
            checkpoints and checkpoints.get(self._since) for checkpoints in by_disk
        ):
            return False
        self._tracks &= None not in by_disk
        await self._attempt.check()
        # A VM has one backup at a time. Others were left by a host that was fenced.
        for name in await self._system.names(dirname(staging)):
            if name.rpartition("-")[0] == basename(staging).rpartition("-")[0]:
                await self._system.remove(f"{dirname(staging)}/{name}")
        await self._system.make_directory(self._directory)
        return True

    async def copy(self) -> None:
        """Copy the disks to the staging directory, and store their size in the journal.

        Any freeze or pause lasts only while the new checkpoints are added, libvirt's job starts,
        and the firmware's state is read.
        """
        attempt = self._attempt
        others = {disk: path for disk, path in self._copies.items() if not disk.open_file}
        state_files = firmware.state_files(self._work)
        state = await self.instant.capture(
            self._copies, state_files, self._name, since=self._since, tracks=self._tracks
        )
        if error := self.instant.freeze_error:
            warning = f"The backup is only crash-consistent. FS_FREEZE has failed: {error}"
            await attempt.note("warning", warning)

        async def write() -> int:
            """Export the disks that libvirt's backup job does not cover, and wait for that job if
            there is one.

            Then add the VM's description, sync all files, and return the backup's size in MB.
            """
            for disk, path in others.items():
                await attempt.say(f"Copying {basename(path).rpartition('.')[0]}")
                await disk.export(self._name, self._since, path)
            if any(disk.open_file for disk in self._copies):
                await self.instant.await_job()
            return await self._complete(state)

        # A new leader does not interrupt this, and its agent finds the note.
        await attempt.note("size", await attempt.interruptible(write()))

    async def finish(self) -> None:
        """End libvirt's backup job, and remove this backup's checkpoint unless the order tracks
        changes.

        With tracking, the parent's checkpoint stays too: it is needed again if this backup is not
        stored.
        """
        await self.instant.end_job()
        if not self._work["tracks"]:
            await self.sweep(keep=self.kept)

    async def _complete(self, state: Mapping[str, bytes]) -> int:
        """Write the VM's description, any recovery record and any firmware file beside the copied
        disks, and sync all these files.

        ``state`` has the UEFI variables and the TPM's state, by file name.
        Return their total size in MB, at least 1.
        """
        files = {DESCRIPTION: self._work["description"].encode()}
        if state:
            files[FIRMWARE] = (await firmware.save(self._attempt, self._work, state)).encode()
        size = 0
        if record := self._attempt.order.get("record"):
            files[RECORD] = record["sealed"].encode()
        contents = {f"{self._directory}/{name}": content for name, content in files.items()}
        for path, content in contents.items():
            await self._system.write(path, content)
        for path in (*self._copies.values(), *contents):
            await self._system.sync(path)
            size += await self._system.facet(TRANSFERS).size(path)
        await self._system.sync(self._directory)
        return max(megabytes(size), 1)

    async def _disks(self) -> list[Tracked]:
        """Return the disks to back up.

        The first call opens each disk, and stores the path for its copy in ``self._copies``.
        """
        work = self._work
        for source in work["disks"][len(self._copies) :]:
            disk = await tracking.of(self._attempt, work["machine"], source, is_live=self.is_live)
            name = backups.file_name(source["disk"]["name"], work["increment"])
            self._copies[disk] = f"{self._directory}/{name}"
        return list(self._copies)
