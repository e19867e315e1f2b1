"""Which tables belong to a zone's content: those of its level, see ``oned.model.tables.levels``.

The database has all tables of its release, and what is above the level is empty. Snapshots and
digests leave that out, so that servers of a former release understand them.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Protocol

from oned.constants import LEVEL
from oned.model.tables.entry import Value
from oned.model.tables.levels import FIRST, LATEST
from oned.storage import tables

__all__ = ["FIRST", "LATEST", "Source", "level", "replicated"]


class Source(Protocol):
    """A connection to a database, whatever its engine."""

    def execute(self, sql: str, parameters: Sequence[Value] = (), /) -> Any:
        """Run one statement; its rows."""
        ...


def level(connection: Source) -> int:
    """The level of the content."""
    found = connection.execute("SELECT body FROM system_attributes WHERE name=?", (LEVEL,))
    row = found.fetchone()
    return int(row[0]) if row else FIRST


def replicated(connection: Source) -> list[str]:
    """The content's tables."""
    reached = level(connection)
    return [name for name in tables.REPLICATED if tables.LEVELS.get(name, FIRST) <= reached]
