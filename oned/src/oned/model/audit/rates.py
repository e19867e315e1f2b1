"""Limits the records of calls that change nothing, and counts those that are left out."""

from collections import Counter
from typing import NamedTuple

from oned.model.audit.records import NOBODY

WINDOW_SECONDS = 10
NOTES_MAX = 500
"""Of one kind, on one server, in one window."""

NOTES_OF_GROUP = 200
NOTES_EACH = 50
"""For one user, or for the failed logins of one address."""

SOURCES_MAX = 64
"""Sources whose omitted records are counted separately in one window."""


class Source(NamedTuple):
    """Who causes records of one kind. Only a caller who has not logged in has an ``address``."""

    kind: str
    uid: int = NOBODY
    gid: int = NOBODY
    name: str = ""
    address: str = ""


class Rates:
    """Each kind has its own limits, so a flood of refusals cannot hide the read of a secret."""

    def __init__(self) -> None:
        self._ends = 0.0
        self._counts: Counter[object] = Counter()
        self._left_out: Counter[Source] = Counter()

    def admit(self, source: Source) -> bool:
        """Count one audit record of ``source``, and return True if it may be written.

        Each kind of record has limits per time window: in total, per group, and per user or
        address. A record beyond a limit is counted as left out.
        """
        limits: dict[object, int] = {
            source.kind: NOTES_MAX,
            (source.kind, source.uid, source.address): NOTES_EACH,
        }
        if source.gid != NOBODY:
            limits[source.kind, source.gid] = NOTES_OF_GROUP
        if all(self._counts[key] < most for key, most in limits.items()):
            self._counts.update(limits.keys())
            return True
        is_counted = source in self._left_out or len(self._left_out) < SOURCES_MAX
        self._left_out[source if is_counted else Source(source.kind)] += 1
        return False

    def advance(self, now: float) -> Counter[Source]:
        """Start a new time window if the current one has ended.

        Return how many records of each source were left out in the ended window; empty if it
        continues.
        """
        if now < self._ends:
            return Counter()
        ended = self._left_out
        self._left_out = Counter()
        self._ends = now + WINDOW_SECONDS
        self._counts = Counter()
        return ended
