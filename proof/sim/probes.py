"""A simulated server's probes: the shipped ones of CPU and disk, and one of its link to clients."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from typing_extensions import override

from oned.fitness import pace
from oned.fitness.impairments import ADDRESS, Finding
from oned.fitness.probe import Probe
from proof.sim.network import CLIENTS

if TYPE_CHECKING:
    from proof.sim.machine import Machine

JITTER_SECONDS = 0.0005
"""The most by which a healthy machine wakes a timer late."""


def of(machine: Machine) -> list[Probe[Any]]:
    return [_Cpu(machine), _Disk(machine), _ClientLink(machine)]


class _Cpu(pace.CpuProbe):
    def __init__(self, machine: Machine) -> None:
        super().__init__(machine.loop.time)
        self._machine = machine

    @override
    async def run(self) -> None:
        self._set_timer()

    def _set_timer(self) -> None:
        """Callbacks need half as many events as a coroutine that sleeps."""
        loop, chance = self._machine.loop, self._machine.world.chance("probes")
        seconds = pace.WAKE_SECONDS * (0.5 + chance.random())
        due = loop.time() + seconds

        def wake() -> None:
            late = loop.time() - due + JITTER_SECONDS * chance.random()
            self.woke(late, seconds + late if self._machine.is_busy else 0.0)
            self._set_timer()

        loop.call_at(due, wake)


class _Disk(pace.DiskProbe):
    def __init__(self, machine: Machine) -> None:
        super().__init__(machine.loop.time)
        self._disk, self._chance = machine.disk, machine.world.chance("probes")

    @override
    async def run(self) -> None:
        while True:
            self.begin()
            await asyncio.sleep(self._disk.sync_seconds * (0.5 + self._chance.random()))
            await asyncio.sleep(self.end())


class _ClientLink(Probe[None]):
    """Stands for the probe of the floating IP's interface."""

    name = "address"

    def __init__(self, machine: Machine) -> None:
        self._machine = machine

    @override
    def judge(self, peers: Mapping[str, None]) -> Iterator[Finding]:
        if not self._machine.world.network.passes(self._machine.name, CLIENTS):
            yield ADDRESS.found("has no link to its clients")
