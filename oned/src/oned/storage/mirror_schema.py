"""The interface between the mirror, which copies the tables to MySQL, and its database driver.

``oned.storage.mysql`` implements it. A schema's position (``Replica``) says which server owns it,
and up to which log index it is current.

``disk`` is the random ID of the owner's SQLite database.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Protocol, Self

from oned.base.errors import StorageError
from oned.model.tables.entry import Row, Statement
from oned.raft.types import Configuration, Entry, Index, Term
from oned.storage.levels import Source
from oned.storage.mirror_trouble import Trouble

_STEP_BYTES = 1024
"""The memory of a step's objects, without its texts."""


@dataclass(frozen=True, slots=True)
class Step:
    """What one entry of the log did to the tables. ``size`` estimates its bytes in memory."""

    index: Index
    term: Term
    configuration: Configuration | None
    statements: tuple[Statement, ...]
    size: int = _STEP_BYTES

    @classmethod
    def of(cls, entry: Entry, statements: tuple[Statement, ...]) -> Self:
        """Build the step for a log entry and the statements that it ran, with an estimated size."""
        size = _STEP_BYTES + len(entry.data)
        return cls(entry.index, entry.term, entry.configuration, statements, size)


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
    """The tables in MySQL have diverged from SQLite's."""


class Reading(Source, Protocol):
    """The tables in MySQL at one index. Each SELECT invalidates the previous one's rows."""

    def close(self) -> None: ...


class Schema(Protocol):
    """One MySQL schema, and the session that holds its lock.

    Every method raises ``StorageError`` if the database fails.
    """

    name: str

    def inspect(self) -> tuple[Replica | None, bool]:
        """Return the schema's position (None if it has none), and whether it is locked.

        This uses a temporary connection, and changes nothing.
        """
        ...

    def connect(self) -> None:
        """Connect, check that the settings can hold a zone, and create a missing schema."""
        ...

    def claim(self, server: str, disk: str) -> Replica | None:
        """Lock the schema and return its position. A stale session of this server is killed.

        Raises:
            ForeignSchema: another server holds the lock, or another program created the tables.
        """
        ...

    def create_tables(self, on_created: Callable[[], None] = ...) -> None:
        """Create the missing tables."""
        ...

    def layout(self) -> object:
        """Return a value that changes when one of the zone's tables is dropped or created."""
        ...

    def select(self, sql: str) -> Sequence[tuple[Any, ...]]:
        """Run a query, and return all its rows. Use it only for small results."""
        ...

    def apply(self, disk: str, expected: Index, steps: Sequence[Step]) -> None:
        """Run the steps in one transaction, which also advances the schema's log index.

        Without steps, this only checks that such a transaction is possible.

        Raises:
            SchemaMismatch: the position does not match ``disk`` and the index ``expected``, or
                MySQL rejects a statement. Nothing was changed.
        """
        ...

    def fill(self, replica: Replica, content: Iterable[tuple[str, Iterable[Row]]]) -> None:
        """Replace the rows of each table in ``content``, and set the position to ``replica``,
        atomically.
        """
        ...

    def read(self, *, as_bytes: bool) -> Reading:
        """Open a consistent snapshot of the tables.

        With ``as_bytes``, its texts are returned as bytes.
        """
        ...

    def label(self, server: str, disk: str, zone_uuid: str, *, is_complete: bool) -> None:
        """Record the schema's owner. Unless ``is_complete``, also reset its log index to -1."""
        ...

    def interrupt(self) -> None:
        """Make the statement that another thread waits for fail at once."""
        ...

    def close(self) -> None: ...


class ForeignSchema(StorageError):
    """The schema holds something that this server must not overwrite."""

    def __init__(self, text: str) -> None:
        super().__init__(Trouble.FOREIGN.message(text))


class InUse(ForeignSchema):
    """Another server holds the schema's lock."""

    def __init__(self, schema: str, replica: Replica | None, server: str) -> None:
        self.owner = replica.server if replica else "another server"
        super().__init__(
            f"the schema {schema} is used by {self.owner}, and this is {server}: each server needs"
            " a schema of its own (DB_NAME in oned.conf)"
        )
