"""Data migrations: they convert stored rows to a new format, in batches, through the Raft log.

The log entry that raises the level adds a *progress row* for each automatic migration. A batch
updates that row in the same entry as the rows that it converts, so the next leader, or a restored
backup, resumes at the right place. The last batch deletes the row. A new zone has none.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass
from itertools import takewhile
from typing import Any, NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables import rows
from oned.model.tables.entry import Reader, Row, Statement, Value
from oned.model.tables.levels import FLOOR
from oned.model.tables.table import Layout, Table

BATCH_ROWS = 64
BATCH_CHARACTERS = 256 * 1024
"""A batch writes no more than this, and reads half as much, unless it has a single row."""


class Progress(NamedTuple):
    """An unfinished data migration.

    Attributes:
        last_key: the key of the last converted row, as JSON; empty before the first.
        done: the number of rows visited.
        total: the number of rows when the level was raised, or more if rows were added since.
    """

    name: str
    last_key: str
    done: int
    total: int


PROGRESS = Table("data_migrations", Progress, shared=False)

DECLARED: dict[str, DataMigration] = {}
"""Every data migration that was imported; ``oned.resources.catalogue`` imports all."""

# Untracked, so that calls do not wait for batches: an automatic one never starts again.
_UNFINISHED = rows.loose(PROGRESS.name, "SELECT 1 FROM data_migrations WHERE name = ?")


@dataclass(frozen=True)
class DataMigration:
    """Visits each row of a table once the zone has reached a level.

    From that level on, calls must read both formats and never create the old one. Data migrations
    run in any order.

    Attributes:
        name: identifies it in the database and to administrators.
        table: the rows to visit. A key is a tuple only if it has several columns.
        step: converts the row with a key, and leaves a converted row alone. For a large row it
            converts a part and returns True, to be called again in the next entry.
        level: the zone level that brings it.
        is_automatic: raising the level starts it. Otherwise a call stores its progress row.
        batch_rows: the most rows in a batch.
        must_wait: returns True if the row with a key cannot be converted yet. The migration then
            pauses before that row.
    """

    name: str
    table: Layout
    step: Callable[[Draft, Any], bool | None]
    level: int = FLOOR
    is_automatic: bool = True
    batch_rows: int = BATCH_ROWS
    must_wait: Callable[[Call, Any], bool] = lambda _call, _key: False

    def __post_init__(self) -> None:
        """Register the migration in ``DECLARED``."""
        DECLARED[self.name] = self

    def is_done(self, call: Call) -> bool:
        """Return True if the zone has reached the migration's level, and all rows are converted."""
        return call.has(self.level) and not call.reader.rows(*_UNFINISHED(self.name))

    def has_visited(self, call: Call, key: int) -> bool:
        """Return True if the migration has passed the row with this key, or has ended.

        The read is tracked, so that no call acts on the answer just after a batch has changed it.
        """
        if not call.has(self.level):
            return False
        progress = PROGRESS.get(call.reader, self.name)
        return progress is None or key <= json.loads(progress.last_key or "-1")

    def start(self, reader: Reader) -> Progress | None:
        """Return the initial progress row, for the caller to store; None if the table is empty."""
        count = rows.loose(self.table.name, f"SELECT COUNT(*) FROM {self.table.name}")  # noqa: S608
        ((total,),) = reader.rows(*count())
        return Progress(self.name, "", 0, int(total)) if total else None

    def rewind(self, reader: Reader, key: int) -> Statement:
        """Return the statement that makes the migration, even a finished one, visit a row.

        The progress row is written in any case, so that no concurrent batch can skip a new row.
        """
        before = json.dumps(key - 1)
        progress = PROGRESS.get(reader, self.name)
        if progress is None:
            return PROGRESS.insert(Progress(self.name, before, 0, 1))
        if progress.last_key and json.loads(progress.last_key) >= key:
            progress = progress._replace(last_key=before)
        return PROGRESS.update(progress)

    def advance(self, call: Call, limit: int = BATCH_ROWS) -> None:
        """Set the call's change to convert the next batch, of at most ``limit`` rows.

        The change also updates the progress row. Nothing happens if the migration has finished, or
        must wait for its next row.

        Raises:
            Failure: a row cannot be converted now.
        """
        progress = PROGRESS.get(call.reader, self.name)
        if progress is None:
            return
        due = self._next_keys(call.reader, progress, min(limit, self.batch_rows))
        keys = list(takewhile(lambda key: not self.must_wait(call, key), due))
        if due and not keys:
            return
        statements = self._convert(call, progress, keys)
        while len(keys) > 1 and _characters(statements) > BATCH_CHARACTERS:
            keys = keys[: len(keys) // 2]
            statements = self._convert(call, progress, keys)
        call.change(*statements)

    def _next_keys(self, reader: Reader, progress: Progress, limit: int) -> list[Value | Row]:
        """Return the keys of up to ``limit`` rows after the last converted one.

        There are fewer if the bodies are large, but at least one if any row is left.
        """
        table = self.table.name
        columns = ", ".join(self.table.key)
        last_key = json.loads(progress.last_key or "[]")
        after = last_key if isinstance(last_key, list) else [last_key]
        where = f"WHERE ({columns}) > ({', '.join('?' * len(after))})" if after else ""
        length = "length(CAST(body AS BLOB))" if self.table.body_at else "0"
        sql = f"SELECT {columns}, {length} FROM {table} {where} ORDER BY {columns} LIMIT ?"  # noqa: S608
        keys: list[Value | Row] = []
        room = BATCH_CHARACTERS // 2
        # Untracked: a row that is being added has the new format, and steps track their own reads.
        for *key, size in reader.rows(*rows.loose(table, sql)(*after, limit)):
            room -= int(size or 0)
            if keys and room < 0:
                break
            keys.append(tuple(key) if len(key) > 1 else key[0])
        return keys

    def _convert(
        self, call: Call, progress: Progress, keys: list[Value | Row]
    ) -> tuple[Statement, ...]:
        """Return the statements that convert these rows, and update or delete the progress row.

        Conversion stops after a row that needs another log entry.
        """
        draft = Draft(call)
        for key in keys:
            if self.step(draft, key):
                break
            progress = progress._replace(last_key=json.dumps(key), done=progress.done + 1)
        if self._next_keys(call.reader, progress, 1):
            draft.put(PROGRESS, progress._replace(total=max(progress.total, progress.done + 1)))
        else:
            draft.delete(PROGRESS, self.name)
        return draft.statements()


def _characters(statements: tuple[Statement, ...]) -> int:
    """Return the total length of the statements' SQL and parameters."""
    return sum(len(str(part)) for sql, values in statements for part in (sql, *values))
