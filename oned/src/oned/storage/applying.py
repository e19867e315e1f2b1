"""Applies a committed log entry to the tables, inside the store's transaction.

A *followed* table is one whose changed rows are reported to the caller, with old and new values.
"""

import json
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import batched

from oned.base.errors import (
    NewerRelease,
    Nondeterminism,
    Rejected,
)
from oned.model.audit.records import INSERT as AUDIT
from oned.model.tables.entry import Row, Statement, Value, decode
from oned.model.tables.row_changes import RowChange, Subject, subject
from oned.raft.types import Entry, Index
from oned.storage.engine import (
    Connection,
    DriverError,
    RejectedByTables,
    is_by_schema,
    is_by_statement,
)
from oned.storage.recent_rows import RecentRows
from oned.storage.tables import KEY_WIDTHS, REPLICATED

_AUDIT_OR_IGNORE = AUDIT.sql.replace("INSERT", "INSERT OR IGNORE")
"""An entry's audit record cannot be rejected, so it can be inserted later, with others."""

_NEXT_RECORD = "," + AUDIT.sql.rpartition(" ")[2]
_RECORDS_AT_ONCE = 32


@dataclass(slots=True)
class Applied:
    """The result of a write: rejected entries, changed tables, and followed rows."""

    rejected: dict[Index, Rejected] = field(default_factory=dict)
    tables: set[str] = field(default_factory=set)
    rows: list[RowChange] = field(default_factory=list)
    records: list[Row] = field(default_factory=list)
    """The audit records that wait for ``insert_records``."""

    def add(self, later: Applied) -> None:
        """Add the rejected entries, changed tables and row changes of ``later`` to this result."""
        self.rejected |= later.rejected
        self.tables |= later.tables
        self.rows += later.rows


class PartlyApplied(Exception):
    """A constraint rejected an entry that had no savepoint. Roll the transaction back."""


def apply_entry(
    writer: Connection,
    entry: Entry,
    followed: frozenset[str],
    applied: Applied,
    recent: RecentRows | None = None,
    *,
    uses_savepoint: bool = True,
) -> tuple[Statement, ...]:
    """Run an entry's statements atomically, and return them; none if a constraint rejects one.

    The outcome is added to ``applied``, with each changed row of the ``followed`` tables.
    The cache ``recent`` is kept up to date. Call ``insert_records`` after the last entry.

    Raises:
        PartlyApplied: a constraint rejects the entry, and ``uses_savepoint`` is False.
        NewerRelease: a statement needs a table or column that this server does not have.
        Nondeterminism: a statement fails for another reason than a constraint.
    """
    if not entry.data:
        return ()
    recent = RecentRows() if recent is None else recent
    execute = writer.execute
    tables = set()
    rows = []
    try:
        statements = decode(entry.data).statements
        record = statements[-1] if statements and statements[-1].sql == AUDIT.sql else None
        others = statements[:-1] if record else statements
        if uses_savepoint:
            insert_records(writer, applied)  # A rollback must not lose those of earlier entries.
            execute("SAVEPOINT entry")
        for statement in others:
            row = _known_subject(entry, statement)
            if row.table == AUDIT.table:  # It may delete the records that wait.
                insert_records(writer, applied)
            if row.table in followed:
                rows += _execute_followed(writer, row, statement, recent)
            else:
                execute(*statement)
                recent.follow((statement,))
            tables.add(row.table)
        if record:
            applied.records.append(record.parameters)
            recent.pop(AUDIT.table, None)
            tables.add(AUDIT.table)
    except RejectedByTables as error:
        if not uses_savepoint:
            raise PartlyApplied from error
        execute("ROLLBACK TO entry")
        recent.clear()
        applied.rejected[entry.index] = Rejected(str(error))
        statements = ()
        tables = set()
        rows = []
    except (DriverError, ValueError) as error:
        if not is_by_statement(error):
            raise
        raise _error_for_entry(entry, error) from error
    applied.tables |= tables
    applied.rows += rows
    if uses_savepoint:
        execute("RELEASE entry")
    return statements


def insert_records(writer: Connection, applied: Applied) -> None:
    """Insert the audit records in ``applied.records``, and empty that list.

    Call this before the transaction ends. Several records share one INSERT, because this thread has
    to reacquire the GIL after each statement.
    """
    waiting = applied.records
    applied.records = []
    for part in batched(waiting, _RECORDS_AT_ONCE):
        writer.execute(_AUDIT_OR_IGNORE + _NEXT_RECORD * (len(part) - 1), sum(part, ()))


def _known_subject(entry: Entry, statement: Statement) -> Subject:
    """Return the table that a statement writes, and where the row's key is in the statement.

    Raises:
        NewerRelease: the statement or its table is unknown to this release.
    """
    row = subject(statement.sql)
    if row is None or row.table not in REPLICATED:
        raise NewerRelease(
            f"log entry {entry.index} writes a table that this release does not have"
        )
    return row


def _error_for_entry(entry: Entry, error: Exception) -> NewerRelease | Nondeterminism:
    """Return the exception for an entry whose statement has failed with ``error``.

    It is ``NewerRelease`` for a missing table or column, and otherwise ``Nondeterminism``.
    """
    if is_by_schema(error):
        return NewerRelease(
            f"log entry {entry.index} does not fit the tables of this release ({error})"
        )
    return Nondeterminism(f"log entry {entry.index} cannot be applied here: {error}")


def _execute_followed(
    writer: Connection, row: Subject, statement: Statement, recent: RecentRows
) -> list[RowChange]:
    """Run a statement, update the cache, and return each affected row's old and new values.

    Only a DELETE may affect several rows.
    """
    names = REPLICATED[row.table]
    width = KEY_WIDTHS.get(row.table, 1)
    if len(statement.parameters) < width:  # It deletes all rows with this key prefix.
        select = f"SELECT {', '.join(names)}{statement.sql.removeprefix('DELETE')}"
        deleted = writer.execute(select, statement.parameters).fetchall()
        writer.execute(statement.sql, statement.parameters)
        recent.follow((statement,))
        return [
            RowChange(row.table, _key(values[:width]), dict(zip(names, values, strict=True)), None)
            for values in deleted
        ]
    key = statement.parameters[row.parameter : row.parameter + width]
    select = _select_by_key(row)
    before = recent.select(writer, select, key)
    writer.execute(*statement)
    recent.follow((statement,))
    after = recent.select(writer, select, key)
    return [RowChange(row.table, _key(key), _named(names, before), _named(names, after))]


@lru_cache(1024)
def _select_by_key(row: Subject) -> str:
    """Return the SELECT of all columns of the row that a statement writes."""
    names = REPLICATED[row.table]
    where = " = ? AND ".join((row.column, *names[1 : KEY_WIDTHS.get(row.table, 1)]))
    return f"SELECT {', '.join(names)} FROM {row.table} WHERE {where} = ?"  # noqa: S608  # checked


def _named(names: tuple[str, ...], rows: list[Row]) -> dict[str, Value] | None:
    """Return the first row's values by column name, or None if there is no row."""
    return dict(zip(names, rows[0], strict=True)) if rows else None


def _key(values: Row) -> Value:
    """Return a primary key as one value: its only column, or a JSON array of several."""
    return values[0] if len(values) == 1 else json.dumps(values)
