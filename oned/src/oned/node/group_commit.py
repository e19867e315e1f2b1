"""Group commit: one write at a time, and the next one includes everything that queued meanwhile.

The commit runs on the event loop, because it is fast. The sync runs in the writer thread.

Each disk wait is noted in the server's status, so that a stuck disk is detected. A *log purge*
deletes old records of the Raft log.
"""

import asyncio
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager, suppress
from functools import partial

import structlog

from oned.base.errors import (
    DatabaseDamaged,
    DatabaseFailed,
    NewerRelease,
    Nondeterminism,
    StorageError,
)
from oned.fitness.stalls import MAX_WAIT_SECONDS
from oned.node.database_jobs import DatabaseJobs
from oned.node.metrics import Metrics
from oned.node.replica import Replica
from oned.node.server_status import ServerStatus, State
from oned.node.settings import Observers, Settings
from oned.node.steps import Steps
from oned.raft.timing import NEVER
from oned.raft.writes import Write
from oned.storage.applying import Applied

REMAINDER_SYNCS = 2
CHECKPOINT_SYNCS = 6
"""The time allowed for the rest of a checkpoint and for a full one, as multiples of one sync."""

SLOW_SECONDS = 0.25
"""With slower syncs, no checkpoint runs alongside writes.

The first commit after a complete one syncs the log's header, which would block the event loop.
"""

CHECKPOINT_PASSES = 4
"""Maximum passes alongside writes. Each copies what was written during the one before."""

PURGE_RECORDS = 1_000
"""Maximum log records deleted in one step. The store also limits their bytes."""


_log = structlog.get_logger()


