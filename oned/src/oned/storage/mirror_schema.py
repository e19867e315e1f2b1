"""What the mirror needs from a database driver; ``oned.storage.mysql`` implements it."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Protocol

from oned.errors import StorageError
from oned.model.tables.entry import Row, Statement
from oned.raft.types import Configuration, Index, Term
from oned.storage.levels import Source


@dataclass(frozen=True, slots=True)
class Step:
    """What one entry of the log did to the tables."""

    index: Index
    term: Term
    configuration: Configuration | None
    statements: tuple[Statement, ...]


@dataclass(frozen=True, slots=True)
class Replica:
    """The only row of the table ``replica``: the schema's owner and applied index.

    Attributes:
        index: -1 while the tables are empty or incomplete.
        server: the name of the server that writes them.
        disk: that server's disk ID.
        term: the term at ``index``; ``configuration`` is the one in force there.
        was_restored: the schema was loaded from a dump.
    """

    server: str
    disk: str
    zone_uuid: str
    index: Index
    term: Term
    configuration: Configuration
    was_restored: bool = False


class SchemaMismatch(Exception):
    """A statement failed in MySQL, so its tables have diverged from SQLite's."""


class Reading(Source, Protocol):
    """The tables in MySQL at one index. Each SELECT invalidates the previous one's rows."""

    def close(self) -> None: ...


class Schema(Protocol):
    """One MySQL schema, and the session that holds its lock.

    Every method raises ``StorageError`` if the database fails.
    """

    name: str

    def connect(self) -> None:
        """Connect, and check that the database's settings can hold a zone."""
        ...

    def claim(self, disk: str) -> Replica | None:
        """Lock the schema and return its position. A stale session of ``disk`` is killed.

        Raises:
            InUse: another server holds the lock.
        """
        ...

    def apply(self, disk: str, expected: Index, steps: Sequence[Step]) -> None:
        """Apply the steps in one transaction, which advances the index from ``expected``.

        Raises:
            SchemaMismatch: nothing was changed.
        """
        ...

    def fill(self, replica: Replica, content: Iterable[tuple[str, Iterable[Row]]]) -> None:
        """Replace all rows, in one transaction."""
        ...

    def read(self, *, as_bytes: bool) -> Reading:
        """Open a consistent snapshot of the tables."""
        ...

    def label(self, server: str, disk: str, zone_uuid: str, *, is_complete: bool) -> None:
        """Record the schema's owner, and whether its index is valid."""
        ...

    def close(self) -> None: ...


class InUse(StorageError):
    """Another server holds the schema's lock."""

    def __init__(self, owner: str) -> None:
        super().__init__(owner)
        self.owner = owner
