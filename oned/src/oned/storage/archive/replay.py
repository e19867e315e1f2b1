"""Rebuilds the zone's content at a target time or index, from an archive.

A ``Route`` names the base (a snapshot) to start from, and the segments (files of log entries) after
it. A ``Point`` identifies an entry by index, term and CRC.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

from oned.base.errors import StorageError
from oned.raft.types import Index
from oned.raft.writes import Write
from oned.storage.archive import segments
from oned.storage.archive.catalog import File, History, Name, Point, Segment
from oned.storage.archive.files import Archive
from oned.storage.archive.segments import Timed
from oned.storage.archive.targets import Route, Target
from oned.storage.sealed.keys import KeyMissing
from oned.storage.store import Store


@dataclass(frozen=True, slots=True)
class Reached:
    """The last entry that was restored; ``time_us`` is 0 if the base had the last change."""

    index: int
    time_us: int


def replay(archive: Archive, route: Route, target: Target, store: Store, scratch: Path) -> Reached:
    """Apply the entries up to ``target`` to ``store``, and return the index and time reached.

    The store must hold the route's base. Applied entries are purged from its log.

    Raises:
        StorageError: a file is damaged or missing, or two of them disagree.
    """
    time_us = 0
    for batch in batches(archive, route, target, scratch):
        last = batch[-1].entry.index
        store.write(Write(None, None, tuple(timed.entry for timed in batch), Index(last), ()))
        time_us = max(time_us, *(timed.time_us for timed in batch))
        while store.purge(retention=0, limit=len(batch)):
            pass
        if store.wants_checkpoint:
            store.rewind()
    return Reached(store.state.applied, time_us)


def batches(archive: Archive, route: Route, target: Target, scratch: Path) -> Iterator[list[Timed]]:
    """Yield the entries after the base, up to ``target``, in batches and without duplicates.

    Files beyond the target are not read.

    Raises:
        StorageError: a needed segment is unreadable, or two segments disagree.
    """
    end = route.base.end
    damage = None
    for segment in route.run.segments:
        if target.index == end.at:
            return
        if segment.end.at == end.at and not segment.end.matches(end):
            raise _forked(route, end)
        if segment.end.at > end.at:
            if segment.after > end.at:
                break
            try:
                previous, entries = _read(archive, route.history.name, segment, scratch)
            except KeyMissing:
                raise
            except StorageError as error:
                damage = error  # another server may have stored the same entries
                continue
            if not _point(previous, entries, end.at).matches(end):
                raise _forked(route, end)
            new = entries[end.at - previous.at :]
            if batch := _until(new, target):
                yield batch
            if len(batch) < len(new):
                return
            end = segment.end
        is_in_base = segment.after < route.base.end.at >= segment.end.at  # whatever its date is
        if target.time_us is not None and segment.time_us >= target.time_us and not is_in_base:
            return
    if damage and end.at not in (route.run.end.at, target.index):
        raise StorageError(f"{damage}. Entries up to {end.at} can be restored")


def faults(archive: Archive, history: History, scratch: Path) -> Iterator[str]:
    """Yield a message for each file that is unreadable, or was written by a copy of the zone.

    This fetches every base and every segment that is not empty.
    """
    for run in history.runs:
        ends = {file.end.at: file.end for file in run.segments}
        files: list[File] = [
            *run.bases,
            *(segment for segment in run.segments if not segment.is_empty),
        ]
        for file in files:
            try:
                if isinstance(file, Segment):
                    previous, _ = _read(archive, history.name, file, scratch)
                else:
                    archive.fetch(history.name, file, scratch).unlink()
                    previous = file.end
            except StorageError as error:
                yield str(error)
                continue
            if not all(ends.get(point.at, point).matches(point) for point in (previous, file.end)):
                yield f"{history.name}/{file.path} was written by another copy of the zone"


def _read(
    archive: Archive, name: Name, segment: Segment, scratch: Path
) -> tuple[Point, list[Timed]]:
    """Fetch a segment, and return the point before its first entry, and its entries.

    Raises:
        StorageError: the file is unreadable, or has other entries than its name says.
    """
    path = archive.fetch(name, segment, scratch)
    try:
        previous, entries = segments.read(path)
    finally:
        path.unlink()
    if (previous.at, previous.at + len(entries)) != (segment.after, segment.end.at):
        raise StorageError(f"{segment.path} does not hold the entries that its name says")
    return previous, entries


def _point(previous: Point, entries: list[Timed], index: int) -> Point:
    """Return the point at ``index``: ``previous``, or that of one of the ``entries`` after it."""
    return (
        segments.point(entries[index - previous.at - 1].entry) if index > previous.at else previous
    )


def _until(entries: list[Timed], target: Target) -> list[Timed]:
    """Return the entries before the first one that is beyond the target's index or time.

    So the result is a prefix of the log, even if a clock went back.
    """
    for count, (entry, time_us) in enumerate(entries):
        if target.index is not None and entry.index > target.index:
            return entries[:count]
        if target.time_us is not None and time_us > target.time_us:
            return entries[:count]
    return entries


def _forked(route: Route, end: Point) -> StorageError:
    """Return the error for an archive that has two different entries at the index of ``end``."""
    return StorageError(
        f"history {route.history.name} has two different entries {end.at}: two copies of the zone"
        " have written to it. Restore to an earlier point"
    )
