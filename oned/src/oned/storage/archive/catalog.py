"""Derives an archive's contents and restorable windows from its file names.

Times are microseconds since the Unix epoch.
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass, field
from itertools import pairwise
from typing import NamedTuple, Self

from oned.storage.archive import timestamps

_NUMBER = r"([0-9]{1,20})"
_TIME = r"([0-9]{1,17})"
_SHA = r"([0-9a-f]{64})"
_BASE = re.compile(
    rf"base/{_NUMBER}-{_NUMBER}-{_TIME}-{_SHA}(?:\.([0-9a-f]{{8}}))?(\.protected)?\.bck"
)
_SEGMENT = re.compile(
    rf"log/{_NUMBER}-{_NUMBER}-{_NUMBER}-([0-9a-f]{{8}})-{_TIME}-{_SHA}\.jsonl\.gz"
)
_HISTORY = re.compile(r"([0-9a-z]{1,8})-([0-9a-f]{8})-([0-9a-f]{8})(?:\.([1-9][0-9]{0,5}))?")


class Point(NamedTuple):
    """Identifies a log entry. ``crc`` is that of its data, and 0 if that is unknown or empty."""

    at: int
    term: int
    crc: int = 0

    def matches(self, other: Point) -> bool:
        """Return True if index and term are equal, and so are the CRCs unless either is 0."""
        return self[:2] == other[:2] and (self.crc == other.crc or 0 in (self.crc, other.crc))


class Base(NamedTuple):
    """A snapshot of the zone up to the entry ``end``, taken at ``time_us``."""

    end: Point
    time_us: int
    sha256: str
    is_protected: bool = False
    """Whether it was taken after all credentials were converted to their protected form."""
    keys: str = ""
    """Identifies the keys that it is sealed for. Empty if it was taken below level 9."""

    @property
    def after(self) -> int:
        """The snapshot's log index.

        A segment has the same attribute, for the index before its first entry, so both can be
        sorted together.
        """
        return self.end.at

    @property
    def path(self) -> str:
        """The file's path inside its history's folder."""
        suffix = ".protected.bck" if self.is_protected else ".bck"
        suffix = f".{self.keys}{suffix}" if self.keys else suffix
        return f"base/{self.end.at:012}-{self.end.term}-{self.time_us}-{self.sha256}{suffix}"


class Segment(NamedTuple):
    """The entries that follow ``after``, up to ``end``.

    Every change acknowledged by ``time_us`` is at or before ``end``. An empty segment therefore
    proves that nothing changed until then.
    """

    after: int
    end: Point
    time_us: int
    sha256: str

    @property
    def is_empty(self) -> bool:
        """Whether it has no entries, and only proves that nothing changed until its time."""
        return self.after == self.end.at

    @property
    def path(self) -> str:
        """The file's path inside its history's folder."""
        last, term, crc = self.end
        return (
            f"log/{self.after + 1:012}-{last:012}-{term}-{crc:08x}-{self.time_us}-{self.sha256}"
            ".jsonl.gz"
        )


File = Base | Segment


def parse(path: str) -> File | None:
    """Parse a path inside a history's folder. Return None for an unrelated file."""
    file: File | None = None
    if match := _BASE.fullmatch(path):
        end = Point(int(match[1]), int(match[2]))
        file = Base(end, int(match[3]), match[4], bool(match[6]), match[5] or "")
    elif match := _SEGMENT.fullmatch(path):
        end = Point(int(match[2]), int(match[3]), int(match[4], 16))
        file = Segment(int(match[1]) - 1, end, int(match[5]), match[6])
    return file if file and file.path == path and file.after <= file.end.at else None


class Name(NamedTuple):
    """Names a history, and its folder. Each restore or rebuild of a zone begins a new one.

    Attributes:
        zone: a prefix of the zone's UUID, or ``solo``.
        origin: identifies the zone's creation. Restored zones and copies keep it.
        rebuild: identifies its latest restore or rebuild.
        branch: counts the times that the database went back without either, as when its machine is
            reverted to a snapshot.
    """

    zone: str
    origin: str
    rebuild: str
    branch: int = 0

    @classmethod
    def of(cls, zone_uuid: str, history: str) -> Self:
        """Return the folder name, with branch 0, for a zone's UUID and its history string.

        For that string, see ``oned.model.tables.zone_history``.
        """
        parts = history.split(".")
        zone = re.sub(r"[^0-9a-z]", "", zone_uuid.lower())[:8]
        return cls(zone or "solo", parts[0], parts[-1])

    @classmethod
    def parse(cls, text: str) -> Self | None:
        """Parse the name of a history's folder. Return None for any other text."""
        match = _HISTORY.fullmatch(text)
        return cls(match[1], match[2], match[3], int(match[4] or 0)) if match else None

    def __str__(self) -> str:
        return "-".join(self[:3]) + (f".{self.branch}" if self.branch else "")


@dataclass(slots=True)
class Run:
    """Files that cover a contiguous range of the log, in order."""

    after: int
    end: Point
    until_us: int
    bases: list[Base] = field(default_factory=list)
    segments: list[Segment] = field(default_factory=list)

    def add(self, file: File) -> None:
        """Append a base or segment, and extend the run's last entry and end time to cover it."""
        self.end = max(self.end, file.end)
        self.until_us = max(self.until_us, file.time_us)
        if isinstance(file, Base):
            self.bases.append(file)
        else:
            self.segments.append(file)

    def until_by(self, now_us: int) -> int:
        """Return the run's end time, ignoring files dated in the future unless all of them are."""
        if not timestamps.is_future(self.until_us, now_us):
            return self.until_us
        files: list[File] = [*self.bases, *self.segments]
        return timestamps.latest((each.time_us for each in files), now_us)

    @property
    def since_us(self) -> int:
        """The earliest time that can be restored. Only a run with a base has one."""
        return min(base.time_us for base in self.bases)


@dataclass(slots=True)
class History:
    """The files of one history, as runs. Entries are missing between two runs."""

    name: Name
    runs: list[Run]

    @classmethod
    def of(cls, name: Name, files: Iterable[File]) -> Self:
        """Build a history by sorting files into runs."""
        history = cls(name, [])
        for file in sorted(files, key=lambda file: (file.after, file.end, file.time_us)):
            history.add(file)
        return history

    def add(self, file: File) -> None:
        """Add a file to the last run, or start a new run if there is a gap before the file.

        The file must begin no earlier than the last run.
        """
        if not self.runs or file.after > self.runs[-1].end.at:
            self.runs.append(Run(file.after, file.end, file.time_us))
        self.runs[-1].add(file)

    def files(self) -> list[File]:
        return [file for run in self.runs for kind in (run.bases, run.segments) for file in kind]

    @property
    def windows(self) -> list[Run]:
        """The runs that can be restored: from their first base to their end."""
        return [run for run in self.runs if run.bases]

    @property
    def gaps(self) -> list[tuple[Run, Run]]:
        """The windows before and after each stretch that cannot be restored."""
        return list(pairwise(self.windows))

    @property
    def until_us(self) -> int:
        """The time of the newest file, or 0 if there are no files."""
        return max((run.until_us for run in self.runs), default=0)
