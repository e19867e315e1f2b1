"""Uploads a server's applied log entries to the archive.

The leader does this continuously. Any other server may, too, because applied entries are the same
everywhere. After a failover, it adds entries that the new leader has already purged.

A segment is a file of consecutive entries; an empty one records that nothing changed until its
time. An *archive round* is one call of ``Appender.append``.

A history gets a new *archive branch*, with a folder of its own, if the database has gone back in
time without a restore.
"""

from dataclasses import dataclass
from itertools import pairwise
from pathlib import Path

from oned.base.errors import StorageError
from oned.config.archive import ArchiveSettings
from oned.storage import snapshot
from oned.storage.archive import local_log, retention, segments, timestamps
from oned.storage.archive.catalog import History, Name, Point, Segment
from oned.storage.archive.files import Archive
from oned.storage.archive.sealing import Seal
from oned.storage.archive.segments import Timed
from oned.storage.sealed.keys import NO_KEYS, Keyring

SEGMENTS_AT_ONCE = 8
"""The most segments in one round, so that progress is reported during a long backlog."""

LIST_SECONDS = 900
"""The interval between listings, which show other servers' files and manual deletions."""

_LIST_US = LIST_SECONDS * timestamps.SECOND

GAP_SECONDS = 300
"""For this long after a gap, each round lists the archive, as another server may fill the gap."""


@dataclass(frozen=True, slots=True)
class Progress:
    """The archive after a round. Times are in microseconds, and 0 if there is no such time.

    Attributes:
        archived: the archive needs none of the entries up to here from this server.
        first: the earliest entry that can be restored.
        since_us: the beginning of the oldest window.
        until_us: the end of the newest window.
        base_us: when the newest base was taken.
        gap_us: when the last gap ended.
        has_more: another round should follow at once.
        needs_upkeep: a base is due, or files have expired.
    """

    history: str = ""
    archived: int = 0
    first: int = 0
    since_us: int = 0
    until_us: int = 0
    base_us: int = 0
    gaps: int = 0
    gap_us: int = 0
    has_more: bool = False
    needs_upkeep: bool = False


