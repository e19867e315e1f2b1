"""Reads the entries after a standby's position from its primary's archive, without changing it."""

import sqlite3
from collections import deque
from contextlib import closing
from dataclasses import dataclass
from functools import lru_cache
from pathlib import Path

from oned.base.errors import NewerRelease, StorageError
from oned.model.tables import entry
from oned.model.tables.row_changes import subject
from oned.resources.zone.standby.following import Archived
from oned.storage import tables
from oned.storage.archive import replay, segments, timestamps
from oned.storage.archive.catalog import Base, History, Name, Point, Run
from oned.storage.archive.files import Archive
from oned.storage.archive.segments import Timed
from oned.storage.archive.targets import Route, Target
from oned.storage.sealed.keys import NO_KEYS, KeyMissing, Keyring

BATCH_ENTRIES = 100
BATCH_BYTES = 128 * 1024
"""A batch becomes one entry of the standby. It ends before it exceeds these, or has one entry."""

_OTHER_KEY = "the archive is sealed with another key: copy the primary's present one_key here"


@dataclass(frozen=True, slots=True)
class Batch:
    """The next entries.

    Attributes:
        until_us: with them, the standby has every change that was acknowledged until this time.
        is_behind: the archive has more.
        error: why the standby cannot have more.
        needs_base: only a later base can end that error: see ``restarting``.
        history: the one that the standby follows with these entries, if they come from a base.
    """

    entries: tuple[Archived, ...] = ()
    until_us: int = 0
    is_behind: bool = False
    error: str = ""
    needs_base: bool = False
    history: str = ""


class Tail:
    """Remembers a segment and the place in the listing between reads. Replace it after an error."""

    def __init__(self, location: str, scratch: Path, keyring: Keyring = NO_KEYS) -> None:
        self._archive = Archive(location, keyring)
        self._scratch = scratch
        self._end: Point | None = None
        self._unread: deque[Timed] = deque()
        self._history: History | None = None
        self._begun_us: dict[Name, int] = {}

    def read(self, name: Name, after: Point, time_us: int) -> Batch:
        """Return the next batch of entries after ``after`` in the history ``name``.

        ``time_us`` is the time until which the standby already has all changes. A gap, an unusable
        segment or a newer history is reported in the batch's ``error``.

        Raises:
            StorageError: the archive cannot be listed, or lacks the history.
        """
        if after != self._end:
            self._unread.clear()
        run = _run_at(self._history, after)
        if after != self._end or run is None or run.end.at == after.at:
            self._history = self._list(name, after)
            run = _run_at(self._history, after)
        assert self._history is not None
        self._end = after
        try:
            entries = self._next(Route(self._history, run, Base(after, 0, ""))) if run else ()
        except StorageError as error:
            self._history = None
            is_damaged = not isinstance(error, NewerRelease | KeyMissing)
            text = _OTHER_KEY if isinstance(error, KeyMissing) else str(error)
            return Batch(is_behind=True, error=text, needs_base=is_damaged)
        if run and self._end.at < run.end.at:
            return Batch(entries, max((it.time_us for it in entries), default=0), is_behind=True)
        now = timestamps.now()
        until_us = timestamps.latest((time_us, run.until_by(now) if run else 0), now)
        if self._history.runs and (last := self._history.runs[-1]).after > self._end.at:
            reason = f"the archive has a gap between entries {self._end.at} and {last.after + 1}"
        elif later := self._successor(name, until_us):
            reason = f"the primary was restored or rebuilt, and continues as history {later}"
        elif self._history.runs:
            return Batch(entries, until_us)
        else:
            raise StorageError(f"{self._archive.location} has no history {name}")
        return Batch(entries, until_us, is_behind=True, error=reason, needs_base=True)

    def _list(self, name: Name, after: Point) -> History:
        """List the files of the history ``name`` that are needed to continue after the entry
        ``after``.

        If the previous listing shows which segment has that entry, only it and later segments are
        listed. Otherwise, or if those have a gap, all files are. That is expensive: a week's log
        has 60,000 files.
        """
        known = _run_at(self._history, after)
        if known and (
            starts := [segment.after for segment in known.segments if segment.after <= after.at]
        ):
            history = self._archive.log_from(name, max(starts))
            if len(history.runs) == 1 and _run_at(history, after):
                return history
        return self._archive.history(name)

    def _next(self, route: Route) -> tuple[Archived, ...]:
        """Return the next batch of validated entries, and advance the read position past them.

        A segment is fetched if no entries are buffered. An invalid entry ends the batch, or raises
        ``StorageError`` if it is the first.
        """
        if not self._unread:
            self._unread += next(replay.batches(self._archive, route, Target(), self._scratch), ())
        entries: list[Archived] = []
        size = 0
        while self._unread and len(entries) < BATCH_ENTRIES:
            size += len(self._unread[0].entry.data)
            if entries and size > BATCH_BYTES:
                break
            try:
                entries.append(_checked(self._unread[0]))
            except StorageError:
                if not entries:
                    raise
                break
            self._end = segments.point(self._unread.popleft().entry)
        return tuple(entries)

    def _successor(self, name: Name, until_us: int) -> Name | None:
        """Return another history of the same zone that began after ``until_us``, or None."""
        for other in self._archive.names():
            if other != name and other.origin == name.origin:
                if other not in self._begun_us and (
                    windows := self._archive.history(other).windows
                ):
                    self._begun_us[other] = windows[0].since_us
                if self._begun_us.get(other, 0) > until_us:
                    return other
        return None


def _run_at(history: History | None, point: Point) -> Run | None:
    """Return the run that contains ``point`` or begins right after it, or None."""
    runs = history.runs if history else []
    return next((run for run in runs if run.after <= point.at <= run.end.at), None)


def _checked(timed: Timed) -> Archived:
    """Decode an entry into its statements, and verify that this release can apply them.

    An entry that cannot be applied would stop all servers of the standby.

    Raises:
        NewerRelease: the entry's format or one of its statements is unknown.
        StorageError: the entry is malformed.
    """
    index = timed.entry.index
    data = timed.entry.data
    try:
        statements = entry.decode(data).statements if data else ()
    except ValueError as error:
        raise StorageError(f"entry {index} of the primary is {error}") from None
    except NewerRelease:
        statements = None
    if statements is None or not all(_is_known(sql, len(values)) for sql, values in statements):
        raise NewerRelease(f"entry {index} of the primary is of a newer release: upgrade this zone")
    return Archived(*segments.point(timed.entry), timed.time_us, statements)


@lru_cache(1024)
def _is_known(sql: str, parameters: int) -> bool:
    """Return True if a statement writes a replicated table, and compiles against this schema.

    ``parameters`` is the number of its values.
    """
    row = subject(sql)
    if row is None or row.table not in tables.REPLICATED or row.parameter >= parameters:
        return False
    with closing(sqlite3.connect(":memory:")) as empty:
        for statement in tables.CREATE:
            empty.execute(statement)
        try:
            empty.execute(f"EXPLAIN {sql}", [None] * parameters)
        except sqlite3.Error:
            return False
    return True
