"""A database that failed is reopened until it works, and replaced when it cannot be believed.

From the first error on this server takes no part: it resigns, hears nothing and says nothing,
above all no vote and no acknowledgement. The core has handed out what the database may not
hold, so that it is thrown away, and a new one begins from what the disk says, as it does when
the process starts:

- *the disk is full, refuses or has lost a write*: everything is closed, so that no page is
  believed because it was in somebody's memory, and opened again. What is read then is on the
  disk: see ``oned.storage.engine``. Whatever of the last writes is missing, nobody was told
  of it.
- *the database is damaged, or has diverged*: it is put aside, and a new, empty one takes its
  place. That has another disk identity, so that the leader takes this server's vote away,
  and gives it back with a copy of the zone. Where nobody else has a copy, the process ends.
- *the data is not the zone's*, as a peer has shown: the same, and the database that was put aside
  is never deleted. While the zone does not have this server as a member, nothing is replaced.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from contextlib import suppress
from pathlib import Path

import structlog

from oned.errors import (
    DatabaseDamaged,
    ForeignDatabase,
    NewerRelease,
    Nondeterminism,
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
"""First and longest pause before the database is tried again; it doubles in between."""

_log = structlog.get_logger()


class Recovery:
    """Brings the database of one server back.

    Args:
        resign: stops leading at once.
        release: ends what reads the database for long.
        restart: begins again from what the database says.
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
        """The database failed: stop at once, and bring it back."""
        status = self._status
        if status.trouble is not None or status.failed.done():
            return
        status.database_failed(error)
        _log.error("the database failed", database=status.database, error=str(error))
        self._resign()
        if isinstance(error, NewerRelease):
            status.fail(error)  # its database is good, and not for this program
        elif isinstance(error, Superseded):
            self._note(error)
            self._steps.spawn(self._let_go())  # nobody reads what the zone does not have
        elif not self._is_hopeless(error):
            self._steps.spawn(self._bring_back())

    def recall(self) -> None:
        """A server that has learned that its history has ended knows it when it starts again."""
        with suppress(OSError, UnicodeError):
            history, _, text = self._superseded.read_text().partition("\n")
            if history == self._lineage.history:
                self.begin(Superseded(text))

    @property
    def _superseded(self) -> Path:
        path = self._replica.store.path
        return path.with_name(f"{path.name}.superseded")

    def _note(self, error: Superseded) -> None:
        text = f"{self._lineage.history}\n{error}"
        with suppress(StorageError):
            backup.write_whole(self._superseded, text.encode())

    def replace(self, error: ForeignDatabase) -> None:
        """Another database is to take the place of this one, which may have been silent before."""
        if isinstance(self._status.trouble, Superseded):
            self._status.database_works()
        self.begin(error)

    def close(self) -> None:
        """Try no more."""
        self._closing.set()

    def _is_hopeless(self, error: StorageError) -> bool:
        """Whether nobody else has what this database held; then the process ends."""
        core = self._replica.core
        is_with_others = isinstance(error, ForeignDatabase)  # one of them has told
        if not _is_lost(error) or is_with_others or core.voters - {core.server_id}:
            return False
        self._status.fail(error)
        return True

    async def _let_go(self) -> None:
        """Close the database."""
        # Whoever still reads would keep alive what is in memory, and be the last to close.
        await self._release()
        await self._jobs.ended()
        self._replica.store.abandon()

    async def _bring_back(self) -> None:
        pause, longest = PAUSE_SECONDS
        try:
            await self._let_go()
            while not await self._is_closing_within(pause):
                pause = min(2 * pause, longest)
                if await self._is_open():
                    return
        except Exception as error:  # noqa: BLE001 - the root of a task
            _log.exception("this server cannot go on")
            self._status.fail(error)

    async def _is_closing_within(self, seconds: float) -> bool:
        try:
            async with asyncio.timeout(seconds):
                await self._closing.wait()
        except TimeoutError:
            return False
        return True

    async def _is_open(self) -> bool:
        """Try once."""
        status, trouble = self._status, self._status.trouble
        assert trouble is not None
        try:
            await self._jobs.write(lambda: self._reopen(trouble))
            status.database_works()
            self._restart()
        except StorageError as error:
            if str(error) != str(trouble):
                _log.warning("the database does not work yet", error=str(error))
            status.database_failed(error)
            return self._is_hopeless(error)
        _log.info("the database works again", disk=self._replica.store.state.disk)
        self._steps.schedule()
        return True

    def _reopen(self, trouble: StorageError) -> None:
        foreign = isinstance(trouble, ForeignDatabase)
        self._replica.store.reopen(put_aside=_is_lost(trouble), foreign=foreign)


def _is_lost(error: StorageError) -> bool:
    """Whether what this database says is not to be believed, however often it is opened."""
    return isinstance(error, DatabaseDamaged | ForeignDatabase | Nondeterminism)
