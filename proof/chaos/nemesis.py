"""Faults, each with a start and a stop, in an order drawn from a seed."""

from __future__ import annotations

import asyncio
import random
import signal
import time
from collections import Counter
from collections.abc import Callable
from itertools import permutations
from typing import ClassVar

from lab.zonelab.trouble import Trouble
from lab.zonelab.zone import Zone
from oned.errors import OnedError
from proof.chaos import damage
from proof.chaos.clients import Caller
from proof.chaos.fault import Fault
from proof.chaos.impairments import IMPAIRMENTS, Unmet

HOLD_SECONDS = (0.5, 5.0)
CALM_SECONDS = (0.5, 3.0)
READY_SECONDS = 20.0
SLOW_SECONDS = (0.02, 0.3)
SLOW_DISK_MS = (20, 1500)
HAND_OVERS = (3, 10)
CLOCK_STEP_SECONDS = 86_400


class Kill(Fault):
    """SIGKILL for some servers, even for a majority."""

    name = "kill"

    async def start(self) -> str:
        victims = self.some(self.random.randint(1, len(self.zone.names)))
        for victim in victims:
            self.zone.signal(victim, signal.SIGKILL)
        return " ".join(victims)


class KillLeader(Fault):
    name = "kill-leader"

    async def start(self) -> str:
        victim = await self.leader()
        self.zone.signal(victim, signal.SIGKILL)
        return victim


class Pause(Fault):
    """SIGSTOP: time passes, and the server resumes with stale state."""

    name = "pause"

    async def start(self) -> str:
        victims = {await self.leader(), *self.some(self.minority)}
        if self.random.random() < 0.5:  # noqa: PLR2004 (a coin)
            victims = set(self.some(self.minority))
        for victim in victims:
            self.zone.signal(victim, signal.SIGSTOP)
        return " ".join(sorted(victims))


class Partition(Fault):
    """Isolates a minority, which includes the leader half of the time."""

    name = "partition"

    async def start(self) -> str:
        group = set(self.some(self.minority))
        if self.random.random() < 0.5:  # noqa: PLR2004 (a coin)
            group = {await self.leader(), *list(group)[1:]}
        for source, target in permutations(self.zone.names, 2):
            if (source in group) != (target in group):
                self.zone.network.cut(source, target)
        return f"{' '.join(sorted(group))} | the rest"


