"""Decides when this server writes to the archive, and holds back the purge until it has.

The leader appends its entries at each interval. Every other server adds missing entries once after
each change of leader, which covers a new leader with a short log, and a lost quorum.
"""

from __future__ import annotations

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import structlog

from oned.background import Supervisor
from oned.config.archive import ArchiveSettings
from oned.errors import ProposalError, StorageError
from oned.model import activation
from oned.model.tables import attributes
from oned.model.tables.entry import Stamp
from oned.node import Node
from oned.server.archiver import process
from oned.server.archiver.process import Worker
from oned.storage.archive import timestamps
from oned.storage.archive.appending import Progress
from oned.storage.archive.worker import Append, KeepUp, Reply
from oned.storage.sealed.keys import NO_KEYS, Keyring
from oned.transactions.services import Followed

TICK_SECONDS = 0.5
ROUND_SECONDS = 300.0
"""A round that takes longer is abandoned. It writes 64 MB at most."""

UPKEEP_SECONDS = 6 * 3600.0
"""The timeout of a base snapshot."""

UPKEEP_EVERY_SECONDS = 3600.0
"""The interval between searches for ended histories that have expired."""

UPKEEP_RETRY_INTERVALS = 6
FLUSH_SECONDS = 5.0
"""How long a stop waits for the last upload."""

_log = structlog.get_logger()


