"""A simulated server's probes: the shipped ones of CPU and disk, and one of its link to clients."""

import asyncio
import random
from collections.abc import Iterator, Mapping
from typing import Any, Protocol, override

from oned.fitness import pace
from oned.fitness.impairments import ADDRESS, Finding
from oned.fitness.probe import Probe
from proof.sim.disk import Disk
from proof.sim.loop import STUCK_POLL_SECONDS, Loop
from proof.sim.network import CLIENTS, Network

JITTER_SECONDS = 0.0005
"""The most by which a healthy machine wakes a timer late."""


class Examined(Protocol):
    """A machine, as its probes see it."""

    name: str
    loop: Loop
    disk: Disk
    is_busy: bool


def of(machine: Examined, network: Network, chance: random.Random) -> list[Probe[Any]]:
    return [_Cpu(machine, chance), _Disk(machine, chance), _ClientLink(machine.name, network)]


class _Cpu(pace.CpuProbe):
    def __init__(self, machine: Examined, chance: random.Random) -> None:
        super().__init__(machine.loop.time)
        self._machine, self._chance = machine, chance

    @override
    async def run(self) -> None:
        self._set_timer()

    def _set_timer(self) -> None:
        """Callbacks need half as many events as a coroutine that sleeps."""
        loop, chance = self._machine.loop, self._chance
        seconds = pace.WAKE_SECONDS * (0.5 + chance.random())
        due = loop.time() + seconds

        def wake() -> None:
            late = loop.time() - due + JITTER_SECONDS * chance.random()
            self.woke(late, seconds + late if self._machine.is_busy else 0.0)
            self._set_timer()

        loop.call_at(due, wake)


class _Disk(pace.DiskProbe):
    def __init__(self, machine: Examined, chance: random.Random) -> None:
        super().__init__(machine.loop.time)
        self._disk, self._chance = machine.disk, chance

    @override
    async def run(self) -> None:
        while True:
            self.begin()
            await asyncio.sleep(self._disk.work_seconds(self._chance))
            while self._disk.stuck:  # noqa: ASYNC110 (as the loop polls it)
                await asyncio.sleep(STUCK_POLL_SECONDS)
            await asyncio.sleep(self.end())


class _ClientLink(Probe[None]):
    """Stands for the probe of the floating IP's interface."""

    name = "address"

    def __init__(self, server: str, network: Network) -> None:
        self._server, self._network = server, network

    @override
    def judge(self, peers: Mapping[str, None]) -> Iterator[Finding]:
        if not self._network.passes(self._server, CLIENTS):
            yield ADDRESS.found("has no link to its clients")
