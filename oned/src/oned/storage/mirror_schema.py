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
    """The one row of the table ``replica``: whose tables these are, and how far they are.

    Attributes:
        index: -1 while there are none, or not all of them.
        server: name of the server that writes them.
        disk: identity of that server's database.
        term: of the entry at ``index``; ``configuration`` is the one in force there.
        was_restored: the schema was made from a dump of this.
    """

    server: str
    disk: str
    zone_uuid: str
    index: Index
    term: Term
    configuration: Configuration
    was_restored: bool = False


class Misfit(Exception):
    """A statement does not fit the tables in MySQL: they are not what they should be."""


class Reading(Source, Protocol):
    """The tables in MySQL at one index; the rows of a SELECT end with the next one."""

    def close(self) -> None: ...


class Schema(Protocol):
    """The driver's side: one schema, and a session that has it to itself.

    Everything raises ``StorageError`` when the database does not do it.
    """

    name: str

    def connect(self) -> None:
        """Reach the database, and see that it can hold a zone."""
        ...

    def claim(self, disk: str) -> Replica | None:
        """Have the schema, and what it holds; ``disk`` may have left a session behind.

        Raises:
            InUse: another server has it.
        """
        ...

    def apply(self, disk: str, expected: Index, steps: Sequence[Step]) -> None:
        """Make the steps in one transaction, which moves the index on from ``expected``.

        Raises:
            Misfit: nothing was changed.
        """
        ...

    def fill(self, replica: Replica, content: Iterable[tuple[str, Iterable[Row]]]) -> None:
        """Replace all rows, in one transaction."""
        ...

    def read(self, *, as_bytes: bool) -> Reading:
        """The tables as they are now, whatever is written meanwhile."""
        ...

    def label(self, server: str, disk: str, zone_uuid: str, *, is_complete: bool) -> None:
        """Record whose schema it is, and whether what it says of its index counts."""
        ...

    def close(self) -> None: ...


class InUse(StorageError):
    """Another server writes the schema now."""

    def __init__(self, owner: str) -> None:
        super().__init__(owner)
        self.owner = owner
