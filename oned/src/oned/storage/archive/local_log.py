"""Reads the applied entries of a running server's log from another process."""

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from oned.base.errors import StorageError
from oned.model.accounts import protection
from oned.model.tables import zone_history
from oned.model.tables.entry import stamp_of
from oned.raft.types import Index
from oned.storage import records, server_state, snapshot
from oned.storage.archive import segments
from oned.storage.archive.catalog import Name, Point
from oned.storage.archive.segments import Timed
from oned.storage.archive.timestamps import SECOND
from oned.storage.engine import Connection
from oned.storage.inspection import Frozen, read_only

SEGMENT_BYTES = 8 << 20
"""The uncompressed size of a segment, which bounds the memory of writers and readers."""

_ENTRY_BYTES = 100
"""The overhead that is counted for each entry."""


class LocalLog:
    """A consistent view of the database.

    Attributes:
        name: the name of its history.
        base: the index before the log's first entry.
    """

    def __init__(self, connection: Connection) -> None:
        self._connection = connection
        connection.execute("BEGIN")
        self._state = state = server_state.load(connection)
        if not state.initialised:
            raise StorageError("the database holds no zone yet")
        self.reader = Frozen(connection)
        self.name = Name.of(state.zone_uuid, zone_history.read(self.reader))
        self.base = state.base_index
        self.applied = state.applied

    def is_protected(self) -> bool:
        """Return True if all stored credentials have been converted to their protected form."""
        return protection.state(self.reader) is protection.State.PROTECTED

    def point(self, index: int) -> Point | None:
        """Return an applied entry's index, term and CRC; None if it is purged or not applied.

        The last purged entry is still returned, without its CRC.
        """
        if index == self.base:
            return Point(index, self._state.base_term)
        entries = self.entries(index - 1, index) if self.base < index <= self.applied else []
        return segments.point(entries[0].entry) if entries else None

    def export(self, path: Path) -> Point:
        """Write a snapshot to ``path``, and return the index and term of its last entry."""
        state = self._state
        term, configuration = snapshot.position(self._connection, state)
        header = snapshot.Header(
            snapshot.FORMAT, state.zone_uuid, state.applied, term, configuration
        )
        snapshot.write(self._connection, header, path)
        return Point(state.applied, term)

    def entries(self, after: int, last: int) -> list[Timed]:
        """Return the entries that follow ``after``, up to ``last`` or SEGMENT_BYTES.

        Raises:
            DatabaseDamaged: one is missing or corrupt.
        """
        rows = []
        size = 0
        for row in self._connection.execute(
            f"SELECT timestamp, {records.COLUMNS} FROM logdb"  # noqa: S608
            " WHERE log_index>? AND log_index<=? ORDER BY log_index",
            (after, last),
        ):
            rows.append(row)
            size += len(row[3]) + _ENTRY_BYTES
            if size >= SEGMENT_BYTES:
                break
        entries = list(records.look_through((row[1:] for row in rows), Index(after)))
        timed_entries = []
        next_stamp_us = None
        for row, entry in zip(reversed(rows), reversed(entries), strict=True):
            if stamp := stamp_of(entry.data):
                time_us = next_stamp_us = stamp.time_us
            elif entry.data:
                # No stamp, because its leader was not archiving. Round up, to keep it out of
                # restores to an earlier time.
                received = (int(row[0]) + 1) * SECOND
                time_us = min(received, next_stamp_us or received)
            else:
                time_us = 0
            timed_entries.append(Timed(entry, time_us))
        return timed_entries[::-1]


@contextmanager
def opened(database: Path) -> Iterator[LocalLog]:
    """Open a read transaction. Keep it short: the server cannot finish a checkpoint meanwhile."""
    with read_only(database) as connection:
        yield LocalLog(connection)
