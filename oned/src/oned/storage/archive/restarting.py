"""Resynchronizes a standby from a snapshot, when the archived log cannot be followed further.

The base is restored into a temporary database, the *base copy*. The rows that differ then pass
through the standby's own log, like the primary's entries. If that takes several entries, the
standby is marked as partial in between, and a new leader compares again.
"""

# ruff: noqa: S608  # names of tables and columns are constants

import shutil
from collections.abc import Generator, Iterator
from contextlib import closing
from pathlib import Path

from oned.agent.backoff import Backoff
from oned.base.clock_and_rng import SYSTEM
from oned.base.errors import StorageError
from oned.model import standby, zones
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import users
from oned.model.federation import membership
from oned.model.standby import PARTIAL, Standby
from oned.model.tables import attributes, levels
from oned.model.tables.entry import Reader, Row, Statement
from oned.resources.zone.standby.following import Archived
from oned.storage import tables
from oned.storage.archive import replay, targets
from oned.storage.archive.catalog import Name, Point
from oned.storage.archive.files import Archive
from oned.storage.archive.tailing import Batch
from oned.storage.archive.targets import Route, Target
from oned.storage.inspection import Frozen, frozen, read_only
from oned.storage.sealed.keys import NO_KEYS, Keyring
from oned.storage.store import Store

BATCH_CHARACTERS = 512 * 1024
"""An entry of the standby ends with the row that exceeds this."""

RETRY_SECONDS = (5.0, 3600.0)
"""The first and the longest pause before a base that has failed is fetched again."""

type _Keys = dict[str, tuple[set[Row], set[Row]]]
"""For each table, the keys of the rows to delete, and of those to insert."""


class Restart:
    """Keeps the verified base, and the differences, between the batches of one attempt."""

    def __init__(
        self, location: str, database: Path, scratch: Path, keyring: Keyring = NO_KEYS
    ) -> None:
        self._archive = Archive(location, keyring)
        self._database = database
        self._folder = scratch / "restart"
        self._copy = self._folder / "one.db"
        self._batches: Generator[Batch] | None = None
        self._sent: tuple[Standby, Batch] | None = None
        self._failed: tuple[object, str] | None = None
        self._pause = self._retry_at = 0.0

    def next(self, name: Name, after: Standby, silence_us: int, *, takes_any: bool) -> Batch:
        """Return the next batch of row changes; an empty one if the archive has no suitable base.

        The first call of an attempt fetches the base. A batch is repeated until ``after`` shows
        that it was committed.

        Args:
            name: the history that the standby follows.
            after: the standby's position.
            silence_us: another history is used only if it has continued for this long after the end
                of this one.
            takes_any: also accept a base that is not newer than the position.

        Raises:
            StorageError: the base is unusable. The standby's database is not affected.
        """
        if self._sent and self._batches:
            before, batch = self._sent
            if after.place == before.place:  # It was not committed.
                return batch
            if after.is_partial and after.place == (batch.history, *batch.entries[0][:3]):
                return self._send(after)
        self.discard()
        if (route := self._route(name, after, silence_us, takes_any=takes_any)) is None:
            return Batch()
        attempt = route.history.name, route.base
        if self._failed and self._failed[0] == attempt and SYSTEM.now() < self._retry_at:
            raise StorageError(self._failed[1])
        try:
            at_least = after.index if route.history.name == name else 0
            self._batches = self._differences(route, self._fetch(route, at_least), after)
            return self._send(after)
        except (StorageError, OSError) as error:
            self._failed = attempt, str(error)
            self._pause = Backoff(*RETRY_SECONDS).after(self._pause)
            self._retry_at = SYSTEM.now() + self._pause
            self.discard()
            raise

    def discard(self) -> None:
        """Abandon the current attempt, and delete the copy."""
        if self._batches is not None:
            self._batches.close()
        self._batches = self._sent = None
        shutil.rmtree(self._folder, ignore_errors=True)

    def _send(self, after: Standby) -> Batch:
        """Return the next batch, and keep it with the position ``after`` in case of a retry."""
        assert self._batches is not None
        self._sent = None
        self._sent = after, next(self._batches)
        return self._sent[1]

    def _route(
        self, name: Name, after: Standby, silence_us: int, *, takes_any: bool
    ) -> Route | None:
        """Choose the base to resynchronize from, or return None if there is no suitable one.

        The newest base of the history ``name`` is chosen if it is beyond the standby's position
        ``after``, or with ``takes_any``. Otherwise a later history of the same zone is used, if it
        continues for more than ``silence_us`` microseconds after this one's end. Raises
        ``StorageError`` if several later histories overlap.
        """
        own = self._archive.history(name)
        if own.windows:
            route = targets.choose([own], Target())
            if takes_any or route.base.end.at > after.index:
                return route
        others = (
            other
            for other in self._archive.names()
            if other != name and other.origin == name.origin
        )
        ended_us = max(own.until_us, after.time_us)
        later = [
            history
            for history in map(self._archive.history, others)
            if history.windows and history.windows[0].since_us > ended_us
            # A copy may write to the archive between two uploads of a primary that is alive.
            if history.until_us > ended_us + silence_us
        ]
        return targets.choose(later, Target()) if later else None

    def _fetch(self, route: Route, at_least: int) -> Point:
        """Build the copy from the route's base, and return the index and term of its last entry.

        If the base ends before the log index ``at_least``, archived entries are replayed up to
        there.

        Raises:
            StorageError: a file is unusable, or the archive does not reach that entry.
        """
        self._folder.mkdir()
        base = self._archive.fetch(route.history.name, route.base, self._folder)
        with closing(Store(self._copy)) as store:
            store.install(base)
            base.unlink(missing_ok=True)
            if at_least > route.base.end.at:
                replay.replay(self._archive, route, Target(index=at_least), store, self._folder)
            if store.state.applied < at_least:
                raise StorageError(f"no base leads to entry {at_least}")
            return Point(*store.last())

    def _differences(self, route: Route, end: Point, after: Standby) -> Generator[Batch]:
        """Yield batches of statements that make the standby's tables equal to the copy's.

        The last batch moves the standby's position to ``end``. Earlier ones mark it as partial.
        """
        with frozen(self._copy) as copy:
            statements, keys = self._compare(copy, after)
            last = _take_last(keys, membership.zone_id(copy))
            history = str(route.history.name)
            size = 0
            # The mark tells the positions of this attempt from those of another leader's.
            count = after.term + 1
            mark = int(SYSTEM.token(4), 16)
            for statement in _statements(copy, keys):
                if size > BATCH_CHARACTERS:
                    entry = Archived(PARTIAL, count, mark, 0, tuple(statements))
                    yield Batch((entry,), is_behind=True, history=history)
                    statements = []
                    size = 0
                    count = count + 1
                statements.append(statement)
                size += len(statement.sql) + sum(len(str(value)) for value in statement.parameters)
            entry = Archived(*end, route.base.time_us, (*statements, *_statements(copy, last)))
        yield Batch((entry,), is_behind=True, history=history)

    def _compare(self, copy: Reader, after: Standby) -> tuple[list[Statement], _Keys]:
        """Compare the standby's tables with the copy's.

        Returns:
            The statements that must first raise the zone's level, if any; and for each table, the
            keys of the rows to delete and to insert.

        Raises:
            StorageError: the standby is no longer at ``after``, or the copy has a lower level.
        """
        with read_only(self._database) as connection:
            connection.execute("ATTACH ? AS base", (f"file:{self._copy}?mode=ro",))
            connection.execute("BEGIN")
            own = Frozen(connection)
            if (position := standby.read(own)) is None or position.place != after.place:
                raise StorageError(f"the standby is no longer at entry {after.index}")
            if (level := levels.of(copy)) < levels.of(own):
                raise StorageError(
                    f"the primary went back to zone level {level}. Create the standby again"
                )
            # Servers that do not support the level refuse this, before any row has changed.
            first = [*levels.reached(level)] if level > levels.of(own) else []
            return first, {
                table: (_only_in(own, table, "main", "base"), _only_in(own, table, "base", "main"))
                for table in tables.REPLICATED
            }


