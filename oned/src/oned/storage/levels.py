"""Lists the tables that exist at a zone's level. See ``oned.model.tables.levels``.

The database has all tables, and those above the level are empty. Snapshots and digests omit them,
so that servers which support only that level understand them. Only the restore or promotion of a
closed zone writes to such a table, which is then no longer omitted.
"""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any, Protocol

from oned.base.constants import LEVEL
from oned.base.errors import StorageError
from oned.model.tables.entry import Value
from oned.model.tables.levels import FIRST, LATEST
from oned.storage import tables
from oned.storage.engine import DriverError

__all__ = ["FIRST", "LATEST", "Source", "level", "replicated"]


class Source(Protocol):
    """A database connection, to SQLite or MySQL."""

    def execute(self, sql: str, parameters: Sequence[Value] = (), /) -> Any:
        """Run one statement, and return its rows."""
        ...


def level(connection: Source) -> int:
    """Return the zone level that the tables record."""
    cursor = connection.execute("SELECT body FROM system_attributes WHERE name=?", (LEVEL,))
    row = cursor.fetchone()
    return int(row[0]) if row else FIRST


def replicated(connection: Source) -> list[str]:
    """Return the names of the replicated tables that the zone's level has, or that have rows."""
    reached = level(connection)
    return [
        name
        for name in tables.REPLICATED
        if tables.LEVELS.get(name, FIRST) <= reached or _has_rows(connection, name)
    ]


def _has_rows(connection: Source, table: str) -> bool:
    """Return True if a table has a row. A database that an earlier release left may lack it."""
    with suppress(DriverError, StorageError):
        return connection.execute(f"SELECT 1 FROM {table} LIMIT 1").fetchone() is not None  # noqa: S608
    return False
