"""Applies the rules of ``proof.availability`` to the true state of a world."""

import math

from oned.fitness.problem_list import NOTICE, standing
from oned.node import Node
from proof.availability import MAX_WAIT_SECONDS, SYNC_SECONDS_MAX, Availability, majorities
from proof.sim.clients import SimCaller
from proof.sim.machine import Machine
from proof.sim.network import CLIENTS
from proof.sim.trial import Trial
from proof.sim.world import SESSION

LOOK_SECONDS = 0.25


def problems(node: Node) -> list[str]:
    """Return the names of the standing problems for which ``onezone check`` would fail."""
    return [
        concern.name
        for concern in standing(node.overview())
        if concern.failover and concern.severity != NOTICE
    ]


def _longest_sync(machine: Machine) -> float:
    disk = machine.disk
    if disk.stuck or disk.full or disk.broken:
        return math.inf
    return round(disk.sync_seconds * (1 + disk.jitter), 6)


class Watch:
    """Writes to a zone and judges it, from ``start`` to ``stop``."""

    def __init__(self, trial: Trial) -> None:
        self._trial = trial
        self._world = trial.world
        self._faults = 0

    def start(self) -> None:
        self.availability = Availability(lambda: self._world.agenda.now)
        caller = SimCaller(self._world, SESSION, MAX_WAIT_SECONDS)
        self._writer = self._world.outside.create_task(self.availability.keep_writing(caller))
        self._look()

    def expect_no_problem(self, rule: str) -> None:
        for machine, node in self._world.nodes():
            if names := problems(node):
                self._world.rules.broken(rule, f"{machine.name} lists {' '.join(names)}")

    def stop(self) -> None:
        self._writer.cancel()

    def _look(self) -> None:
        if self._writer.done():
            return
        if self._faults != self._trial.faults.total():
            self._faults = self._trial.faults.total()
            self.availability.note_fault()
        running = {
            machine: node
            for machine, node in self._world.nodes()
            if not machine.stopping and (machine.limp or not machine.loop.paused)
        }
        reports = {machine.name: self._reports(node) for machine, node in running.items()}
        for rule, text in self.availability.judge(self._sync_seconds(running), reports):
            self._world.rules.broken(rule, f"{text}; {self._trial.describe()}")
        self._world.later(LOOK_SECONDS, self._look)

    def _reports(self, node: Node) -> bool:
        """Whether a server explains an outage. "Slow" does so only while all syncs still end."""
        syncs = map(_longest_sync, self._world.machines.values())
        if SYNC_SECONDS_MAX < max(syncs) < math.inf:
            if any(concern.name == "disks_slow" for concern in standing(node.overview())):
                return True
        return bool(problems(node))

    def _sync_seconds(self, running: dict[Machine, Node]) -> float | None:
        """Return the longest sync of a working server, or None if clients reach no majority."""
        working = {
            machine.name: _longest_sync(machine)
            for machine, node in running.items()
            if _longest_sync(machine) <= SYNC_SECONDS_MAX and _votes(machine, node)
        }
        for group in majorities(working, len(self._world.machines), self._can_talk):
            if any(self._can_talk(name, CLIENTS) for name in group):
                return max(working.values())
        return None

    def _can_talk(self, one: str, other: str) -> bool:
        network = self._world.network
        return network.passes(one, other) and not {(one, other), (other, one)} & network.refused


def _votes(machine: Machine, node: Node) -> bool:
    """Whether a server is a voter, and still has the data that it voted with."""
    disk = machine.disk
    return node.core.server_id in node.core.voters and not (disk.rotten or disk.forgetful)
