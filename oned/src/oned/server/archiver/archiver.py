"""Decides when this server writes to the archive, and delays purging the log until it has.

The leader appends its entries at each interval, in a round. Every other server *assists*: it adds
missing entries once after each change of leader, which covers a new leader with a short log, and a
lost quorum.
"""

import asyncio
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

import structlog

from oned.base.background import Supervisor
from oned.base.errors import ProposalError, StorageError
from oned.config.archive import ArchiveSettings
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
        """Prepare to archive the log of ``node``, unless ``settings`` is None.

        The node is set up to timestamp its log entries, and to keep those that are not archived
        yet.
        """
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
        """Remove left-over temporary files, and start the archiving task if one is configured."""
        process.clear(self._node.store.path.parent)
        if self._is_on:
            self._tasks.keep("archive", self._run)

    def note_leadership(self) -> None:
        """Remember the current time if this server is the confirmed leader, and may archive.

        ``close`` then records that the archive is complete up to that time. Call this before the
        leadership transfer at shutdown.
        """
        now = self._now_us()
        self._last_confirmed_us = now if self._leads(is_confirmed=True) else None

    def flush(self) -> None:
        """Start the next round without waiting for the interval."""
        self._is_urgent = True

    async def close(self) -> None:
        """Upload the remaining entries, for ``FLUSH_SECONDS`` at most, and stop all workers."""
        if self._tasks.count:
            self._is_ending.set()
            await self._tasks.wait(FLUSH_SECONDS)
            await self._tasks.stop()
            await self._stop_workers()

    def report(self) -> dict[str, Any] | None:
        """Return the archive's section of ``/status``; None unless this leader is archiving.

        See docs/reference/admin-api.md.
        """
        if not (self._is_on and self._leading_since_us and self._node.leads()):
            return None
        progress = self._progress
        late = self._now_us() - (progress.until_us or self._leading_since_us)
        times = {
            "since": progress.since_us,
            "until": progress.until_us,
            "base": progress.base_us,
            "last_gap": progress.gap_us,
        }
        return {
            "history": progress.history or None,
            **{name: timestamps.show(at) if at else None for name, at in times.items()},
            "first_index": progress.first or None,
            "gaps": progress.gaps,
            "lag_seconds": round(max(late, 0) / timestamps.SECOND, 3),
            "backlog": self._backlog(),
            "errors": {job: error for job, error in self._errors.items() if error},
        }

    def _now_us(self) -> int:
        """Return the zone's time, in microseconds since the epoch."""
        return int(self._node.sources.wall() * timestamps.SECOND)

    def _is_allowed(self) -> bool:
        """Return True if the database works, and this zone may write to the archive.

        An inactive copy of a zone may not, nor may a zone that could still turn out to be a copy.
        """
        with suppress(StorageError):  # the store has reported it
            return self._node.database == "ok" and self._may_archive.value and not self.is_held()
        return False

    def _leads(self, *, is_confirmed: bool = False) -> bool:
        """Return True if this server is the leader, and archiving is allowed.

        With ``is_confirmed``, a majority must also have confirmed the leadership recently.
        """
        return self._node.leads(is_confirmed=is_confirmed) and self._is_allowed()

    def _role(self) -> tuple[int, int]:
        """Return the current term, and the ID of its leader."""
        return self._node.term, self._node.core.leader_id

    def _backlog(self) -> int:
        """Return how many applied entries in the log are not known to be archived."""
        state = self._node.store.state
        return max(state.applied - max(self._archived, state.base_index), 0)

    def _unarchived(self) -> int:
        """Return how many entries a purge must keep for the archive, up to the configured backlog.

        Returns 0 if the zone may not archive. On a follower that has finished assisting, this also
        updates the last archived index from the value that the leader records in its log entries.
        """
        with suppress(StorageError):  # the store has reported it
            if not self._may_archive.value:  # a standby's archive will begin with a base
                return 0
        has_served = self._served == self._role() and not self._node.core.is_leading
        if has_served and (stamp := self._node.store.last_stamp()):
            self._archived = stamp.archived
        return min(self._backlog(), self._settings.backlog)

    async def _run(self) -> None:
        """Run rounds when they are due, until ``close``.

        A server that was the confirmed leader at shutdown, or still has to assist, then appends
        once more. The workers are stopped whenever the term or the leader changes.
        """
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
        """Return True if this server may archive, and has not assisted the current leader yet."""
        is_usable = self._node.store.state.initialised and self._is_allowed()
        return is_usable and self._served != self._role()

    async def _round(self, *, leads: bool) -> bool:
        """Run one round as leader or assistant. Return True if the next should not wait.

        An unexpected exception is reported, and stops the worker that appends.
        """
        try:
            return await (self._lead() if leads else self._assist())
        except Exception as error:  # noqa: BLE001 - a restart would end a base snapshot
            self._tasks.report("archive")
            self._errors["log"] = repr(error)
            await self._appender.close()
            return False

    async def _assist(self) -> bool:
        """Append entries that the archive lacks, and return True if more remain.

        Once all are there, record that for the current leader, and stop the worker.
        """
        role = self._role()
        reply = await self._append(None)
        if not (reply.error or reply.progress.has_more):
            self._served = role
            await self._appender.close()
        return reply.progress.has_more

    async def _lead(self) -> bool:
        """Confirm leadership, append new entries, record the progress, and start upkeep if due.

        Return True to be called again soon: more entries remain, or leadership was not confirmed.
        """
        confirmed_us = self._now_us()
        try:
            await self._node.read_barrier()
        except ProposalError:
            return True
        reply = await self._append(confirmed_us)
        if (progress := reply.progress).history:
            self._announce(progress)
            self._progress = progress
            self._archived = progress.archived
            now = time.monotonic()
            is_due = progress.needs_upkeep or now >= self._upkeep_at
            is_free = not self._upkeep.count
            if is_due and is_free and now >= self._upkeep_not_before:
                self._upkeep.spawn("archive upkeep", self._keep_up(progress.history))
        return progress.has_more

    async def _append(self, confirmed_us: int | None) -> Reply:
        """Have the worker append log entries, record any error, and return its reply.

        ``confirmed_us`` is a time at which this server certainly led, or None if it assists.
        """
        job = Append(confirmed_us, self._list_again)
        self._list_again = False
        reply = await self._appender.do(job, ROUND_SECONDS)
        self._note("log", reply.error)
        return reply

    async def _keep_up(self, history: str) -> None:
        """Run upkeep in a new worker process, record any error, and schedule the next upkeep."""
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
        """Cancel upkeep, stop the worker that appends, and reset the reported progress."""
        await self._upkeep.stop()
        await self._appender.close()
        self._progress = Progress()
        self._errors["base"] = ""

    def _note(self, job: str, error: str) -> None:
        """Store a job's error ("" for success), and log when the job starts or stops failing."""
        if error and not self._errors[job]:
            _log.error("the archive cannot be written", job=job, error=error)
        elif self._errors[job] and not error:
            _log.info("the archive can be written again", job=job)
        self._errors[job] = error

    def _announce(self, progress: Progress) -> None:
        """Log it if ``progress`` shows a new history, base snapshot or gap in the archive."""
        before = self._progress
        if progress.history != before.history:
            _log.info(
                "archiving the log", location=self._settings.location, history=progress.history
            )
        if progress.base_us != before.base_us:
            _log.info("the archive has a base snapshot", taken=timestamps.show(progress.base_us))
        if progress.gap_us > before.gap_us:
            ended = timestamps.show(progress.gap_us)
            _log.warning("the archive has a gap: see 'onedb archive-list'", ended=ended)
