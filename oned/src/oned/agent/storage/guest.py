"""A disk that a running guest has open. Only QEMU can resize it or copy it consistently."""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from dataclasses import dataclass

from oned.agent.errors import Failed, Unavailable
from oned.agent.execution import progress
from oned.agent.execution.attempt import POLL_SECONDS, Attempt
from oned.agent.facets.migrations import MIGRATIONS, Drive
from oned.agent.facets.snapshots import SNAPSHOTS


@dataclass(frozen=True)
class Guest:
    """A domain, and the disk's target device in it."""

    attempt: Attempt
    uuid: str
    device: str

    async def resize(self, size_mb: int) -> None:
        await self.attempt.check()
        libvirt = self.attempt.system.facet(SNAPSHOTS)
        await libvirt.resize_drive(self.uuid, self.device, size_mb, self.attempt.lock)

    @asynccontextmanager
    async def quiesced(self) -> AsyncIterator[None]:
        """Try to freeze the guest's file systems during the block.

        If that fails, as without a guest agent, the block still runs, and a copy is only
        crash-consistent.
        """
        try:
            with suppress(Failed, Unavailable):
                await self.attempt.system.facet(SNAPSHOTS).freeze(self.uuid, self.attempt.lock)
            yield
        finally:
            await self._thaw()

    async def copy_to(self, path: str, disk_format: str) -> None:
        """Copy the disk into the existing file ``path``, which has the same size and backing file.

        The guest keeps running. The copy shows the disk as of the moment when copying ends, for
        which the guest's file systems are frozen if possible.
        """
        attempt = self.attempt
        libvirt = self.attempt.system.facet(MIGRATIONS)
        await attempt.check()
        await libvirt.start_mirror(
            self.uuid, self.device, path, disk_format, attempt.lock, may_lag=True
        )
        delay = POLL_SECONDS
        meter = progress.Meter(attempt.restart_timeout)
        while not (drive := await self._drive()).is_in_sync:
            if drive.mirror is None:
                raise Failed(f"The copy to {path} failed. Is its datastore full?")
            job = meter.update(drive.mirror)
            await attempt.say(progress.line("Copying", job.sent, job.total))
            await attempt.pause(delay)
            delay = progress.SECONDS
        await attempt.system.sync(path)  # QEMU's last flush must be short: the guest waits for it.
        async with self.quiesced():
            await attempt.check()
            await libvirt.end_mirror(self.uuid, self.device, attempt.lock, pivot=False)

    async def settle(self) -> None:
        """Abort the disk's block copy and thaw the guest, in case an attempt was interrupted."""
        if (await self._drive()).mirror:
            await self.attempt.check()
            libvirt = self.attempt.system.facet(MIGRATIONS)
            await libvirt.end_mirror(self.uuid, self.device, self.attempt.lock, pivot=False)
        await self._thaw()

    async def _thaw(self) -> None:
        """Thaw the guest's file systems. ``Failed``, as without a guest agent, is ignored."""
        with suppress(Failed):
            await self.attempt.system.facet(SNAPSHOTS).thaw(self.uuid, self.attempt.lock)

    async def _drive(self) -> Drive:
        """Return the disk's path and block copy state. Raise ``Failed`` if the domain lacks it."""
        drives = await self.attempt.system.facet(MIGRATIONS).drives(self.uuid)
        if self.device not in drives:
            raise Failed(f"The domain has lost its disk {self.device}")
        return drives[self.device]
