"""The two rules of availability, and the client that tests them, for the simulator and chaos.

The limits are the manual's, and not taken from the source.
"""

import asyncio
from collections.abc import Callable, Iterable, Iterator, Mapping
from itertools import combinations, cycle

from proof.chaos.clients import DOCUMENT_TYPE, Calls
from proof.linearizability import Outcome

WRITES_GO_ON = "writes go on while a majority can sync and talk"
OUTAGE_IS_REPORTED = "a zone that refuses writes reports a problem"

SYNC_SECONDS_MAX = 3.0
"""The slowest sync that a zone with default timers must tolerate."""

REPORT_SECONDS = 15.0

RESUME_SECONDS = 10.0
RESUME_SYNCS = 12
"""Writes resume within ``RESUME_SECONDS`` plus this many syncs.

That allows for a split vote, an election, the leader's first entry and the write, each of which may
have to wait for an earlier sync.
"""

WRITE_EVERY_SECONDS = 0.5
MAX_WAIT_SECONDS = 30.0
"""The timeout that the caller of ``keep_writing`` needs, so that it sees slow writes succeed."""


def resume_seconds(sync_seconds: float) -> float:
    """Return the longest allowed pause of writes, given the duration of a sync."""
    return RESUME_SECONDS + RESUME_SYNCS * sync_seconds


def majorities(
    working: Iterable[str], servers: int, can_talk: Callable[[str, str], bool]
) -> Iterator[tuple[str, ...]]:
    """Yield each smallest majority of working servers that can all talk to each other."""
    for group in combinations(sorted(working), servers // 2 + 1):
        if all(can_talk(*pair) for pair in combinations(group, 2)):
            yield group


class Availability:
    """Judges a zone by its acknowledged writes and reported problems.

    Attributes:
        written_at: when the last write was acknowledged.
    """

    def __init__(self, now: Callable[[], float]) -> None:
        self._now = now
        self.written_at = self._disturbed_at = now()
        self._allowed_seconds = 0.0
        self._silent_since: dict[str, float] = {}

    async def keep_writing(self, caller: Calls) -> None:
        """Write through each server in turn, without waiting for answers, until cancelled."""

        async def write(endpoint: str) -> None:
            call = ("one.document.allocate", 'NAME="availability"', DOCUMENT_TYPE)
            if (await caller.call(endpoint, *call)).outcome is Outcome.OK:
                self.note_write()

        writes: list[asyncio.Task[None]] = []
        try:
            for endpoint in cycle(caller.endpoints):
                writes = [task for task in writes if not task.done()]
                writes.append(asyncio.create_task(write(endpoint)))
                await asyncio.sleep(WRITE_EVERY_SECONDS)
        finally:
            for task in writes:
                task.cancel()

    def note_write(self) -> None:
        self.written_at = self._now()
        self._allowed_seconds = 0.0

    def note_fault(self) -> None:
        """Restart the deadline for writes, because a new fault may need a new election."""
        self._disturbed_at = self._now()

    def judge(
        self, sync_seconds: float | None, reports: Mapping[str, bool]
    ) -> Iterator[tuple[str, str]]:
        """Record one observation, and yield each broken rule with its evidence.

        Args:
            sync_seconds: the longest sync of a working server; None if no majority works.
            reports: for each running server, whether it lists a problem.
        """
        now = self._now()
        if sync_seconds is None:
            self._disturbed_at = now
        else:
            # A disk that has just healed must not shorten a deadline that is already running.
            self._allowed_seconds = max(self._allowed_seconds, resume_seconds(sync_seconds))
            if now - max(self.written_at, self._disturbed_at) > self._allowed_seconds:
                yield WRITES_GO_ON, f"none succeeded for {self._allowed_seconds:.1f} s"
        self._silent_since = {
            name: self._silent_since.get(name, now) for name in reports if not reports[name]
        }
        for name, since in self._silent_since.items():
            if now - max(self.written_at, since) > REPORT_SECONDS:
                yield OUTAGE_IS_REPORTED, f"{name} listed none for {REPORT_SECONDS:g} s"
