"""Moves the disks of a running domain to another datastore of its host.

All disks are first *mirrored* by libvirt's block copy, which can be undone. Then the handover is
recorded, after which the move can only be completed. The disks switch to their copies one by one,
each with a record of its own. A record precedes its switch, so a mirror must never lag: if the host
dies between them, the copy is the disk.

Under AppArmor, QEMU loses access to some mirrors (``Drive.ends_first``) when another ends, so only
one of those can stay open until the handover. The others are copied once before it, which shows
that they fit, and again when it is their turn.
"""

from __future__ import annotations

import asyncio
from functools import partial

from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.execution.progress import Meter
from oned.agent.facets.migrations import MIGRATIONS, Drive, Progress
from oned.agent.guests import machines
from oned.agent.migration import convergence
from oned.agent.migration.handover import Handover
from oned.agent.protocol.migration import Send
from oned.agent.storage import disks


class DiskMove:
    def __init__(self, attempt: Attempt, work: Send) -> None:
        self._attempt = attempt
        self._work = work
        self._libvirt = attempt.system.facet(MIGRATIONS)
        self._uuid = work["machine"]["uuid"]
        self._directory = work["target"]["path"]
        self._handover = Handover(attempt, work)

    async def run(self) -> None:
        """Mirror the disks and record the handover. Call ``settle`` next, to switch to them."""
        together, single = await self._order()
        for device in single:  # before the move begins, so that a new leader continues it
            if not self._attempt.noted(f"{device} fits"):
                await self._attempt.check()
                await self._mirror([device])
                await self._drop(device)
                await self._attempt.note(f"{device} fits", True)
        await self._handover.begin()
        await self._mirror(together)
        await self._handover.commit()

    async def settle(self) -> bool:
        """If the handover is recorded, switch all disks to their copies and return True.

        If the guest has stopped meanwhile, the disks that had not switched are copied as files
        instead. Without a handover, abort the mirrors and return False.
        """
        attempt = self._attempt
        has_moved = await self._handover.is_committed()
        together, single = await self._order()
        for device in (*together, *single):
            if await self._is_running():
                await (self._switch(device) if has_moved else self._drop(device))
            elif has_moved and not await Handover(attempt, self._work, device).is_committed():
                target = disks.local(self._path(device))
                await disks.publish(attempt, target, partial(self._copy, device))
        if has_moved and await self._is_running():
            await attempt.check()
            await self._libvirt.renew_access(self._uuid, attempt.lock)
        return has_moved

    async def _order(self) -> tuple[list[str], list[str]]:
        """Split the disks to move into two lists of device names, each in the order in which they
        switch.

        The first list can be mirrored at the same time, and begins with the largest ``ends_first``
        disk, if any. The second has the other ``ends_first`` disks, which must be mirrored one at a
        time.
        """
        mirrors = self._work["mirrors"]
        drives = await self._libvirt.drives(self._uuid) if await self._is_running() else {}
        first = [device for device in mirrors if device in drives and drives[device].ends_first]
        first.sort(key=lambda device: -mirrors[device]["size_mb"])
        return first[:1] + [device for device in mirrors if device not in first], first[1:]

    async def _is_running(self) -> bool:
        """Return True if the VM still has a domain on this host."""
        return await machines.is_running(self._attempt.system, self._work["machine"])

    async def _mirror(self, devices: list[str]) -> None:
        """Start a mirror for each device that has none, and wait until all are in sync."""
        for device, drive in zip(devices, await self._drives(devices)):
            if not drive.mirror:
                path = self._path(device)
                disk_format = self._work["mirrors"][device]["format"]
                lock = self._attempt.lock
                await self._libvirt.start_mirror(self._uuid, device, path, disk_format, lock)
        await self._attempt.interruptible(self._wait_until_in_sync(devices))

    async def _wait_until_in_sync(self, devices: list[str]) -> None:
        """Report progress until the mirrors are in sync, then fsync their files.

        Progress restarts the order's timeout. Raises ``Failed`` if a mirror has ended.
        """
        meter = Meter(self._attempt.restart_timeout)
        while True:
            drives = await self._drives(devices)
            if all(drive.is_in_sync for drive in drives):
                break
            mirrors = [drive.mirror for drive in drives if drive.mirror]
            if len(mirrors) < len(drives):
                raise Failed(f"The copy to {self._directory} failed. Is its datastore full?")
            line = convergence.describe(meter.update(Progress(*map(sum, zip(*mirrors)))))
            await self._attempt.say(f"Copying the disks to {self._directory}: {line}")
            await asyncio.sleep(convergence.POLL_SECONDS)
        for device in devices:
            await self._attempt.system.sync(self._path(device))

    async def _switch(self, device: str) -> None:
        """Mirror a disk, record its handover, and switch the guest to the copy, unless done."""
        if await self._has_switched(device):
            return
        record = Handover(self._attempt, self._work, device)
        await record.begin()
        await self._mirror([device])
        await record.commit()
        try:
            await self._libvirt.end_mirror(self._uuid, device, self._attempt.lock, pivot=True)
        except Failed:
            if not await self._has_switched(device):
                await record.begin()  # the guest still writes to the old file
                raise

    async def _has_switched(self, device: str) -> bool:
        """Return True if the guest already uses this disk's copy in the target directory."""
        [drive] = await self._drives([device])
        return drive.path == self._path(device)

    async def _drop(self, device: str) -> None:
        """Abort a disk's mirror, if it has one."""
        drive = (await self._libvirt.drives(self._uuid)).get(device)
        if drive and drive.mirror:
            await self._attempt.check()
            await self._libvirt.end_mirror(self._uuid, device, self._attempt.lock, pivot=False)

    async def _copy(self, device: str, temporary: str) -> None:
        """Copy a disk from the old directory to ``temporary``, for a guest that has stopped."""
        source = f"{self._work['machine']['directory']}/{self._work['mirrors'][device]['name']}"
        system = self._attempt.system
        lock = self._attempt.lock
        await system.copy(disks.local(source), disks.local(temporary), lock)

    async def _drives(self, devices: list[str]) -> list[Drive]:
        """Return the current state of these disks. Raise ``Failed`` if the domain lacks one."""
        drives = await self._libvirt.drives(self._uuid)
        if missing := [device for device in devices if device not in drives]:
            raise Failed(f"The domain has lost its disk {missing[0]}")
        return [drives[device] for device in devices]

    def _path(self, device: str) -> str:
        """Return a disk's path in the target directory."""
        return f"{self._directory}/{self._work['mirrors'][device]['name']}"
