"""Snapshots: a zone's content at one index, in a file that is independent of the backend.

The format is gzipped JSON lines: a header; for each table, a line with its name and columns, then
one line per row; and a last line with the row count. The file's SHA-256 is sent separately. ``onedb
backup`` writes the same format.
"""

import gzip
import hashlib
import zlib
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import IO, Any

import msgspec

from oned.base.errors import NewerRelease, StorageError
from oned.raft.types import Configuration, Index, Term
from oned.storage import levels, server_state, tables
from oned.storage.engine import Connection
from oned.storage.levels import Source
from oned.storage.server_state import ServerState

FORMAT = 1
ROWS_AT_ONCE = 1000
"""The batch size of reads and writes, which bounds the memory for a large pool."""

LINE_BYTES = 256 << 20
"""A longer line is not a valid row."""


NUMBER_MAX = 1 << 62
"""The highest valid index and term: half of the largest integer that the database can store."""

_DECODING_ERRORS = (
    *(OSError, EOFError, zlib.error, msgspec.MsgspecError),
    # Invalid UTF-8, numbers too large for a column, and deeply nested arrays.
    *(ValueError, OverflowError, RecursionError),
)
"""The exceptions that reading a corrupt or malicious file can raise."""


@dataclass(frozen=True, slots=True)
class Header:
    """The first line of a snapshot: its zone and its position in the log.

    Attributes:
        changed_at: when the server received the last entry, in seconds since 1970; 0 if unknown.
    """

    format: int
    zone_uuid: str
    index: Index
    term: Term
    configuration: Configuration
    changed_at: int = 0


class _TableLine(msgspec.Struct):
    table: str
    columns: list[str]


class _EndLine(msgspec.Struct):
    rows: int


_CHANGED_AT = "SELECT COALESCE(MAX(timestamp), 0) FROM logdb WHERE log_index=?"
_ROW = msgspec.json.Decoder(list[str | int | None])


def checksum(path: Path) -> str:
    """SHA-256 of a file, in hexadecimal."""
    digest = hashlib.sha256()
    with path.open("rb") as file:
        while block := file.read(1 << 20):
            digest.update(block)
    return digest.hexdigest()


def changed_at(rows: Callable[[str, tuple[int]], Sequence[Any]], index: int) -> int:
    """Return when a database received the log entry ``index``, or 0. ``rows`` runs a query."""
    return int(rows(_CHANGED_AT, (index,))[0][0])


def export(connection: Connection, path: Path) -> Header:
    """Write a snapshot at the applied index to ``path``, and return its header.

    All tables are read in one transaction.
    """
    connection.execute("BEGIN")
    state = server_state.load(connection)
    term, configuration = position(connection, state)
    (time,) = connection.execute(_CHANGED_AT, (state.applied,)).fetchone()
    header = Header(FORMAT, state.zone_uuid, state.applied, term, configuration, time)
    write(connection, header, path)
    connection.execute("ROLLBACK")
    return header


def position(connection: Connection, state: ServerState) -> tuple[Term, Configuration]:
    """The term of the applied entry, and the configuration in force there."""
    term = state.base_term
    configuration = state.base_configuration
    for row in connection.execute(
        "SELECT term, members FROM logdb WHERE log_index<=? AND (members<>'' OR log_index=?)"
        " ORDER BY log_index",
        (state.applied, state.applied),
    ):
        term = Term(row[0])
        if row[1]:
            configuration = server_state.decode_configuration(row[1])
    return term, configuration


def write(tables_of: Source, header: Header, path: Path) -> None:
    """Write a snapshot file from a connection whose tables are at ``header.index``."""
    with path.open("wb") as raw, _compressed(raw) as file:
        file.write(msgspec.json.encode(header) + b"\n")
        rows = sum(_write_table(tables_of, table, file) for table in levels.replicated(tables_of))
        file.write(msgspec.json.encode(_EndLine(rows)) + b"\n")


def _compressed(raw: IO[bytes]) -> gzip.GzipFile:
    """Return a gzip writer on ``raw`` without a name or time, for reproducible output."""
    return gzip.GzipFile(filename="", mode="wb", compresslevel=1, fileobj=raw, mtime=0)