class GroupCommit:
    """The only writer of a healthy database.

    Args:
        apply: commits a write to the database, without syncing it.
        written: called for each completed write, with what it applied and how long it took.
        database_failed: called on a storage error.
    """

    def __init__(
        self,
        replica: Replica,
        status: ServerStatus,
        steps: Steps,
        jobs: DatabaseJobs,
        *,
        settings: Settings,
        metrics: Metrics,
        apply: Callable[[Write], Applied],
        written: Callable[[Write, Applied, float], None],
        observers: Observers,
        database_failed: Callable[[StorageError], None],
    ) -> None:
        self._replica = replica
        self._status = status
        self._steps = steps
        self._jobs = jobs
        self._settings = settings
        self._metrics = metrics
        self._now = steps.now
        self._apply = apply
        self._written = written
        self._observers = observers
        self._database_failed = database_failed
        self._under_way: asyncio.Future[None] | None = None
        self._paused = 0
        self._exclusive = asyncio.Lock()
        self._purging = False
        self._bytes_before_purge = 0
        self._checkpointing = asyncio.Lock()

    @property
    def is_writing(self) -> bool:
        return self._under_way is not None

    @property
    def is_purge_behind(self) -> bool:
        """Whether an overfull log has grown during its purge, so that new entries must wait."""
        store = self._replica.store
        is_urgent = self._purging and store.wants_purge
        return is_urgent and store.large_record_bytes > self._bytes_before_purge

    # --- a write -------------------------------------------------------------------

    def begin(self) -> None:
        """Commit the Raft core's next pending write, and start its sync if it needs one.

        Does nothing if no write is pending, another is in progress, writes are paused, or the
        server has failed.

        Raises:
            StorageError: the write failed.
        """
        if self._under_way is not None or self._paused or self._status.failed.done():
            return
        core = self._replica.core
        write = core.take_write()
        if write is None:
            return
        if not (write.must_sync or write.apply_to > core.applied):
            self._written(write, Applied(), 0.0)
            return
        started = self._now()
        applied = self._apply(write)
        if not write.must_sync:
            self._written(write, applied, self._now() - started)
            return
        wait = self._status.begin_wait()
        self._under_way = self._jobs.write(partial(self._sync, wait.began))
        self._under_way.add_done_callback(lambda done: self._ended(write, applied, started, done))

    def _sync(self, queued: float) -> None:
        """Sync the database, record the duration, and clear the status's disk wait.

        This runs in the writer thread. ``queued`` is the time at which the sync was requested.
        """
        store = self._replica.store
        started = self._now()
        store.sync()
        status = self._status
        now = self._now()
        self._metrics.sync(seconds := now - started)
        status.last_sync_seconds = now - queued
        status.last_sync_at = now
        # Reset in this thread, so that a slow loop is not mistaken for a slow disk.
        status.wait = None
        if seconds >= MAX_WAIT_SECONDS:
            _log.warning("the disk took long", seconds=round(seconds, 3))

    def _ended(
        self, write: Write, applied: Applied, started: float, done: asyncio.Future[None]
    ) -> None:
        """Finish a write after its sync: call ``written``, and schedule the next step.

        Also start a checkpoint or a log purge if one is due. If the sync (``done``) has failed,
        report the error instead. If the database has failed meanwhile, the write is not reported.
        """
        self._under_way = None
        now = self._now()
        self._status.wait = None
        error = done.exception()
        if isinstance(error, StorageError):
            self._database_failed(error)
            return
        if error is not None:
            self._status.fail(error)
            return
        if self._status.trouble is not None:
            return
        self._written(write, applied, now - started)
        store = self._replica.store
        if store.wants_checkpoint and not self._checkpointing.locked():
            self._steps.spawn(self._checkpoint())
        if not self._purging and store.wants_purge:
            self._steps.spawn(self.purge())
        self._steps.schedule()

    async def _checkpoint(self) -> None:
        """Checkpoint SQLite's write-ahead log if that is due.

        Most of it is copied while writes continue, and they are paused for the rest, unless a
        reader holds it back. On a slow disk they are paused for all of it. A storage error is
        passed to the ``database_failed`` callback.
        """
        store = self._replica.store
        async with self._checkpointing:
            if not store.wants_checkpoint:
                return
            try:
                is_complete = True
                for _ in range(CHECKPOINT_PASSES):
                    if self._status.state is not State.RUNNING:
                        return
                    if self._status.last_sync_seconds >= SLOW_SECONDS:
                        break
                    is_complete = await self._jobs.beside(store.checkpoint)
                    if is_complete and store.is_nearly_checkpointed:
                        break
                # After an incomplete checkpoint, a reader may have held back any amount of data and
                # release it at any moment, so writes must not wait for the rest.
                if is_complete:
                    syncs = REMAINDER_SYNCS if store.is_nearly_checkpointed else CHECKPOINT_SYNCS
                    await self.exclusively(store.rewind, syncs=syncs)
            except StorageError as error:
                self._database_failed(error)

    # --- between writes --------------------------------------------------------------

    @contextmanager
    def pause(self) -> Iterator[None]:
        """Keep new writes from starting inside the block."""
        self._paused += 1
        try:
            yield
        finally:
            self._paused -= 1
            self._steps.schedule()

    async def exclusively[Found](self, work: Callable[[], Found], *, syncs: float = NEVER) -> Found:
        """Run ``work`` in the writer thread while no write is in progress.

        It may take ``syncs`` times as long as a sync before the disk counts as stuck.

        Raises:
            StorageError: the database had already failed, or failed in ``work``.
        """
        async with self._idle():
            return await self._run(work, syncs=syncs)

    @asynccontextmanager
    async def _idle(self) -> AsyncIterator[None]:
        """Wait for the current write to finish, and keep new ones from starting inside the block.

        If the database has already failed, raise its error. A database failure inside the block is
        reported to ``database_failed`` and raised again.
        """
        with self.pause():
            async with self._exclusive:
                while self._under_way is not None:
                    await asyncio.wait([self._under_way])
                if self._status.trouble is not None:
                    raise self._status.trouble
                try:
                    yield
                except (DatabaseFailed, DatabaseDamaged, NewerRelease, Nondeterminism) as error:
                    self._database_failed(error)
                    raise

    def _run[Found](self, work: Callable[[], Found], *, syncs: float) -> asyncio.Future[Found]:
        """Queue ``work`` for the writer thread, and record it as a disk wait in the status.

        It may take ``syncs`` times as long as a sync before the disk counts as stuck.
        """

        def bounded() -> Found:
            """Return the result of ``work``, and clear the status's disk wait even if it fails."""
            try:
                return work()
            finally:
                # Reset in this thread, so that a slow loop is not mistaken for a slow disk.
                self._status.wait = None

        self._status.begin_wait(syncs)
        return self._jobs.write(bounded)

    async def purge(self) -> None:
        """Delete old log records, if there are any, in small batches between writes.

        It also erases secrets that were stored before their protection, or under a former key.
        Does nothing if a purge is already running.
        """
        if self._purging:
            return  # purges would pile up behind a stuck disk
        self._purging, self._bytes_before_purge = True, self._replica.store.large_record_bytes
        try:
            with suppress(StorageError):  # recovery handles it
                await self._purge(self._settings.limit_purge, self._settings.log_retention)
                await self._erase_remnants()
        finally:
            if self.is_purge_behind:
                self._steps.schedule()
            self._purging = False

    async def _erase_remnants(self) -> None:
        """Once the zone's secrets are converted, erase their former values from this server.

        Log records that the archive still needs delay this until a later purge.
        """
        store = self._replica.store
        if self._status.state is not State.RUNNING or self._status.trouble is not None:
            return
        if (end := store.remnants_end()) is None:
            return
        await self._purge(self._settings.limit_purge, max(store.state.applied - end, 1))
        if store.state.base_index >= end:
            async with self._checkpointing:
                if await self.exclusively(store.erase_remnants):
                    _log.info("former credentials erased from the database's files")

    async def _purge(self, limit: int, kept: int) -> None:
        """Delete up to ``limit`` log records before the last ``kept``, in batches between writes.

        The Raft core's log is compacted to match.
        """
        store = self._replica.store
        retention = store.retained(max(kept, self._observers.unarchived()))
        if not store.has_records_beyond(retention):
            return
        # Fix the end now, or the purge would chase new writes a few records at a time.
        last = min(store.state.applied - retention, store.state.base_index + limit)
        while self._status.state is State.RUNNING:
            async with self._idle():
                count = min(last - store.state.base_index, PURGE_RECORDS)
                started = self._now()
                base = store.purge_target(retention=retention, limit=count)
                if base is None:
                    break
                # Compact first, or Raft might look for a deleted record and report corruption.
                self._replica.core.log.compact(base, store.term_at(base))
                await self._run(partial(store.purge, retention=retention, limit=count), syncs=1)
            if base >= last:
                break
            # Leave half of the time to writes. A follower's heartbeat replies wait with them.
            await asyncio.sleep(self._now() - started)
            await self._checkpoint()
        _log.info("log purged", up_to=store.state.base_index)