class Appender:
    """Remembers the archive's files between rounds. Replace it after an error."""

    def __init__(
        self, database: Path, settings: ArchiveSettings, scratch: Path, keyring: Keyring = NO_KEYS
    ) -> None:
        self._database = database
        self._settings = settings
        self._scratch = scratch
        self._archive = Archive(settings.location, keyring)
        self._keyring = keyring
        self._seal = Seal()
        self._history: History | None = None
        self._list_at_us = 0
        self._seen_end = 0
        self._left = 0

    def append(self, confirmed_us: int | None, *, list_again: bool = False) -> Progress:
        """Upload entries that the archive lacks, and return the archive's state afterwards.

        This also deletes outdated empty segments. If the leader's log is behind the archive or
        conflicts with it, a new branch of the history begins.

        Args:
            confirmed_us: on the leader, a time before which every acknowledged change is applied
                here. If None, this only extends existing runs.
            list_again: another process has changed the archive.

        Raises:
            StorageError: the archive or the database cannot be used.
        """
        self._left = SEGMENTS_AT_ONCE
        history = self._listed(is_forced=list_again or confirmed_us is None)
        end = history.runs[-1].end if history.runs else None
        with local_log.opened(self._database) as log:
            own = log.point(end.at) if end else None
            purged = log.base
            applied = log.applied
            newest = log.point(log.applied)
            is_protected = log.is_protected()
            self._seal = Seal.choose(log.reader, self._settings, self._keyring)
        assert newest is not None
        # Compare with the end seen in the previous round. A deposed leader is behind the archive,
        # too, but its leadership is never confirmed after that round.
        has_gone_back = applied < self._seen_end
        self._seen_end = end.at if end else 0
        if confirmed_us is not None and (has_gone_back or (end and own and not own.matches(end))):
            branch = history.name._replace(branch=history.name.branch + 1)
            history = self._history = History(branch, [])
            end = None
            self._seen_end = 0
        if end and end.at > applied and confirmed_us is not None:
            return Progress(has_more=True)
        if end and own:
            self._copy(history, end, applied, confirmed_us)
        elif confirmed_us is not None:  # the archive is new, or the log no longer reaches it
            history.add(self._store(history.name, newest, [], confirmed_us))
        self._drop_outdated(history)
        return self._progress(self._filled(history), purged, is_protected=is_protected)

    def _listed(self, *, is_forced: bool) -> History:
        """Return the archived files of this database's history, from its newest branch.

        The listing is cached for up to ``LIST_SECONDS``, unless ``is_forced``.
        """
        now = timestamps.now()
        if self._history is None or is_forced or not 0 < self._list_at_us - now <= _LIST_US:
            with local_log.opened(self._database) as log:
                name = log.name
            branches = [other for other in self._archive.names() if other[:3] == name[:3]]
            self._history = self._archive.history(max(branches, default=name))
            self._list_at_us = now + _LIST_US
        return self._history

    def _filled(self, history: History) -> History:
        """Upload local entries that are missing between runs, and return the updated history."""
        if len(history.runs) < 2:  # noqa: PLR2004
            return history
        filled = History.of(history.name, ())
        for run, following in pairwise(history.runs):
            self._copy(filled, run.end, following.after, None)
        if filled.runs:
            history = self._history = History.of(history.name, history.files() + filled.files())
        return history

    def _copy(self, history: History, end: Point, last: int, confirmed_us: int | None) -> None:
        """Upload the entries after ``end``, up to ``last``, and add their segments to ``history``.

        Stop if the local log does not match at ``end``, or at the round's limit of segments. With
        ``confirmed_us``, the last segment has at least that time, and is stored even if it is
        empty.
        """
        while self._left:
            with local_log.opened(self._database) as log:
                if log.name[:3] != history.name[:3]:
                    raise StorageError("the database has been replaced")
                own = log.point(end.at)
                if own is None or not own.matches(end):
                    return
                last = min(last, log.applied)
                entries = log.entries(end.at, last)
            is_last = end.at + len(entries) == last
            if not entries and confirmed_us is None:
                return
            segment = self._store(history.name, end, entries, (confirmed_us or 0) if is_last else 0)
            history.add(segment)
            if is_last:
                return
            end = segment.end
            self._left = self._left - 1

    def _store(self, name: Name, previous: Point, entries: list[Timed], time_us: int) -> Segment:
        """Upload the entries after ``previous`` as one segment, and return that segment.

        It is dated ``time_us``, or by its newest entry if that is later.
        """
        path = self._scratch / "segment"
        segments.write(path, previous, entries)
        end = segments.point(entries[-1].entry) if entries else previous
        time_us = max([time_us, *(each.time_us for each in entries)])
        segment = Segment(previous.at, end, time_us, snapshot.checksum(path))
        segment = self._seal.apply(name, segment, path)
        self._archive.put(name, segment, path)
        return segment

    def _drop_outdated(self, history: History) -> None:
        """Delete the last run's empty segments that a later one supersedes, or that lie in the
        future.

        They are removed both from the archive and from ``history``.
        """
        for run in history.runs[-1:]:
            latest = timestamps.latest(
                (segment.time_us for segment in run.segments), timestamps.now()
            )
            for segment in [
                file for file in run.segments if file.is_empty and file.time_us != latest
            ]:
                self._archive.delete(history.name, segment)
                run.segments.remove(segment)

    def _progress(self, history: History, purged: int, *, is_protected: bool) -> Progress:
        """Summarize what ``history`` can restore, and whether more uploads or upkeep are due.

        ``purged`` is the last index deleted from the local log, and ``is_protected`` says that the
        zone's credentials are protected. A recent gap also expires the cached listing.
        """
        now = timestamps.now()
        windows = history.windows
        gaps = history.gaps
        gap_us = gaps[-1][1].since_us if gaps else 0
        if abs(now - gap_us) < GAP_SECONDS * timestamps.SECOND:
            self._list_at_us = now
        return Progress(
            history=str(history.name),
            archived=next((run.end.at for run in history.runs if run.end.at >= purged), 0),
            first=windows[0].bases[0].end.at if windows else 0,
            since_us=windows[0].since_us if windows else 0,
            until_us=windows[-1].until_by(now) if windows else 0,
            base_us=timestamps.latest(
                (base.time_us for run in windows[-1:] for base in run.bases), now
            ),
            gaps=len(gaps),
            gap_us=gap_us,
            has_more=not self._left,
            needs_upkeep=retention.is_base_due(
                history, self._settings, now, is_protected=is_protected, keys=self._seal.mark
            )
            or bool(retention.expired(history, self._settings, now)),
        )
