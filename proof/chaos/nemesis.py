"""Faults, each with a start and a stop, in an order drawn from a seed."""

import asyncio
import random
import signal
import time
from collections import Counter
from collections.abc import Callable, Sequence
from itertools import permutations
from typing import ClassVar

from lab.zonelab.trouble import Trouble
from lab.zonelab.zone import Zone
from oned.base.errors import OnedError
from proof.availability import SYNC_SECONDS_MAX
from proof.chaos import damage, watch
from proof.chaos.clients import Caller
from proof.chaos.fault import Fault, Unmet
from proof.chaos.impairments import IMPAIRMENTS
from proof.scope import Scope

HOLD_SECONDS = (0.5, 5.0)
HOLD_SYNCS = 2
"""A fault lasts this many of its syncs longer."""

CALM_SECONDS = (0.5, 3.0)
READY_SECONDS = 20.0
SLOW_SECONDS = (0.02, 0.3)
SLOW_DISK_MS = (20, int(SYNC_SECONDS_MAX * 1000))
DNS_FAILS_MS = (1, 10_000)
SMALL_ZONE = 3
HAND_OVERS = (3, 10)
CLOCK_STEP_SECONDS = 86_400


class Kill(Fault):
    name = "kill"
    stops_process = True

    async def start(self) -> str:
        self.signal(signal.SIGKILL)
        return "SIGKILL"


class KillLeader(Kill):
    name = "kill-leader"
    is_scoped = False

    async def choose_victims(self) -> None:
        self.victims = [await self.leader()]


class Pause(Fault):
    """Time passes, and the server resumes with stale state."""

    name = "pause"
    stops_process = True

    async def start(self) -> str:
        self.signal(signal.SIGSTOP)
        return "SIGSTOP"


class Partition(Fault):
    """Cuts the victims off from the rest, and also from each other unless they are a minority."""

    name = "partition"

    async def start(self) -> str:
        stay_together = self.scope is Scope.MINORITY
        for pair in permutations(self.zone.names, 2):
            hit = set(pair) & set(self.victims)
            if hit and not (stay_together and hit == set(pair)):
                self.zone.network.cut(*pair)
        return "together" if stay_together else "alone"


