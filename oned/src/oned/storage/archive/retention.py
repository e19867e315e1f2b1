"""Decides when an archive needs a new snapshot, and which of its files have expired."""

from itertools import takewhile

from oned.config.archive import ArchiveSettings
from oned.storage.archive.catalog import Base, File, History, Name, Run
from oned.storage.archive.timestamps import SECOND, is_future

REPLAYED_MAX = 1_000_000
"""After this many entries a base is due early, which bounds the duration of a restore."""


def is_base_due(
    history: History,
    settings: ArchiveSettings,
    now_us: int,
    *,
    is_protected: bool = False,
    keys: str = "",
) -> bool:
    """Return True if the last run has no base, or its base is too old or too many entries behind.

    An idle zone needs no new base. An entry that a wrong clock has dated in the future needs a base
    after it, because a restore to a time would stop at that entry. If the zone ``is_protected``, it
    needs a base with protected credentials, so that the files with their former values can expire.
    It also needs one that is sealed for the present ``keys``, so that those alone restore it.
    """
    if not history.runs or not (bases := _dated(run := history.runs[-1], now_us)):
        return True
    base = bases[-1]
    if (is_protected and not base.is_protected) or keys != base.keys:
        return True
    if is_future(run.until_us, now_us) and any(
        is_future(segment.time_us, now_us) and segment.end.at > base.end.at
        for segment in run.segments
    ):
        return True
    entries = run.end.at - base.end.at
    is_old = now_us - base.time_us >= settings.base_interval_seconds * SECOND
    return entries >= REPLAYED_MAX or (entries > 0 and is_old)


def _dated(run: Run, now_us: int) -> list[Base]:
    """Return the run's bases, without those that a wrong clock has dated in the future."""
    return [base for base in run.bases if not is_future(base.time_us, now_us)]


def expired(history: History, settings: ArchiveSettings, now_us: int) -> list[File]:
    """Return the files that are not needed to restore any time within the retention period.

    Bases come first, and older files first, so an interrupted deletion leaves no gap.
    """
    horizon = now_us - settings.retention_seconds * SECOND
    windows = history.windows
    if not windows:
        return []
    window = next((run for run in windows if run.until_by(now_us) >= horizon), windows[-1])
    # A base that a wrong clock has dated in the past must not replace those before it.
    old = takewhile(lambda base: base.time_us <= horizon, _dated(window, now_us))
    kept = (list(old) or window.bases[:1])[-1]
    bases = [base for run in windows for base in run.bases if base < kept]
    until_us = window.until_by(now_us)  # the last segment stays, since it says when that is
    segments = [
        segment
        for run in history.runs
        for segment in run.segments
        if segment.end.at < kept.end.at or segment.after < segment.end.at == kept.end.at
        if segment.time_us < until_us or is_future(segment.time_us, now_us)
    ]
    return [*bases, *segments]


def is_predecessor(other: Name, own: Name) -> bool:
    """Return True if ``other`` is another history of the same zone as ``own``.

    Both names must have the same zone UUID and the same *origin*, which identifies the zone's
    creation. Only such a history may expire: a copy of a zone must never delete the original's
    archive.
    """
    return other != own and (other.zone, other.origin) == (own.zone, own.origin)


def has_expired(other: History, own: History, settings: ArchiveSettings, now_us: int) -> bool:
    """Return True if the zone's former history ``other`` may be deleted.

    It must have ended before the retention period began, and before the first window of the current
    history ``own``. While ``own`` has no window, the result is False.
    """
    horizon = now_us - settings.retention_seconds * SECOND
    return bool(own.windows) and other.until_us < min(horizon, own.windows[0].since_us)
