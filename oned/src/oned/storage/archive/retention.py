"""When a base snapshot is due, and which files are no longer needed."""

from __future__ import annotations

from oned.config.archive import ArchiveSettings
from oned.storage.archive.catalog import File, History, Name
from oned.storage.archive.timestamps import SECOND

REPLAYED_MAX = 1_000_000
"""After this many entries a base is due early, which bounds the duration of a restore."""


def is_base_due(history: History, settings: ArchiveSettings, now_us: int) -> bool:
    """Whether the last run has no base, or an old one. An idle zone needs no new base."""
    if not history.runs or not (run := history.runs[-1]).bases:
        return True
    base = run.bases[-1]
    entries = run.end.at - base.end.at
    is_old = now_us - base.time_us >= settings.base_interval_seconds * SECOND
    return entries >= REPLAYED_MAX or (entries > 0 and is_old)


def expired(history: History, settings: ArchiveSettings, now_us: int) -> list[File]:
    """The files that no point within the retention needs.

    Bases come first, and older files first, so an interrupted deletion leaves no gap.
    """
    horizon = now_us - settings.retention_seconds * SECOND
    windows = history.windows
    if not windows:
        return []
    window = next((run for run in windows if run.until_us >= horizon), windows[-1])
    kept = ([base for base in window.bases if base.time_us <= horizon] or window.bases[:1])[-1]
    bases = [base for run in windows for base in run.bases if base < kept]
    segments = [
        segment
        for run in history.runs
        for segment in run.segments
        if segment.end.at < kept.end.at or segment.after < segment.end.at == kept.end.at
        if segment.time_us < window.until_us  # the last one says when the window ends
    ]
    return [*bases, *segments]


def is_predecessor(other: Name, own: Name) -> bool:
    """Whether a history is of the same zone. A copy must never delete the original's archive."""
    return other != own and (other.zone, other.origin) == (own.zone, own.origin)


def has_expired(other: History, own: History, settings: ArchiveSettings, now_us: int) -> bool:
    """Whether a predecessor ended before both the retention period and ``own``'s first window."""
    horizon = now_us - settings.retention_seconds * SECOND
    return bool(own.windows) and other.until_us < min(horizon, own.windows[0].since_us)