class OneWay(Fault):
    """Cuts the victims' outgoing or incoming traffic, or random directions."""

    name = "one-way"

    async def start(self) -> str:
        outgoing = [pair for pair in permutations(self.zone.names, 2) if pair[0] in self.victims]
        incoming = [(target, source) for source, target in outgoing]
        both = sorted({*outgoing, *incoming})
        cuts = self.random.choice((outgoing, incoming, self.random.sample(both, len(both) // 3)))
        for source, target in cuts:
            self.zone.network.cut(source, target)
        return " ".join(f"{source}>{target}" for source, target in cuts)


class Bridge(Fault):
    """Splits the zone into two halves that only one server connects."""

    name = "bridge"
    is_scoped = False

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
        self.zone.network.slow(seconds, self.victims)
        return f"{seconds * 1000:.0f} ms"


class RollingRestart(Fault):
    """Every server is stopped as an administrator does, and started again."""

    name = "rolling-restart"
    is_scoped = False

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
    is_scoped = False

    async def start(self) -> str:
        caller = Caller(self.zone.endpoints(), self.zone.session, trust=self.zone.trust)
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
    """Syncs suddenly take up to three seconds: all equally long, or jittering."""

    name = "slow-disk"
    needs_machine = True

    async def start(self) -> str:
        return self.slow_down(self.victims)

    def slow_down(self, names: Sequence[str]) -> str:
        slow_ms = self.random.choice((max(SLOW_DISK_MS), self.random.randint(*SLOW_DISK_MS)))
        jitter_ms = self.random.choice((0, slow_ms // 2))
        self.afflict(Trouble(slow_ms=slow_ms, jitter_ms=jitter_ms), names)
        return f"{slow_ms - jitter_ms} to {slow_ms} ms a sync"


class SlowElection(SlowDisk):
    """All disks become slow, and the victims are killed and started: a failover or a cold start."""

    name = "slow-election"

    async def start(self) -> str:
        slowness = self.slow_down(self.zone.names)
        await self.restart()
        return f"restarted, with {slowness} everywhere"


class FullDisk(Fault):
    """The database cannot grow."""

    name = "full-disk"
    needs_machine = stops_disk = True
    trouble: ClassVar[Trouble] = Trouble(full=True)

    async def start(self) -> str:
        self.afflict(self.trouble)
        return "cannot write"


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
    is_scoped = False
    stops_process = True

    async def start(self) -> str:
        if not await self.zone.is_whole(READY_SECONDS):
            return "left out, the zone is not whole"
        victim = self.random.choice([await self.leader(), *self.zone.names])
        self.victims = [victim]
        await self.zone.kill(victim)
        return damage.do(self.zone.database(victim), self.random)


class ClockStep(Fault):
    """The wall clocks jump by up to a day, together or each by its own step, and back."""

    name = "clock-step"
    needs_machine = True

    async def start(self) -> str:
        steps = [self.random.randint(-CLOCK_STEP_SECONDS, CLOCK_STEP_SECONDS) for _ in self.victims]
        steps = self.random.choice((steps, steps[:1] * len(steps)))
        for victim, step in zip(self.victims, steps, strict=True):
            self.zone.machines[victim].suffer(Trouble(ahead_seconds=step))
        return " ".join(f"{step:+d} s" for step in steps)


class DeadResolver(Fault):
    """Lookups fail, at once or after a timeout. The victims restart, and so lose their links."""

    name = "dead-resolver"
    needs_machine = True

    async def start(self) -> str:
        fails_ms = self.random.choice(DNS_FAILS_MS)
        self.afflict(Trouble(dns_fails_ms=fails_ms))
        await self.restart()
        return f"restarted, lookups fail after {fails_ms} ms"


class KillMariaDB(Fault):
    name = "kill-mariadb"
    needs_mariadb = True
    number: ClassVar[signal.Signals] = signal.SIGKILL

    async def start(self) -> str:
        for victim in self.victims:
            await asyncio.to_thread(self.zone.mariadb(victim).kill, self.number)
        return self.number.name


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
        SlowElection,
        FullDisk,
        BrokenDisk,
        StuckDisk,
        CorruptDatabase,
        ClockStep,
        DeadResolver,
        KillMariaDB,
        PauseMariaDB,
        *IMPAIRMENTS,
    )
}

DEFAULT_FAULTS = list(FAULTS)


def label(kind: type[Fault], scope: Scope | None) -> str:
    return f"{kind.name}/{scope}" if scope else kind.name


def plan_round(
    kinds: Sequence[type[Fault]], scopes: Sequence[Scope], servers: int, chance: random.Random
) -> list[tuple[type[Fault], Scope | None]]:
    """Return each kind once in each scope, and every kind before any comes again.

    Zones of three begin with one server and all, and larger zones with the other scopes, so that a
    run of both covers them soon.
    """
    early = (Scope.ONE, Scope.ALL) if servers <= SMALL_ZONE else (Scope.MINORITY, Scope.MAJORITY)
    passes: list[list[tuple[type[Fault], Scope | None]]] = [[] for _ in scopes]
    for kind in kinds:
        order = sorted(scopes, key=lambda scope: (scope not in early, chance.random()))
        for faults, scope in zip(passes, order if kind.is_scoped else [None], strict=False):
            faults.append((kind, scope))
    return [fault for faults in passes for fault in chance.sample(faults, len(faults))]


class Nemesis:
    """Injects random faults until stopped, and every kind once before it repeats any.

    Attributes:
        wrong: what the zone has failed to do about them.
        possible: the labels of all faults that can come.
    """

    def __init__(
        self,
        zone: Zone,
        faults: list[str],
        seed: int,
        say: Callable[[str], None],
        scopes: Sequence[Scope] = tuple(Scope),
    ) -> None:
        self._scopes = scopes
        self._zone = zone
        self._plan = random.Random(f"nemesis of {seed}")
        self._faults: list[type[Fault]] = []
        for name in faults:
            if FAULTS[name].needs_machine and not zone.machines:
                say(f"{name} is left out: there is no C compiler (cc) to build it with")
            elif FAULTS[name].needs_cables and not zone.cables:
                say(f"{name} is left out: it needs root and ip, for a network namespace")
            elif zone.databases or not FAULTS[name].needs_mariadb:
                self._faults.append(FAULTS[name])
        if not self._faults:
            raise OnedError("none of these faults is possible here: see --faults and --mariadb")
        self._say = say
        self.possible = frozenset(label(*fault) for fault in self._round())
        self.counts: Counter[str] = Counter()
        self.wrong: list[str] = []

    async def run(self, seconds: float) -> None:
        """Inject faults for this long. The caller heals the last one."""
        started = time.monotonic()
        end = started + seconds
        while True:
            for kind, scope in self._round():
                if time.monotonic() >= end:
                    return
                heading = f"{time.monotonic() - started:7.1f} s  term {await self._zone.term()}"
                self._say(f"{heading}  {await self.inject(kind, scope)}")
                if time.monotonic() >= end:
                    return
                await self._zone.heal()
                await asyncio.sleep(self._plan.uniform(*CALM_SECONDS))

    def _round(self) -> list[tuple[type[Fault], Scope | None]]:
        return plan_round(self._faults, self._scopes, len(self._zone.names), self._plan)

    async def inject(self, kind: type[Fault], scope: Scope | None) -> str:
        """Start a fault, and describe how the zone has coped or failed. The caller heals it."""
        # Seeded for each fault: its draws depend on the zone, and must not shift the next.
        fault = kind(self._zone, random.Random(self._plan.random()), scope)
        name = label(kind, scope)
        self.counts[name] += 1
        seconds = self._plan.uniform(*HOLD_SECONDS)
        began = time.monotonic()
        events = []
        try:
            await fault.choose_victims()
            events.append(await fault.start())
            events.append(await watch.hold(fault, seconds + HOLD_SYNCS * fault.sync_seconds))
        except Unmet as error:
            events.append("FAIL")
            self.wrong.append(f"{name}: {error}")
        finally:
            fault.release()
        subject = " ".join((name, *fault.victims))
        return f"{subject}: {'; '.join(events)}, {time.monotonic() - began:.1f} s"
