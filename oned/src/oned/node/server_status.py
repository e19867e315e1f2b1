"""Tracks the health of a server and its database. Raft runs only while the state is RUNNING."""

import asyncio
from collections.abc import Callable
from dataclasses import dataclass
from enum import Enum, auto

from oned.base.advice import Advice, here
from oned.base.errors import DatabaseFailed, DatabaseFull, ForeignDatabase, StorageError, Superseded
from oned.fitness import stalls
from oned.raft.timing import NOT_YET

_FULL = Advice(
    "Free space on its disk, or enlarge it, and the server recovers by itself.",
    kubernetes="Raise spec.storage.size, and the server recovers by itself.",
)
_LEFT_OUT = Advice(
    "The zone was rebuilt without it. Add it again with 'onezone server-add'.",
    kubernetes="The zone was rebuilt without it. 'kubectl onezone status {zone} {in_namespace}'"
    " shows what the operator does about that.",
)


class State(Enum):
    """A server's state. It runs Raft only while ``RUNNING``."""

    RUNNING = auto()
    RECOVERING = auto()
    """Its database cannot be used: see ``oned.node.recovery``."""
    FAILED = auto()
    """It cannot recover without outside help."""
    STOPPED = auto()


@dataclass(slots=True)
class DiskWait:
    """Work in the writer thread that writes wait for.

    Attributes:
        syncs: its size, as a multiple of one sync; infinite if it may take any time.
        is_stuck: set by ``oned.node.disk_watch`` once it has taken too long.
    """

    began: float
    syncs: float
    is_stuck: bool = False


class ServerStatus:
    """The status of one server.

    Attributes:
        state: changed only by this class's methods.
        trouble: what is wrong with the database; None while it works.
        wait: the current wait for the disk. The writer thread clears it.
        last_sync_seconds: how long the sync took that ended at ``last_sync_at``.
        stalled_seconds: how long this server has led without applying any of its waiting entries.
        failed: a future that gets the server's fatal error.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        self.state = State.RUNNING
        self.trouble: StorageError | None = None
        self.wait: DiskWait | None = None
        self.last_sync_seconds = 0.0
        self.last_sync_at = NOT_YET
        self.stalled_seconds = 0.0
        self.failed: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._now = now

    @property
    def is_stalled(self) -> bool:
        """Whether waiting entries have been stuck for so long that new writes are refused."""
        return self.stalled_seconds >= stalls.REFUSE_SECONDS

    @property
    def database(self) -> str:
        """The database's health for ``/status``: ok, stuck, full, failed, foreign or damaged."""
        match self.trouble:
            case None:
                return "stuck" if self.is_stuck else "ok"
            case DatabaseFull():
                return "full"
            case DatabaseFailed():
                return "failed"
            case ForeignDatabase():
                return "foreign"
            case _:
                return "damaged"

    @property
    def remedy(self) -> str:
        """What to do about ``trouble``, as whole sentences."""
        match self.trouble:
            case DatabaseFull():
                return _FULL.fit(here())
            case DatabaseFailed():
                return "Repair its disk, and the server recovers by itself."
            case Superseded():
                return _LEFT_OUT.fit(here())
            case _:
                return "It sets that database aside, and gets a copy. If this lasts, read its log."

    @property
    def is_stuck(self) -> bool:
        """Whether the current wait for the disk has taken too long."""
        wait = self.wait
        return wait is not None and wait.is_stuck

    def begin_wait(self, syncs: float = 1) -> DiskWait:
        """Record that writes now wait for disk work, and return that record.

        ``syncs`` is the size of the work, as a multiple of one sync.
        """
        self.wait = wait = DiskWait(self._now(), syncs)
        return wait

    def database_failed(self, trouble: StorageError) -> None:
        """Mark the database as unusable, or update the reason."""
        self.trouble = trouble
        if self.state is State.RUNNING:
            self.state = State.RECOVERING

    def database_works(self) -> None:
        """Clear the database's error, and return a recovering server to ``RUNNING``."""
        self.trouble = None
        if self.state is State.RECOVERING:
            self.state = State.RUNNING

    def fail(self, error: BaseException) -> None:
        """Record a fatal error."""
        if not self.failed.done():
            self.failed.set_exception(error)
            if self.state is not State.STOPPED:
                self.state = State.FAILED

    def stop(self) -> None:
        self.state = State.STOPPED
