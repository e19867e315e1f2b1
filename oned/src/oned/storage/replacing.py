"""Replaces a store's content or identity: bootstrap, rebuild, adoption and snapshots."""

from collections import deque
from dataclasses import replace
from pathlib import Path

from oned.base.errors import (
    StorageError,
)
from oned.model.tables.entry import Change
from oned.raft.types import Configuration, HardState, Index, ServerId
from oned.raft.writes import Write
from oned.storage import snapshot, tables
from oned.storage.engine import (
    CHECKPOINT_BYTES,
)
from oned.storage.log_outline import LogOutline
from oned.storage.mirror import START_SECONDS
from oned.storage.recent_rows import RecentRows
from oned.storage.server_state import ServerState
from oned.storage.writing import Writing

BOOTSTRAP_INDEX = Index(1)
"""A new zone counts as a snapshot at this index, so that other servers must be sent it."""


class Replacing(Writing):
    """The part of a store that changes it outside the log. Each change is one transaction."""

    def bootstrap(
        self, change: Change, *, zone_uuid: str, server_id: ServerId, configuration: Configuration
    ) -> None:
        """Create a new zone in an empty database.

        Raises:
            StorageError: the database holds a zone already.
        """
        if self.state.initialised:
            raise StorageError(f"the database {self._engine.path} holds a zone already")
        after = self.state._replace(
            zone_uuid=zone_uuid,
            server_id=server_id,
            initialised=True,
            applied=BOOTSTRAP_INDEX,
            base_index=BOOTSTRAP_INDEX,
            base_configuration=configuration,
        )
        with self._transaction():
            for statement in change.statements:
                self._writer.execute(statement.sql, statement.parameters)
            after = self._save(self._with_base_level(after))
        self._content_replaced(after)
        if self._mirror is not None:
            self._mirror.flush(START_SECONDS)

    def apply_all(self) -> None:
        """Apply every entry of the log, committed or not. Only for the last surviving server."""
        last, _ = self.last()
        if last > self.state.applied:
            self.write(Write(None, None, (), last, ()))

    def force_bootstrap(
        self, change: Change, *, zone_uuid: str, server_id: ServerId, configuration: Configuration
    ) -> None:
        """Start a zone from the current tables, with only the servers in ``configuration``.

        This runs the statements of ``change`` and stores the given identity. The database's disk ID
        is taken from ``configuration`` if that lists this server. The log is discarded, because it
        has the old membership, so all of it must be applied first.

        The term is raised to that of the last entry, which a backup brings along: logs are compared
        by their last terms, so new entries with a lower term would make the log look older.
        """
        last, term = self.last()
        assert last == self.state.applied, f"entry {last} is not applied, {self.state.applied}"
        before = self.state
        if term > before.term:
            before = before.with_hard_state(HardState(term, server_id))
        server = configuration.get(server_id)
        after = before._replace(
            disk=before.disk if server is None else server.disk,
            zone_uuid=zone_uuid,
            server_id=server_id,
            base_index=last,
            base_term=term,
            base_configuration=configuration,
        )
        with self._transaction():
            self._writer.execute("DELETE FROM logdb")
            self._outline = LogOutline()
            for statement in change.statements:
                self._writer.execute(statement.sql, statement.parameters)
            after = self._save(self._with_base_level(after))
        self._content_replaced(after)

    def adopt(self, *, zone_uuid: str, server_id: ServerId, hard_state: HardState) -> None:
        """Store the zone UUID and server ID that the leader has assigned.

        Unless its term is outdated, ``hard_state`` is stored too: a vote for that leader. The
        server may have voted in that term under its former identity, and must not vote again.
        """
        newer = hard_state.term >= self.state.term
        after = (self.state.with_hard_state(hard_state) if newer else self.state)._replace(
            zone_uuid=zone_uuid,
            server_id=server_id,
        )
        with self._transaction():
            after = self._save(after)
        self.state = after
        if self._mirror is not None:
            self._mirror.reset(after.applied)

    def install(self, path: Path) -> snapshot.Header:
        """Replace the tables with the snapshot in ``path`` atomically, and return its header.

        The log is discarded, except for later entries that continue from the snapshot.

        Raises:
            StorageError: the snapshot is damaged, of another zone, or older than the applied index.
                Nothing has changed.
        """
        before = self.state
        with self._transaction():
            header = snapshot.restore(self._writer, path)
            if before.zone_uuid and header.zone_uuid != before.zone_uuid:
                raise StorageError(f"the snapshot is of zone {header.zone_uuid}")
            if header.index < before.applied:
                raise StorageError(f"entry {before.applied} is applied here already")
            # Entries after the snapshot may have been acknowledged. Keep them if the log matches
            # the snapshot's last entry (Raft paper, figure 13).
            end = (header.index, header.term)
            agrees = (
                end == (before.base_index, before.base_term)
                or self._writer.execute(
                    "SELECT 1 FROM logdb WHERE log_index=? AND term=?", end
                ).fetchone()
            )
            self._writer.execute(
                "DELETE FROM logdb WHERE log_index<=?" if agrees else "DELETE FROM logdb",
                (header.index,) if agrees else (),
            )
            after = before._replace(
                zone_uuid=header.zone_uuid,
                initialised=True,
                applied=header.index,
                base_index=header.index,
                base_term=header.term,
                base_configuration=header.configuration,
            )
            after = self._save(self._with_level(after))
        kept = [e for e in self._unapplied if e.index > header.index] if agrees else []
        self._unapplied = deque(kept)
        if agrees:
            self._outline.compact(header.index)
        else:
            self._outline = LogOutline()
        self._wal_bytes += CHECKPOINT_BYTES
        self._content_replaced(after)
        return header

    def _with_base_level(self, after: ServerState) -> ServerState:
        """Return a copy of the state ``after`` with the zone level (format version) that the tables
        record.

        The level is set both in ``level`` and in ``base_configuration``, the Raft configuration
        with which a new log begins.
        """
        after = self._with_level(after)
        configuration = replace(after.base_configuration, level=after.level)
        return after._replace(base_configuration=configuration)

    def _content_replaced(self, after: ServerState) -> None:
        """Make ``after`` the current state once the tables were replaced.

        This invalidates all caches of the tables, and makes the MySQL mirror, if any,
        resynchronize.
        """
        self.state = after
        self._has_other_voters = self._others_vote()
        self._recent = RecentRows()
        self.table_versions.update(tables.REPLICATED.keys())
        if self._mirror is not None:
            self._mirror.reset(after.applied)
