"""The health of a server, which decides whether it takes part in its zone."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from enum import Enum, auto

from oned.errors import DatabaseFailed, DatabaseFull, ForeignDatabase, StorageError
from oned.raft.timing import NEVER


class State(Enum):
    """A server's state. It takes part in its zone only while ``RUNNING``."""

    RUNNING = auto()
    RECOVERING = auto()
    """Its database cannot be used: see ``oned.node.recovery``."""
    FAILED = auto()
    """It cannot recover without outside help."""
    STOPPED = auto()


class ServerStatus:
    """The status of one server.

    Attributes:
        state: changed only by this class's methods.
        trouble: what is wrong with the database; None while it works.
        stuck_at: deadline of the current database operation. Set from any thread.
        failed: a future that gets the server's fatal error.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        self.state = State.RUNNING
        self.trouble: StorageError | None = None
        self.stuck_at = NEVER
        self.failed: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._now = now

    @property
    def database(self) -> str:
        """``ok``, or what is wrong with it, as ``/status`` reports it."""
        match self.trouble:
            case None:
                return "stuck" if self.is_stuck(self._now()) else "ok"
            case DatabaseFull():
                return "full"
            case DatabaseFailed():
                return "failed"
            case ForeignDatabase():
                return "foreign"
            case _:
                return "damaged"

    @property
    def is_working(self) -> bool:
        """Whether ``database`` is ``ok``."""
        return self.trouble is None and self._now() < self.stuck_at

    def is_stuck(self, now: float) -> bool:
        """Whether a database operation has missed its deadline."""
        return now >= self.stuck_at

    def database_failed(self, trouble: StorageError) -> None:
        """Mark the database as unusable, or update the reason."""
        self.trouble = trouble
        if self.state is State.RUNNING:
            self.state = State.RECOVERING

    def database_works(self) -> None:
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
