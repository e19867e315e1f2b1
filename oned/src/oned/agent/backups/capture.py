"""Copies the disks of a VM, as they are at one moment, into a staging directory."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from posixpath import basename, dirname

from oned.agent.backups import tracking
from oned.agent.errors import Failed, Unavailable
from oned.agent.execution import progress
from oned.agent.execution.attempt import POLL_SECONDS, Attempt, clock
from oned.agent.facets.backups import BACKUPS
from oned.agent.facets.snapshots import SNAPSHOTS
from oned.agent.facets.transfers import TRANSFERS
from oned.agent.guests import machines
from oned.agent.protocol import Result, backups
from oned.agent.protocol.backups import DESCRIPTION, RECORD, Await, Capture
from oned.agent.protocol.disks import megabytes
from oned.agent.storage.interface import Tracked

_PAUSED = "paused (user)"


async def capture(attempt: Attempt, work: Capture) -> Result:
    own = _Capture(
        attempt, work, is_live=await machines.is_running(attempt.system, work["machine"])
    )
    if not attempt.noted("size"):
        if own.is_live != work["is_live"]:
            raise Failed(f"The guest {'is running' if own.is_live else 'has stopped'}")
        await own.settle()
        if not await own.prepare():
            return {"outcome": "done", "details": {"is_broken": True}}
        await own.copy()
    await own.finish()
    result = Result(outcome="done", size_mb=attempt.noted("size"))
    if warning := attempt.noted("warning"):
        result["warning"] = warning
    return result


async def discard(attempt: Attempt, work: Capture) -> Result:
    own = _Capture(
        attempt, work, is_live=await machines.is_running(attempt.system, work["machine"])
    )
    await own.settle()
    await attempt.check()
    await attempt.system.remove(work["staging"])
    await own.sweep(keep=tracking.checkpoint(work["parent"]))
    return {"outcome": "done"}


async def wait(attempt: Attempt, work: Await) -> Result:
    if attempt.noted("deadline") is None:
        await attempt.note("deadline", attempt.system.now() + attempt.order["timeout_seconds"])
    if work["is_live"] == await machines.is_running(attempt.system, work["machine"]):
        while not attempt.is_overdue and attempt.system.now() < attempt.noted("deadline"):
            await attempt.pause(POLL_SECONDS)
    return {"outcome": "done"}


class _Capture:
    def __init__(self, attempt: Attempt, work: Capture, *, is_live: bool) -> None:
        self._attempt = attempt
        self._work = work
        self.is_live = is_live
        self._system = attempt.system
        self._qemu = attempt.system.facet(BACKUPS)
        self._uuid = work["machine"]["uuid"]
        self._name, self._since = map(tracking.checkpoint, (work["label"], work["parent"]))
        self._directory = backups.staged(work["staging"], work["vm"])
        self._tracks = work["tracks"]
        self._copies: dict[Tracked, str] = {}

    async def settle(self) -> None:
        """End the job and the freeze that an interrupted attempt may have left."""
        if self.is_live:
            await self._attempt.check()
            await self._thaw()
            await self._qemu.end_job(self._uuid, self._attempt.lock)

    async def sweep(self, *, keep: str) -> list[dict[str, bool] | None]:
        """Remove the other checkpoints of backups, and return what each disk had."""
        found = []
        for disk in await self._disks():
            found.append(checkpoints := await disk.checkpoints())
            for name in checkpoints or ():
                if tracking.OF_BACKUPS.fullmatch(name) and name != keep:
                    await self._attempt.check()
                    await disk.remove(name)
        return found

    async def prepare(self) -> bool:
        """Begin with an empty directory. Return whether all changes since the parent are known."""
        found = await self.sweep(keep=self._since)
        staging = self._work["staging"]
        if self._since and not all(each and each.get(self._since) for each in found):
            return False
        self._tracks &= None not in found
        await self._attempt.check()
        # A VM has one backup at a time. Others were left by a host that was fenced.
        for name in await self._system.names(dirname(staging)):
            if name.rpartition("-")[0] == basename(staging).rpartition("-")[0]:
                await self._system.remove(f"{dirname(staging)}/{name}")
        await self._system.make_directory(self._directory)
        return True

    async def copy(self) -> None:
        attempt = self._attempt
        name = self._name if self._tracks else ""
        open_files = {it.open_file: path for it, path in self._copies.items() if it.open_file}
        others = {it: path for it, path in self._copies.items() if not it.open_file}
        await attempt.check()
        async with self._frozen():
            for disk in others:
                if name or disk.exports_checkpoint:
                    await disk.add(self._name)
            if open_files:
                await self._qemu.start_job(open_files, self._since, name, attempt.lock)

        async def write() -> int:
            for disk, path in others.items():
                await attempt.say(f"Copying {basename(path).rpartition('.')[0]}")
                await disk.export(self._name, self._since, path)
            if open_files:
                await self._await_job()
            return await self._complete()

        # A new leader does not interrupt this, and its agent finds the note.
        await attempt.note("size", await attempt.interruptible(write()))

    async def finish(self) -> None:
        """The parent's checkpoint stays: it is needed again if this backup is not stored."""
        if self.is_live:
            await self._attempt.check()
            await self._qemu.end_job(self._uuid, self._attempt.lock)
        if not self._work["tracks"]:
            await self.sweep(keep="")

    async def _await_job(self) -> None:
        began = clock()
        while found := await self._qemu.job(self._uuid):
            await self._attempt.say(progress.line("Copying", found.sent, found.total))
            await asyncio.sleep(min(max(clock() - began, POLL_SECONDS), progress.SECONDS))

    async def _complete(self) -> int:
        """Make the directory durable, and return its size in MB."""
        texts = {f"{self._directory}/{DESCRIPTION}": self._work["description"]}
        size = 0
        if record := self._attempt.order.get("record"):
            texts[f"{self._directory}/{RECORD}"] = record["sealed"]
        for path, text in texts.items():
            await self._system.write(path, text.encode())
        for path in (*self._copies.values(), *texts):
            await self._system.sync(path)
            size += await self._system.facet(TRANSFERS).size(path)
        await self._system.sync(self._directory)
        return max(megabytes(size), 1)

    async def _disks(self) -> list[Tracked]:
        work = self._work
        for source in work["disks"][len(self._copies) :]:
            disk = await tracking.of(self._attempt, work["machine"], source, is_live=self.is_live)
            name = backups.file_name(source["disk"]["name"], work["increment"])
            self._copies[disk] = f"{self._directory}/{name}"
        return list(self._copies)

    @asynccontextmanager
    async def _frozen(self) -> AsyncIterator[None]:
        how = self._work["freeze"] if self.is_live else ""
        lock = self._attempt.lock
        try:
            if how == "SUSPEND":
                await self._qemu.pause(self._uuid, lock)
            elif how == "AGENT":
                try:
                    await self._system.facet(SNAPSHOTS).freeze(self._uuid, lock)
                except (Failed, Unavailable) as error:
                    warning = f"The backup is only crash-consistent. FS_FREEZE has failed: {error}"
                    await self._attempt.note("warning", warning)
            yield
        finally:
            if how:
                await self._thaw()

    async def _thaw(self) -> None:
        if self._work["freeze"] == "AGENT":
            with suppress(Failed):
                await self._system.facet(SNAPSHOTS).thaw(self._uuid, self._attempt.lock)
        elif self._work["freeze"] == "SUSPEND":
            states = await self._system.halted_domains(self._uuid)
            if states.get(self._work["machine"]["domain"]) == _PAUSED:
                await self._system.resume_domain(self._uuid, _PAUSED)