class OneWay(Fault):
    """Cuts one server's outgoing or incoming traffic, or random directions."""

    name = "one-way"

    async def start(self) -> str:
        victim = await self.leader()
        others = [name for name in self.zone.names if name != victim]
        match self.random.randrange(3):
            case 0:
                cuts = [(victim, other) for other in others]
            case 1:
                cuts = [(other, victim) for other in others]
            case _:
                pairs = list(permutations(self.zone.names, 2))
                cuts = self.random.sample(pairs, len(pairs) // 3)
        for source, target in cuts:
            self.zone.network.cut(source, target)
        return " ".join(f"{source}>{target}" for source, target in cuts)


class Bridge(Fault):
    """Splits the zone into two halves that only one server connects."""

    name = "bridge"

    async def start(self) -> str:
        bridge, *others = self.some(len(self.zone.names))
        half = set(others[: len(others) // 2])
        for source, target in permutations(others, 2):
            if (source in half) != (target in half):
                self.zone.network.cut(source, target)
        return f"{bridge} between {' '.join(sorted(half))} and the rest"


class SlowNetwork(Fault):
    name = "slow-network"

    async def start(self) -> str:
        seconds = self.random.uniform(*SLOW_SECONDS)
        self.zone.network.slow(seconds)
        return f"{seconds * 1000:.0f} ms"


class RollingRestart(Fault):
    """Every server is stopped as an administrator does, and started again."""

    name = "rolling-restart"

    async def start(self) -> str:
        order = self.some(len(self.zone.names))
        for name in order:
            await self.zone.stop(name)
            await self.zone.start(name)
            end = time.monotonic() + READY_SECONDS
            while time.monotonic() < end and not await self._follows(name):  # noqa: ASYNC110
                await asyncio.sleep(0.05)
        return " ".join(order)

    async def _follows(self, name: str) -> bool:
        status = await self.zone.status(name)
        return status is not None and status["leader_id"] >= 0


class Transfer(Fault):
    """Transfers leadership repeatedly, even to servers that cannot take over."""

    name = "transfer"

    async def start(self) -> str:
        caller = Caller(self.zone.endpoints(), self.zone.session)
        statuses = await self.zone.statuses()
        ids = [-1, *(status["server_id"] for status in statuses.values() if status)]
        told = Counter[str]()
        try:
            for _ in range(self.random.randint(*HAND_OVERS)):
                endpoint = self.random.choice(caller.endpoints)
                answer = await caller.call(
                    endpoint, "one.zone.transferleader", 0, self.random.choice(ids)
                )
                told[answer.outcome.name.lower()] += 1
        finally:
            await caller.close()
        return " ".join(f"{count} {outcome}" for outcome, count in sorted(told.items()))


class SlowDisk(Fault):
    """Every sync of some servers takes long."""

    name = "slow-disk"
    needs_machine = True

    async def start(self) -> str:
        victims = self.some(self.random.randint(1, len(self.zone.names)))
        trouble = Trouble(slow_ms=self.random.randint(*SLOW_DISK_MS))
        for victim in victims:
            self.zone.machines[victim].suffer(trouble)
        return f"{trouble.slow_ms} ms a sync, {' '.join(victims)}"


class FullDisk(Fault):
    """The leader's database, or that of a minority, cannot grow."""

    name = "full-disk"
    needs_machine = True
    trouble: ClassVar[Trouble] = Trouble(full=True)

    async def start(self) -> str:
        victims = {await self.leader(), *self.some(self.minority)[1:]}
        for victim in victims:
            self.zone.machines[victim].suffer(self.trouble)
        return " ".join(sorted(victims))


class BrokenDisk(FullDisk):
    """A sync fails."""

    name = "broken-disk"
    trouble = Trouble(broken=True)


class StuckDisk(FullDisk):
    """A sync does not return."""

    name = "stuck-disk"
    trouble = Trouble(stuck=True)


class CorruptDatabase(Fault):
    """Kills a server and damages its database, but never while an earlier victim has no vote."""

    name = "corrupt-database"

    async def start(self) -> str:
        if not await self.zone.is_whole(READY_SECONDS):
            return "left out, the zone is not whole"
        victim = self.random.choice([await self.leader(), *self.zone.names])
        await self.zone.kill(victim)
        return f"{victim}, {damage.do(self.zone.database(victim), self.random)}"


class ClockStep(Fault):
    """The wall clocks of some servers jump, by up to a day, and back."""

    name = "clock-step"
    needs_machine = True

    async def start(self) -> str:
        steps = {}
        for victim in self.some(self.random.randint(1, len(self.zone.names))):
            steps[victim] = self.random.randint(-CLOCK_STEP_SECONDS, CLOCK_STEP_SECONDS)
            self.zone.machines[victim].suffer(Trouble(ahead_seconds=steps[victim]))
        return " ".join(f"{victim} {step:+d} s" for victim, step in steps.items())


class KillMariaDB(Fault):
    """SIGKILL for the database of the leader, and of some others."""

    name = "kill-mariadb"
    needs_mariadb = True
    number: ClassVar[signal.Signals] = signal.SIGKILL

    async def start(self) -> str:
        victims = {await self.leader(), *self.some(self.random.randint(0, self.minority))}
        for victim in victims:
            await asyncio.to_thread(self.zone.mariadb(victim).kill, self.number)
        return " ".join(sorted(victims))


class PauseMariaDB(KillMariaDB):
    """A COMMIT gets no answer, and may take effect later."""

    name = "pause-mariadb"
    number = signal.SIGSTOP


FAULTS: dict[str, type[Fault]] = {
    fault.name: fault
    for fault in (
        Kill,
        KillLeader,
        Pause,
        Partition,
        OneWay,
        Bridge,
        SlowNetwork,
        RollingRestart,
        Transfer,
        SlowDisk,
        FullDisk,
        BrokenDisk,
        StuckDisk,
        CorruptDatabase,
        ClockStep,
        KillMariaDB,
        PauseMariaDB,
        *IMPAIRMENTS,
    )
}

DEFAULT_FAULTS = list(FAULTS)


class Nemesis:
    """Injects random faults until stopped, and every kind once before it repeats any.

    Attributes:
        wrong: what the zone has failed to do about impairments.
    """

    def __init__(
        self, zone: Zone, faults: list[str], seed: int, say: Callable[[str], None]
    ) -> None:
        self._zone = zone
        self._plan = random.Random(f"nemesis of {seed}")
        # Seeded for each fault: what one draws depends on the zone, and must not shift the next.
        self._random = random.Random()
        self._faults = []
        for name in faults:
            if FAULTS[name].needs_machine and not zone.machines:
                say(f"{name} is left out: there is no C compiler (cc) to build it with")
            elif FAULTS[name].needs_cables and not zone.cables:
                say(f"{name} is left out: it needs root and ip, for a network namespace")
            elif zone.databases or not FAULTS[name].needs_mariadb:
                self._faults.append(FAULTS[name](zone, self._random))
        if not self._faults:
            raise OnedError("none of these faults is possible here: see --faults and --mariadb")
        self._say = say
        self.counts: Counter[str] = Counter()
        self.wrong: list[str] = []

    async def run(self, seconds: float) -> None:
        """Inject faults for this long. The caller heals the last one."""
        try:
            await self._run(seconds)
        finally:
            for fault in self._faults:
                fault.release()

    async def _run(self, seconds: float) -> None:
        started = time.monotonic()
        end = started + seconds
        while time.monotonic() < end:
            for fault in self._plan.sample(self._faults, len(self._faults)):
                if time.monotonic() >= end:
                    return
                self._random.seed(self._plan.random())
                term = await self._zone.term()
                try:
                    did = await fault.start()
                except Unmet as error:
                    did = "FAIL"
                    self.wrong.append(f"{fault.name}: {error}")
                self.counts[fault.name] += 1
                hold = self._plan.uniform(*HOLD_SECONDS)
                at = time.monotonic() - started
                self._say(f"{at:7.1f} s  term {term}  {fault.name}: {did}, {hold:.1f} s")
                await asyncio.sleep(hold)
                if time.monotonic() >= end:
                    return
                await fault.stop()
                await asyncio.sleep(self._plan.uniform(*CALM_SECONDS))