def _take_last(keys: _Keys, zone_id: int) -> _Keys:
    """Split off the row changes that must be in the last batch: remove them from ``keys`` and
    return them.

    ``keys`` maps each table to the primary keys to delete and to insert. The result has those of
    the system attributes, the zones and the user oneadmin. These rows are the standby's identity,
    which must never be half updated. The zone ``zone_id`` and oneadmin are included even if
    unchanged, because writing them records the primary's values.
    """
    last = {table: keys.pop(table) for table in (attributes.TABLE, zones.KIND.table)}
    for key_set in last[zones.KIND.table]:
        key_set.add((zone_id,))
    for key_set in keys[users.KIND.table]:
        key_set.discard((ONEADMIN,))
    return last | {users.KIND.table: ({(ONEADMIN,)}, {(ONEADMIN,)})}


def _key(table: str) -> tuple[str, ...]:
    """Return the names of a table's primary key columns."""
    return tables.REPLICATED[table][: tables.KEY_WIDTHS.get(table, 1)]


def _only_in(reader: Reader, table: str, one: str, other: str) -> set[Row]:
    """Return the keys of a table's rows in database ``one`` with no identical row in ``other``."""
    same = " AND ".join(f"b.{column} IS a.{column}" for column in tables.REPLICATED[table])
    select = f"SELECT {', '.join(_key(table))} FROM {one}.{table} a"
    return {
        *reader.rows(f"{select} WHERE NOT EXISTS (SELECT 1 FROM {other}.{table} b WHERE {same})")
    }


def _statements(copy: Reader, keys: _Keys) -> Iterator[Statement]:
    """Yield the DELETEs and INSERTs for ``keys``, reading the rows to insert from ``copy``.

    Each table's DELETEs come first, since rows may have exchanged unique values.
    """
    for table, (deleted, inserted) in keys.items():
        columns = ", ".join(names := tables.REPLICATED[table])
        marks = ", ".join("?" * len(names))
        where = " AND ".join(f"{column} = ?" for column in _key(table))
        for key in sorted(deleted):
            yield Statement(f"DELETE FROM {table} WHERE {where}", key)
        for key in sorted(inserted):
            (row,) = copy.rows(f"SELECT {columns} FROM {table} WHERE {where}", key)
            yield Statement(f"INSERT INTO {table} ({columns}) VALUES ({marks})", row)
