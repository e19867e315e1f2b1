"""Captures the disks and firmware state of a VM at one instant, for a backup or a copy of the VM.

One backup job of libvirt captures several disks of a running guest atomically. Others, as on Ceph,
each need a snapshot, their checkpoint. If that makes more than one command, the guest is paused
during them.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Callable, Collection, Mapping
from contextlib import asynccontextmanager, suppress
from typing import TypeVar

from oned.agent.errors import Failed, Unavailable
from oned.agent.execution import progress
from oned.agent.execution.attempt import POLL_SECONDS, Attempt, clock
from oned.agent.facets.backups import BACKUPS
from oned.agent.facets.snapshots import SNAPSHOTS
from oned.agent.protocol import Machine
from oned.agent.storage.content import Capturable

_PAUSED = "paused (user)"
_Disk = TypeVar("_Disk", bound=Capturable)


class Instant:
    """The capture of one VM.

    Attributes:
        freeze_error: why the guest agent could not freeze the file systems, or "".
    """

    def __init__(
        self, attempt: Attempt, machine: Machine, *, is_live: bool, freeze: str, may_pause: bool
    ) -> None:
        """Describe a capture, without beginning it.

        ``is_live`` means that the guest runs. ``freeze`` is AGENT to freeze its file systems, or
        SUSPEND to pause it in any case. Otherwise it is paused only if needed and ``may_pause``.
        """
        self._attempt = attempt
        self._system = attempt.system
        self._qemu = attempt.system.facet(BACKUPS)
        self._machine = machine
        self._uuid = machine["uuid"]
        self._is_live = is_live
        self._freeze = freeze if is_live else ""
        self._may_pause = may_pause and is_live
        # Tells later orders that the pause is a capture's, and not an administrator's.
        self._pause_marker = f"{attempt.system.home}/paused-{machine['domain']}"
        self.freeze_error = ""

    async def settle(self) -> None:
        """Resume and thaw the guest and abort its backup job, in case a capture was interrupted."""
        await self._attempt.check()
        await self._release()
        await self.end_job()

    async def capture(
        self,
        copies: Mapping[_Disk, str],
        state_files: Collection[str],
        checkpoint: str,
        *,
        since: str = "",
        tracks: bool = False,
    ) -> dict[str, bytes]:
        """Capture the disks, and return the content of the existing ``state_files``, by name.

        Start a backup job that copies each disk with an ``open_file`` to its path in ``copies``, as
        qcow2, with only the changes after the checkpoint ``since`` if that is given. Add
        ``checkpoint`` to the disks that are read through one, or with ``tracks`` to all.
        """
        open_files = {disk.open_file: path for disk, path in copies.items() if disk.open_file}
        marked = [disk for disk in copies if tracks or disk.exports_checkpoint]
        separate = [disk for disk in marked if not disk.open_file]

        async def run_commands(*, pauses: bool) -> dict[str, bytes]:
            """Add the checkpoints, start the job, and then read and return the state files."""
            await self._attempt.check()
            async with self._held(pauses=pauses):
                for disk in separate:
                    await disk.add(checkpoint)
                if open_files:
                    name = checkpoint if tracks else ""
                    await self._qemu.start_job(open_files, since, name, self._attempt.lock)
                return await self._read(state_files)

        if self._freeze == "SUSPEND" or not self._may_pause:
            return await run_commands(pauses=self._freeze == "SUSPEND")
        if len(separate) + bool(open_files) <= 1:
            # State files rarely change, so they cost a pause only if they have changed meanwhile.
            state = await self._read(state_files)
            if await run_commands(pauses=False) == state:
                return state
            await self.end_job()
            for disk in marked:
                await disk.remove(checkpoint)
        return await run_commands(pauses=True)

    async def await_job(self, advanced: Callable[[], None] = lambda: None) -> None:
        """Report progress until libvirt's backup job ends. Raise ``Failed`` if it fails.

        ``advanced`` is called whenever the job has come closer to its end.
        """
        began = clock()
        meter = progress.Meter(advanced)
        while job := await self._qemu.job(self._uuid):
            job = meter.update(job)
            await self._attempt.say(progress.line("Copying", job.sent, job.total))
            await asyncio.sleep(min(max(clock() - began, POLL_SECONDS), progress.SECONDS))

    async def end_job(self) -> None:
        """Abort a running guest's backup job, if any, and drop libvirt's checkpoint metadata."""
        if self._is_live:
            await self._attempt.check()
            await self._qemu.end_job(self._uuid, self._attempt.lock)

    async def _read(self, names: Collection[str]) -> dict[str, bytes]:
        """Return the content of these files in the VM's directory, unless missing or empty."""
        directory = self._machine["directory"]
        contents = {name: await self._system.read(f"{directory}/{name}") for name in names}
        return {name: content for name, content in contents.items() if content}

    @asynccontextmanager
    async def _held(self, *, pauses: bool) -> AsyncIterator[None]:
        """Freeze the file systems for the block if that was asked, and with ``pauses`` the CPUs.

        A failed freeze only sets ``freeze_error``. A guest that is already halted is not paused.
        """
        lock = self._attempt.lock
        try:
            if self._freeze == "AGENT":
                try:
                    await self._system.facet(SNAPSHOTS).freeze(self._uuid, lock)
                except (Failed, Unavailable) as error:
                    self.freeze_error = str(error)
            if pauses and not await self._halted_state():
                await self._system.write(self._pause_marker, b"")
                await self._qemu.pause(self._uuid, lock)
            yield
        finally:
            await self._release()

    async def _release(self) -> None:
        """Resume a guest that a capture has paused, and thaw its file systems after a freeze."""
        if self._freeze == "SUSPEND" or await self._system.exists(self._pause_marker):
            if self._is_live and await self._halted_state() == _PAUSED:
                await self._system.resume_domain(self._uuid, _PAUSED)
            await self._system.remove(self._pause_marker)
        if self._freeze == "AGENT":
            with suppress(Failed):
                await self._system.facet(SNAPSHOTS).thaw(self._uuid, self._attempt.lock)

    async def _halted_state(self) -> str:
        """Return libvirt's state of a paused, sleeping or crashed guest, or "" if it runs."""
        return (await self._system.halted_domains(self._uuid)).get(self._machine["domain"], "")
