"""Decides what a long wait for the disk means: one stuck disk, or storage that is slow for all.

A leader steps down only for servers that have just shown that they sync faster. If there are none,
it keeps leading, and reports that writes have stalled.
"""

from collections import deque
from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from oned.fitness.pace import SYNC_SECONDS
from oned.raft.timing import NOT_YET

MAX_WAIT_SECONDS = 0.8
"""How long a leader waits for one sync before it compares its disk with its followers'."""

TIMES_SLOWER = 4
"""How much longer than its followers a leader must have waited. Equal disks vary by less."""

MEMORY_SECONDS = 10.0
"""How long a slow sync is remembered, so that the end of a shared fault causes no election."""

STALL_SECONDS = 10.0
"""A sync, or a log without progress, is reported after this time, whatever the peers do."""

REFUSE_SECONDS = 20.0
"""A leader whose log has made no progress for this long refuses further changes."""

EXPECTED_SECONDS_MAX = 5.0
"""The slowest sync for which elections and transfers wait."""


@dataclass(frozen=True, slots=True)
class Voter:
    """Another voter, as a leader sees it while it waits for its own disk.

    Attributes:
        has_log: it has synced every entry of the leader's log.
        gets_entries: it answers the leader and needs no snapshot, so its disk can be timed.
        hears: the servers with which it has contact.
    """

    name: str
    has_log: bool
    gets_entries: bool = True
    hears: Collection[str] = ()


def successors(others: Sequence[Voter]) -> list[str]:
    """Return the voters that have the whole log, and could be elected without the leader's vote.

    A candidate can count on the voters that have synced the whole log. It can also count on a voter
    that gets no entries from the leader, if the two are in contact.
    """
    needed = (len(others) + 1) // 2 + 1
    synced = [voter for voter in others if voter.has_log and voter.gets_entries]
    untimed = {voter.name for voter in others if not voter.gets_entries}
    return [
        voter.name
        for voter in synced
        if len(synced) + len(untimed.intersection(voter.hears)) >= needed
    ]


class Verdict(Enum):
    WAIT = auto()
    TEST = auto()
    """Append an empty entry, to see how fast the followers sync now."""
    STEP_DOWN = auto()


class DiskComparison:
    """Compares a leader's waits for its disk with the time that its followers need."""

    def __init__(self) -> None:
        self._began = NOT_YET
        self._tested_at: float | None = None
        self._followers_are_syncing = False
        self._recent: deque[tuple[float, float]] = deque()
        """When the followers needed how long, for each time that no later one has reached."""

    def judge(self, now: float, *, began: float, syncs: float, has_successor: bool) -> Verdict:
        """Return what a leader that is waiting for its disk should do next.

        The verdict is ``WAIT`` until the wait is much longer than the followers' syncs. Then it is
        ``TEST``: append an empty entry, because the followers may have synced just before a shared
        fault began. If they sync that entry quickly too, it is ``STEP_DOWN``. Call this repeatedly
        during the wait: it records how long the followers take.

        Args:
            now: the monotonic time.
            began: when the wait began.
            syncs: the size of the awaited work, as a multiple of one sync.
            has_successor: whether a follower has synced the whole log, and could be elected.
        """
        if began != self._began:
            self._began = began
            self._tested_at = None
            self._followers_are_syncing = False
        recent = self._recent
        while recent and now - recent[0][0] > MEMORY_SECONDS:
            recent.popleft()
        if self._followers_are_syncing or not has_successor:
            seconds = now - (began if self._tested_at is None else self._tested_at)
            while recent and recent[-1][1] <= seconds:
                recent.pop()
            recent.append((now, seconds))
        self._followers_are_syncing = not has_successor
        if not has_successor:
            return Verdict.WAIT
        slowest = recent[0][1] if recent else 0.0
        if now < began + syncs * max(MAX_WAIT_SECONDS, TIMES_SLOWER * slowest):
            self._tested_at = None
            return Verdict.WAIT
        if self._tested_at is None:
            self._tested_at = now
            self._followers_are_syncing = True
            return Verdict.TEST
        return Verdict.STEP_DOWN


def is_shared(sync_seconds: Iterable[float], *, voters: int) -> bool:
    """Return True if every majority has a very slow disk, given the voters' sync times.

    Another leader would then be no faster, and might not even get its votes.
    """
    return max(sorted(sync_seconds)[: voters // 2 + 1], default=0.0) >= MAX_WAIT_SECONDS


def expected_seconds(own: float, peers: Iterable[float], *, voters: int) -> float:
    """Return how long a sync takes on the fastest majority that includes this server.

    ``own`` and ``peers`` are sync times. The result is 0 if the sync is quick, and at most
    ``EXPECTED_SECONDS_MAX``.
    """
    seconds = max([own, *sorted(peers)[: voters // 2]])
    return min(seconds, EXPECTED_SECONDS_MAX) if seconds >= SYNC_SECONDS else 0.0