def _write_table(connection: Source, table: str, file: IO[bytes] | Any) -> int:
    """Write a table's heading and rows to ``file``, and return the number of rows."""
    columns = list(tables.REPLICATED[table])
    file.write(msgspec.json.encode(_TableLine(table, columns)) + b"\n")
    cursor = connection.execute(f"SELECT {', '.join(columns)} FROM {table}")  # noqa: S608
    count = 0
    while rows := cursor.fetchmany(ROWS_AT_ONCE):
        count += len(rows)
        file.write(b"".join(msgspec.json.encode(row) + b"\n" for row in rows))
    return count


def read_header(path: Path) -> Header:
    """Read a snapshot's header. The rest of the file is not verified.

    Raises:
        NewerRelease: it has a newer format.
        StorageError: the file is not a snapshot.
    """
    try:
        with gzip.open(path, "rb") as file:
            return _header(file.readline(LINE_BYTES))
    except _DECODING_ERRORS as error:
        raise StorageError(f"{path.name} is not a whole snapshot: {error}") from error


def read_rows(path: Path, table: str) -> list[dict[str, str | int | None]]:
    """Return the rows of one small table, and verify the file's checksum.

    Raises:
        StorageError: the file is damaged.
    """
    rows = []
    head = _TableLine("", [])
    try:
        with gzip.open(path, "rb") as file:
            for line in iter(lambda: file.readline(LINE_BYTES), b""):
                if line.startswith(b'{"table"'):
                    head = msgspec.json.decode(line, type=_TableLine)
                elif head.table == table and line.startswith(b"["):
                    rows.append(dict(zip(head.columns, _ROW.decode(line), strict=True)))
    except _DECODING_ERRORS as error:
        raise StorageError(f"{path.name} is not a whole snapshot: {error}") from error
    return rows


def _header(line: bytes) -> Header:
    """Decode and validate a snapshot's first line.

    Raises:
        NewerRelease: the format is unknown.
        StorageError: the index or term is out of range.
    """
    header = msgspec.json.decode(line, type=Header)
    if header.format != FORMAT:
        raise NewerRelease(f"the snapshot has format {header.format}, this release knows {FORMAT}")
    if not (0 <= header.index <= NUMBER_MAX and 0 <= header.term <= NUMBER_MAX):
        raise StorageError("the snapshot's place in the log is no number that a log reaches")
    return header


def restore(connection: Connection, path: Path) -> Header:
    """Replace the tables' rows by a snapshot's, inside the caller's transaction.

    Raises:
        NewerRelease: it has a newer format, or tables that are not known here.
        StorageError: the file is not a snapshot, or is damaged.
    """
    try:
        with gzip.open(path, "rb") as file:
            lines = iter(lambda: file.readline(LINE_BYTES), b"")
            header = _header(next(lines, b""))
            for table in tables.REPLICATED:
                connection.execute(f"DELETE FROM {table}")  # noqa: S608
            _restore_tables(connection, lines)
            if file.read(1):  # reading to the end also verifies gzip's checksum
                raise StorageError(f"{path.name} goes on after its end")
    except _DECODING_ERRORS as error:
        raise StorageError(f"{path.name} is not a whole snapshot: {error}") from error
    return header


def _restore_tables(connection: Connection, lines: Iterator[bytes]) -> None:
    """Insert the rows from the lines after a snapshot's header, and verify their count.

    Raises:
        NewerRelease: a table or column is unknown.
        StorageError: the count is wrong, or the last line is missing.
    """
    insert = ""
    batch = []
    count = 0
    for line in lines:
        if line.startswith(b"["):
            batch.append(_ROW.decode(line))
            count += 1
            if len(batch) >= ROWS_AT_ONCE:
                connection.executemany(insert, batch)
                batch = []
            continue
        if batch:
            connection.executemany(insert, batch)
            batch = []
        if line.startswith(b'{"rows"'):
            if msgspec.json.decode(line, type=_EndLine).rows != count:
                raise StorageError("the snapshot lacks rows")
            return
        head = msgspec.json.decode(line, type=_TableLine)
        known = tables.REPLICATED.get(head.table)
        if known is None or not set(known) >= set(head.columns):
            raise NewerRelease(f"the snapshot's table {head.table} is not of this release")
        marks = ", ".join("?" * len(head.columns))
        insert = f"INSERT INTO {head.table} ({', '.join(head.columns)}) VALUES ({marks})"  # noqa: S608
    raise StorageError("the snapshot has no end")
