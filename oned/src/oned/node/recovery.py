"""Reopens a failed database until it works, or replaces it if it cannot be trusted.

After the first error the server steps down and ignores its peers; above all, it sends no votes or
acknowledgements. The Raft core may be ahead of the database, so it is rebuilt from disk, as at
startup.

- *The disk is full*: reads go on, and a test write is retried until it succeeds.
- *The disk fails or lost a write*: all connections are closed to drop cached pages, then
  reopened: see ``oned.storage.engine``. Any missing write was never acknowledged.
- *The database is damaged or has diverged*: it is moved aside for an empty one with a new disk id.
  The leader demotes this server, sends a snapshot and promotes it again. If no other server has a
  copy, the process exits.
- *A peer shows that the data is not the zone's*: the same, but the old database is never deleted.
  Nothing is replaced until the zone lists this server as a member.
"""

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

import structlog

from oned.agent.backoff import Backoff
from oned.base.errors import (
    DatabaseDamaged,
    DatabaseFull,
    ForeignDatabase,
    NewerRelease,
    Nondeterminism,
    StartAgain,
    StorageError,
    Superseded,
)
from oned.node.database_jobs import DatabaseJobs
from oned.node.lineage import Lineage
from oned.node.replica import Replica
from oned.node.server_status import ServerStatus
from oned.node.steps import Steps
from oned.storage import backup

PAUSE_SECONDS = (0.2, 2.0)
"""The first and the longest pause between attempts to reopen the database. It doubles each time."""

_log = structlog.get_logger()


class Recovery:
    """Recovers the database of one server.

    Args:
        resign: stops leading at once.
        release: stops long-running readers.
        restart: rebuilds the Raft core from the database.
    """

    def __init__(
        self,
        replica: Replica,
        status: ServerStatus,
        steps: Steps,
        jobs: DatabaseJobs,
        *,
        lineage: Lineage,
        resign: Callable[[], None],
        release: Callable[[], Awaitable[None]],
        restart: Callable[[], None],
    ) -> None:
        self._replica = replica
        self._status = status
        self._steps = steps
        self._jobs = jobs
        self._lineage = lineage
        self._resign = resign
        self._release = release
        self._restart = restart
        self._closing = asyncio.Event()

    def begin(self, error: StorageError) -> None:
        """Mark the database as unusable, step down, and start reopening or replacing it.

        The server fails instead if it needs a newer release, or if no other server has its lost
        data. If the zone was rebuilt without it, the database is only closed. Calls during a
        recovery are ignored.
        """
        status = self._status
        if status.trouble is not None or status.failed.done():
            return
        status.database_failed(error)
        _log.error("the database failed", database=status.database, error=str(error))
        self._resign()
        if isinstance(error, NewerRelease):
            status.fail(error)  # the database is intact, but needs a newer version of oned
        elif isinstance(error, Superseded):
            self._note(error)
            self._steps.spawn_essential(self._close_database())  # do not serve superseded data
        elif not self._fail_if_unrecoverable(error):
            self._steps.spawn_essential(self._reopen_until_it_works())

    def recall(self) -> None:
        """At startup, take the database out of service if it is superseded or read-only.

        A marker file records that the zone was rebuilt without this server.
        """
        with suppress(OSError, UnicodeError):
            history, _, text = self._superseded.read_text().partition("\n")
            if history == self._lineage.history:
                self.begin(Superseded(text))
        if full := self._replica.store.full:
            self.begin(full)

    @property
    def _superseded(self) -> Path:
        """The path of the file that records that the zone was rebuilt without this server."""
        path = self._replica.store.path
        return path.with_name(f"{path.name}.superseded")

    def _note(self, error: Superseded) -> None:
        """Write the marker file that says that the zone was rebuilt without this server.

        ``recall`` reads it at the next start. A failed write is ignored.
        """
        text = f"{self._lineage.history}\n{error}"
        with suppress(StorageError):
            backup.write_whole(self._superseded, text.encode())

    def replace(self, error: ForeignDatabase) -> None:
        """Step down, and start replacing the database with an empty one. The old file is kept.

        This also works if the database was closed because the zone was rebuilt without this server.
        It does nothing during another recovery.
        """
        if isinstance(self._status.trouble, Superseded):
            self._status.database_works()
        self.begin(error)

    def close(self) -> None:
        """Stop retrying."""
        self._closing.set()

    def _fail_if_unrecoverable(self, error: StorageError) -> bool:
        """Fail the server and return True if its data is lost and no other server has a copy."""
        core = self._replica.core
        peer_has_data = isinstance(error, ForeignDatabase)  # a peer reported it
        if not _is_lost(error) or peer_has_data or core.voters - {core.server_id}:
            return False
        self._status.fail(error)
        return True

    async def _end_work(self) -> None:
        """Stop long-running readers, and wait for running jobs."""
        await self._release()
        await self._jobs.ended()

    async def _close_database(self) -> None:
        """Stop readers, wait for running jobs, and close the database without a checkpoint."""
        # An open reader would keep cached pages alive, and be the last connection to close.
        await self._end_work()
        self._replica.store.abandon()

    async def _reopen_until_it_works(self) -> None:
        """Retry the database until it works, is hopeless or is stopped.

        It is closed first, unless it only lacks space.
        """
        pauses = iter(Backoff(*PAUSE_SECONDS))
        is_full = isinstance(self._status.trouble, DatabaseFull)
        await (self._end_work() if is_full else self._close_database())
        while not await self._is_closing_within(next(pauses)):
            if await self._try_to_reopen():
                return

    async def _is_closing_within(self, seconds: float) -> bool:
        """Wait up to ``seconds`` for a call of ``close``, and return True if there was one."""
        try:
            async with asyncio.timeout(seconds):
                await self._closing.wait()
        except TimeoutError:
            return False
        return True

    async def _try_to_reopen(self) -> bool:
        """Try once to reopen the database and rebuild the Raft core, and update the status.

        Return True to stop retrying: the database works again, or the server has failed for good.
        """
        status = self._status
        trouble = self._status.trouble
        store = self._replica.store
        assert trouble is not None
        try:
            is_full = store.full or isinstance(trouble, DatabaseFull)
            if not (is_full and await self._jobs.write(store.resume)):
                if store.full:  # Its start could not store anything, such as that it is a copy.
                    status.fail(StartAgain("the disk has room again"))
                    return True
                await self._close_database()
                await self._jobs.write(lambda: self._reopen(trouble))
            status.database_works()
            self._restart()
        except StorageError as error:
            if str(error) != str(trouble):
                _log.warning("the database does not work yet", error=str(error))
            status.database_failed(error)
            return self._fail_if_unrecoverable(error)
        _log.info("the database works again", disk=self._replica.store.state.disk)
        self._steps.schedule()
        return True

    def _reopen(self, trouble: StorageError) -> None:
        """Reopen the database, or start an empty one if ``trouble`` means that its data is bad."""
        foreign = isinstance(trouble, ForeignDatabase)
        self._replica.store.reopen(put_aside=_is_lost(trouble), foreign=foreign)


def _is_lost(error: StorageError) -> bool:
    """Whether the error means that the data cannot be trusted, even after reopening."""
    return isinstance(error, DatabaseDamaged | ForeignDatabase | Nondeterminism)
