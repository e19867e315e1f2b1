"""Reuses the connection from which digests are computed, because a new one parses the whole schema.

That takes far longer than the digest of a small table, and a zone compares a table every second.
"""

import sqlite3
import threading
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

_USES_MAX = 64
"""A connection is replaced after this many uses, so that damage to the schema is noticed too."""


class _Connection(sqlite3.Connection):
    """A connection whose ``close`` offers it to its pool first."""

    uses = 0
    give_back: Callable[[_Connection], bool] | None = None

    def close(self) -> None:
        """Return the connection to its pool for reuse.

        Really close it only if the pool does not keep it.
        """
        give_back = self.give_back
        self.give_back = None
        if give_back is None or not give_back(self):
            super().close()


class ReadBackPool:
    """Keeps at most one idle connection to a database. Any thread may close a connection."""

    def __init__(self, path: Path) -> None:
        self._path = path
        self._lock = threading.Lock()
        self._idle: _Connection | None = None
        self._is_closed = False

    def connect(self) -> sqlite3.Connection:
        """Return a connection without a transaction or cached pages. Close it exactly once."""
        connection = self._take_idle() or sqlite3.connect(
            self._path, isolation_level=None, check_same_thread=False, factory=_Connection
        )
        connection.uses += 1
        connection.give_back = self._keep if connection.uses < _USES_MAX else None
        return connection

    def close(self) -> None:
        """Close the idle connection, and keep no other from now on."""
        self._is_closed = True
        if connection := self._take_idle():
            connection.close()

    def _take_idle(self) -> _Connection | None:
        """Remove and return the pool's idle connection, or return None if it has none."""
        with self._lock:
            connection = self._idle
            self._idle = None
        return connection

    def _keep(self, connection: _Connection) -> bool:
        """Roll back ``connection``, empty its cache, and keep it as the pool's idle connection.

        Return False, so that the caller closes it, if the pool already has one or is closed, or on
        an error.
        """
        with suppress(sqlite3.Error):
            connection.rollback()
            connection.execute("PRAGMA shrink_memory")
            with self._lock:
                if self._idle is None and not self._is_closed:
                    self._idle = connection
                    return True
        return False
