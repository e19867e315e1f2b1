"""The base of probes that repeat a check of their own server.

A fault of all servers, such as a switch that restarts or a file that is still being copied, begins
and ends on one after the other. That must not move the leader. So the first server to recover stays
impaired for a moment, and a leader can be told to check more often before it reports.
"""

import asyncio
import contextlib
import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import replace

from oned.base.background import until_tick
from oned.fitness.impairments import Finding, Impairment, Severity
from oned.fitness.probe import Probe

FAILURES = 2
"""This many checks in a row must find a fault."""

FAULTS_SHOWN = 4

LINGER_SECONDS = 4.0
"""How long a server that has recovered waits for peers that still have the fault.

With the time that a leader waits anyway, it still hands over within ten seconds.
"""


class Repeated[F](Probe[F]):
    """Runs ``check`` again and again.

    Attributes:
        failing: the names of the faults that this server has now.
    """

    impairment: Impairment
    pause_seconds = 1.0
    leader_failures = FAILURES + 1

    def __init__(
        self, leads: Callable[[], bool], now: Callable[[], float] = time.monotonic
    ) -> None:
        self.leads = leads
        self.now = now
        self.failing: tuple[str, ...] = ()
        self._counts: dict[str, int] = {}
        self._recent: dict[str, tuple[float, str]] = {}
        self._sooner = asyncio.Event()

    async def check(self) -> Mapping[str, str]:
        """Return a phrase for each fault, by a name that is the same on all servers."""
        raise NotImplementedError

    async def run(self) -> None:
        """Call ``step`` every ``pause_seconds``, or sooner after ``hurry``, until cancelled."""
        while True:
            self._sooner.clear()
            await self.step()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(until_tick(self.pause_seconds)):
                    await self._sooner.wait()

    async def step(self) -> None:
        """Run ``check`` once, and set ``failing`` to the faults found often enough in a row."""
        faults = await self.check()
        now = self.now()
        needed = self.leader_failures if self.leads() else FAILURES
        self._counts = {name: self._counts.get(name, 0) + 1 for name in faults}
        self.failing = tuple(name for name, count in self._counts.items() if count >= needed)
        recent = {
            name: sighting
            for name, sighting in self._recent.items()
            if now - sighting[0] < LINGER_SECONDS
        }
        self._recent = recent | {name: (now, faults[name]) for name in self.failing}

    def hurry(self) -> None:
        """Make the next check start without waiting for the pause."""
        self._sooner.set()

    def findings(self, peers: Sequence[Collection[str]], notice: str = "") -> Iterator[Finding]:
        """Yield at most one finding, which lists this server's faults.

        A fault that has just ended still counts while a peer has it. If all peers have these faults
        too, and one has more, the finding is lowered to a notice, which causes no change of leader.

        Args:
            peers: the names of each peer's current faults.
            notice: a text to report as a notice if there is no fault.
        """
        theirs = [set(failing) for failing in peers]
        open_faults = set(self.failing).union(*theirs)
        own = {name: text for name, (_, text) in self._recent.items() if name in open_faults}
        # Findings are compared by name, so a fault of all would hide that a peer has a further one.
        is_best = all(faults >= own.keys() for faults in theirs) and any(
            faults > own.keys() for faults in theirs
        )
        texts = [
            own[name]
            for name in sorted(own, key=lambda fault: all(fault in faults for faults in theirs))
        ]
        if len(texts) > FAULTS_SHOWN:
            texts[FAULTS_SHOWN:] = [f"and {len(texts) - FAULTS_SHOWN} more"]
        if detail := "; ".join(texts) or notice:
            finding = self.impairment.found(detail)
            yield (
                finding if own and not is_best else replace(finding, severity=int(Severity.NOTICE))
            )
