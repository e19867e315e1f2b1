"""Deletes the oldest applied records of a store's log, in bounded steps.

Once a zone has protected its credentials or replaced its ``one_key``, this also erases *remnants*:
the former values in old records, in unused parts of the database file, and in its write-ahead log.

Each of these conversions gives the tables a new *edition*, a number. The file's ``user_version`` is
the edition whose remnants it has lost. So a server that crashed or was down finds out by itself
that an erasure is due.
"""

import hashlib
import shutil

from oned.model.accounts import protection
from oned.model.common import sealing
from oned.model.tables import levels
from oned.raft.types import Index
from oned.storage.engine import WAL_BYTES, DriverError, translated
from oned.storage.writing import PAGE, Writing

PURGE_BYTES = 2 << 20
"""Bytes of large records that end one step of a purge.

Deleting costs as much as writing: SQLite follows each record's pages, and may zero them.
"""

VACUUM_BYTES = 32 << 20
"""The most content for which the file is rebuilt to erase remnants. Writes wait meanwhile."""


class Purging(Writing):
    """The part of a store that keeps its log short."""

    _due: tuple[int, Index] | None = None
    """The edition whose remnants are to be erased, and the last record that may have some."""
    _vacuumed: int | None = None

    def remnants_end(self) -> Index | None:
        """Return the index up to which to purge before ``erase_remnants``; None if that is not due.

        The first call after a conversion only notes the index, so that followers have time to fetch
        those records.
        """
        # Entries are applied meanwhile, so the order of these three reads matters.
        edition = self._edition()
        if edition == self._read("PRAGMA user_version")[0][0] or protection.is_converting(self):
            self._due = None
        elif self._due and self._due[0] == edition:
            return self._due[1]
        else:
            self._due = edition, Index(self.state.applied - 1)  # The log keeps one record.
        return None

    def _edition(self) -> int:
        """Return 0 for an unprotected zone, 1 for a protected one, and more after a rotation."""
        is_protected = protection.is_on(self)
        former = sealing.KeyRows.read(self).former
        if former is None or levels.of(self) < levels.Level.SAFE_DEFAULTS:
            return int(is_protected)
        digest = hashlib.sha256(f"{is_protected}{former}".encode()).digest()
        return 2 + int.from_bytes(digest) % 2**30

    def erase_remnants(self) -> bool:
        """Rebuild a small database file, zero the write-ahead log, and record that in the file.

        Return False if a reader or a nearly full disk has prevented it, so that it must be
        repeated. In a large file, SQLite has only zeroed what was deleted, which can miss copies of
        rows that it has moved.
        """
        execute = self._writer.execute
        edition = self._due[0] if self._due else 0
        try:
            # Running out of space would fail the database, on all servers at about the same time.
            if shutil.disk_usage(self._engine.path.parent).free < VACUUM_BYTES + WAL_BYTES:
                return False
            with self._writer_lock:
                (size,) = execute(
                    "SELECT (page_count - freelist_count) * page_size"
                    " FROM pragma_page_count, pragma_freelist_count, pragma_page_size"
                ).fetchone()
                if size <= VACUUM_BYTES and self._vacuumed != edition:
                    self._vacuumed = edition  # Once, even if it or the next step fails.
                    execute("PRAGMA temp_store=MEMORY")
                    execute("VACUUM")
                    execute("PRAGMA temp_store=DEFAULT")
                if not self._engine.erase_wal():
                    return False
        except (DriverError, OSError) as error:
            raise translated(error, "erase former credentials") from error
        with self._transaction():
            execute(f"PRAGMA user_version={edition}")
        return True

    def retained(self, retention: int) -> int:
        """How many applied records to keep: ``retention``, or fewer if they are large."""
        excess = self._outline.last_excess()
        return retention if excess is None else min(retention, max(self.state.applied - excess, 1))

    @property
    def large_record_bytes(self) -> int:
        """The total size of the log records that are larger than ``LARGE_RECORD``."""
        return self._outline.size

    @property
    def wants_purge(self) -> bool:
        """Whether large records fill the log, so that ``purge`` should run ahead of schedule."""
        return self._outline.is_overfull

    def has_records_beyond(self, retention: int) -> bool:
        """Return True if the log has more than ``retention`` applied records."""
        return self.state.applied - retention > self.state.base_index

    def purge_target(self, *, retention: int, limit: int) -> Index | None:
        """Return the index up to which one purge step would delete the log, or None if nothing is
        due.

        A step keeps the newest ``retention`` applied records. It deletes at most ``limit`` records,
        and about ``PURGE_BYTES`` of large ones.
        """
        target = Index(min(self.state.applied - retention, self.state.base_index + limit))
        target = min(target, self._outline.index_at(PURGE_BYTES) or target)
        return target if target > self.state.base_index else None

    def purge(self, *, retention: int, limit: int) -> Index | None:
        """Delete the oldest applied records, keeping the newest ``retention`` of them.

        One call deletes at most ``limit`` records, and about ``PURGE_BYTES`` of large ones.

        Returns:
            The last deleted index, or None when there was nothing to delete.
        """
        target = self.purge_target(retention=retention, limit=limit)
        if target is None:
            return None
        term = self.term_at(target)
        configuration = [members for index, members in self.configurations() if index <= target][-1]
        after = self.state._replace(
            base_index=target, base_term=term, base_configuration=configuration
        )
        with self._transaction(sync=False):
            deleted = self._writer.execute(
                "DELETE FROM logdb WHERE log_index<=?", (target,)
            ).rowcount
            after = self._save(after)
        self.state = after
        self._wal_bytes += self._outline.compact(target) + deleted * PAGE // 4
        return target