class Archiver:
    """Archives the log, unless ``settings`` is None or ``activation.may_archive`` forbids it."""

    def __init__(
        self, node: Node, settings: ArchiveSettings | None, keyring: Keyring = NO_KEYS
    ) -> None:
        self._node = node
        self._keyring = keyring
        self.is_held: Callable[[], bool] = bool
        """Whether the zone may yet turn out to be a copy."""
        self._may_archive = Followed(node, attributes.TABLE, activation.may_archive)
        self._is_on = settings is not None
        self._settings = settings or ArchiveSettings()
        self._appender = Worker(node.store.path, self._settings, node.sources.wall, keyring)
        self._tasks = Supervisor("archiving failed unexpectedly")
        self._upkeep = Supervisor("archiving failed unexpectedly")
        self._is_ending = asyncio.Event()
        self._progress = Progress()
        self._errors = {"log": "", "base": ""}
        self._archived = 0
        self._served: tuple[int, int] | None = None
        """The term and leader for which this server has last added its entries."""
        self._leading_since_us = 0
        self._last_confirmed_us: int | None = None
        self._list_again = True
        self._is_urgent = False
        self._upkeep_at = self._upkeep_not_before = 0.0
        if self._is_on:
            node.observers.stamp = lambda: Stamp(self._now_us(), self._archived)
            node.observers.unarchived = self._unarchived

    def start(self) -> None:
        process.clear(self._node.store.path.parent)
        if self._is_on:
            self._tasks.keep("archive", self._run)

    def note_leadership(self) -> None:
        """Call this before the leadership transfer at shutdown, to archive up to this moment."""
        now = self._now_us()
        self._last_confirmed_us = now if self._leads(is_confirmed=True) else None

    def flush(self) -> None:
        """Start the next round without waiting for the interval."""
        self._is_urgent = True

    async def close(self) -> None:
        """Upload what is left, for FLUSH_SECONDS at most."""
        if self._tasks.count:
            self._is_ending.set()
            await self._tasks.wait(FLUSH_SECONDS)
            await self._tasks.stop()
            await self._stop_workers()

    def report(self) -> dict[str, Any] | None:
        """Return the archive's section of ``/status``: see docs/reference/admin-api.md."""
        if not (self._is_on and self._leading_since_us and self._node.leads()):
            return None
        found = self._progress
        late = self._now_us() - (found.until_us or self._leading_since_us)
        times = {
            "since": found.since_us,
            "until": found.until_us,
            "base": found.base_us,
            "last_gap": found.gap_us,
        }
        return {
            "history": found.history or None,
            **{name: timestamps.show(at) if at else None for name, at in times.items()},
            "first_index": found.first or None,
            "gaps": found.gaps,
            "lag_seconds": round(max(late, 0) / timestamps.SECOND, 3),
            "backlog": self._backlog(),
            "errors": {job: error for job, error in self._errors.items() if error},
        }

    def _now_us(self) -> int:
        return int(self._node.sources.wall() * timestamps.SECOND)

    def _is_allowed(self) -> bool:
        with suppress(StorageError):  # the store has reported it
            return self._node.database == "ok" and self._may_archive.value and not self.is_held()
        return False

    def _leads(self, *, is_confirmed: bool = False) -> bool:
        return self._node.leads(is_confirmed=is_confirmed) and self._is_allowed()

    def _role(self) -> tuple[int, int]:
        return self._node.term, self._node.core.leader_id

    def _backlog(self) -> int:
        state = self._node.store.state
        return max(state.applied - max(self._archived, state.base_index), 0)

    def _unarchived(self) -> int:
        with suppress(StorageError):  # the store has reported it
            if not self._may_archive.value:  # a standby's archive will begin with a base
                return 0
        has_served = self._served == self._role() and not self._node.core.is_leading
        if has_served and (stamp := self._node.store.last_stamp()):
            self._archived = stamp.archived
        return min(self._backlog(), self._settings.backlog)

    async def _run(self) -> None:
        role = None
        due = 0.0
        while not self._is_ending.is_set():
            leads = self._leads()
            now = time.monotonic()
            if role != (role := (self._role(), leads)):
                await self._stop_workers()
                self._leading_since_us = self._now_us() if leads else 0
                due = now if leads else now + self._settings.interval_seconds
            if (now >= due or self._is_urgent) and (leads or self._must_assist()):
                self._is_urgent = False
                has_more = await self._round(leads=leads)
                due = now if has_more else now + self._settings.interval_seconds
            elif leads and self._list_again and not self._errors["log"]:
                due = now  # a base has been added
            with suppress(TimeoutError):
                async with asyncio.timeout(TICK_SECONDS):
                    await self._is_ending.wait()
        if self._last_confirmed_us or self._must_assist():
            await self._append(self._last_confirmed_us)

    def _must_assist(self) -> bool:
        is_usable = self._node.store.state.initialised and self._is_allowed()
        return is_usable and self._served != self._role()

    async def _round(self, *, leads: bool) -> bool:
        """Return whether the next round should follow at once."""
        try:
            return await (self._lead() if leads else self._assist())
        except Exception as error:  # noqa: BLE001 - a restart would end a base snapshot
            self._tasks.report("archive")
            self._errors["log"] = repr(error)
            await self._appender.close()
            return False

    async def _assist(self) -> bool:
        role = self._role()
        reply = await self._append(None)
        if not (reply.error or reply.progress.has_more):
            self._served = role
            await self._appender.close()
        return reply.progress.has_more

    async def _lead(self) -> bool:
        confirmed_us = self._now_us()
        try:
            await self._node.read_barrier()
        except ProposalError:
            return True
        reply = await self._append(confirmed_us)
        if (found := reply.progress).history:
            self._announce(found)
            self._progress = found
            self._archived = found.archived
            now = time.monotonic()
            is_due = found.needs_upkeep or now >= self._upkeep_at
            is_free = not self._upkeep.count
            if is_due and is_free and now >= self._upkeep_not_before:
                self._upkeep.spawn("archive upkeep", self._keep_up(found.history))
        return found.has_more

    async def _append(self, confirmed_us: int | None) -> Reply:
        job = Append(confirmed_us, self._list_again)
        self._list_again = False
        reply = await self._appender.do(job, ROUND_SECONDS)
        self._note("log", reply.error)
        return reply

    async def _keep_up(self, history: str) -> None:
        worker = Worker(
            self._node.store.path, self._settings, self._node.sources.wall, self._keyring
        )
        job = KeepUp(history, may_delete=self._node.sources.is_sure())
        try:
            error = (await worker.do(job, UPKEEP_SECONDS)).error
        finally:
            await worker.close()
        self._note("base", error)
        now = time.monotonic()
        intervals = UPKEEP_RETRY_INTERVALS if error else 1
        self._upkeep_not_before = now + intervals * self._settings.interval_seconds
        self._upkeep_at = now if error else now + UPKEEP_EVERY_SECONDS
        self._list_again = True

    async def _stop_workers(self) -> None:
        """Stop the workers of the previous role."""
        await self._upkeep.stop()
        await self._appender.close()
        self._progress, self._errors["base"] = Progress(), ""

    def _note(self, job: str, error: str) -> None:
        """Log a failure and the recovery from it once, not at each attempt."""
        if error and not self._errors[job]:
            _log.error("the archive cannot be written", job=job, error=error)
        elif self._errors[job] and not error:
            _log.info("the archive can be written again", job=job)
        self._errors[job] = error

    def _announce(self, found: Progress) -> None:
        before = self._progress
        if found.history != before.history:
            _log.info("archiving the log", location=self._settings.location, history=found.history)
        if found.base_us != before.base_us:
            _log.info("the archive has a base snapshot", taken=timestamps.show(found.base_us))
        if found.gap_us > before.gap_us:
            ended = timestamps.show(found.gap_us)
            _log.warning("the archive has a gap: see 'onedb archive-list'", ended=ended)
