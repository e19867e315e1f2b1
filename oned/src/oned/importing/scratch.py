"""The temporary SQLite database to which an import writes the converted objects.

It has the interface of a server's database, so the API's own code can read it.
"""

import sqlite3
from collections.abc import Generator, Iterable
from pathlib import Path

from oned.agent.protocol import Query, Result
from oned.model.access.rules import Rules
from oned.model.federation import membership
from oned.model.observed import Observed
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables.entry import Row, Statement, Value
from oned.model.tables.orders import Target
from oned.raft.types import Configuration, Term
from oned.storage import snapshot, tables
from oned.storage.store import BOOTSTRAP_INDEX


class Scratch:
    """Implements ``oned.model.calls.call.Facts``."""

    def __init__(self, path: Path, cipher: AttributeCipher | None) -> None:
        """Create the database at ``path``, with empty tables."""
        self.cipher = cipher
        self.observed = Observed()
        self._connection = sqlite3.connect(path, cached_statements=512)
        self._connection.executescript("PRAGMA journal_mode = OFF; PRAGMA synchronous = OFF")
        for statement in tables.CREATE:
            self._connection.execute(statement)

    def close(self) -> None:
        self._connection.close()

    def rows(self, sql: str, parameters: tuple[Value, ...] = ()) -> list[Row]:
        """Run a query, and return all its rows."""
        return self._connection.execute(sql, parameters).fetchall()

    def scan(self, sql: str, parameters: tuple[Value, ...] = ()) -> Generator[Row]:
        """Run a query, and yield its rows one by one."""
        yield from self._connection.execute(sql, parameters)

    @property
    def rules(self) -> Rules:
        """The ACL rules that have been imported so far."""
        return Rules.read(self, zone_id=membership.zone_id(self))

    def ask(self, _target: Target, _query: Query) -> Result:
        """Return a failed result for any query, because an import does not contact hosts."""
        return {"outcome": "failed", "message": "an import does not contact hosts"}

    def last_id(self, _table: str) -> int | None:
        """Return None, so that callers take the last used ID from the database.

        A running server also tracks allocated IDs in memory, but an import does not.
        """
        return None

    def execute(self, statements: Iterable[Statement]) -> None:
        for sql, parameters in statements:
            self._connection.execute(sql, parameters)

    def write_backup(self, path: Path) -> None:
        """Write the content in the format of ``onedb backup``, as a zone without servers."""
        header = snapshot.Header(snapshot.FORMAT, "", BOOTSTRAP_INDEX, Term(0), Configuration(()))
        snapshot.write(self._connection, header, path)


class NoRows(Scratch):
    """An empty ``Scratch`` for forked workers, which must not use the parent's connection."""

    def __init__(self, of: Scratch) -> None:
        """Create a stand-in for the database ``of`` that has no connection and no rows, for forked
        workers.

        It shares the ``cipher`` and ``observed`` attributes of ``of``.
        """
        self.cipher = of.cipher
        self.observed = of.observed

    def rows(self, _sql: str, _parameters: tuple[Value, ...] = ()) -> list[Row]:
        """Return no rows, whatever the query."""
        return []
