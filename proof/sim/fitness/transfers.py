"""The rules of automatic transfers. The limits are the manual's, and not taken from the source."""

from collections.abc import Callable, Collection
from functools import partial
from typing import NamedTuple

from oned.model.tables import kept_leader
from oned.node import Node
from oned.raft.types import ServerId
from proof.sim.faults import DRIFT
from proof.sim.machine import Machine
from proof.sim.trial import Trial

HAND_OVER_SECONDS = 10.0
MOVES_MAX = 3
WINDOW_SECONDS = 600.0

QUIET_SECONDS = 12.0
"""A zone that begins no transfer for so long has come to rest."""


class Transfer(NamedTuple):
    at: float
    term: int
    to: str
    faults: frozenset[str]


def _faults(node: Node) -> frozenset[str]:
    """The leader's impairments. Losing some hosts and losing all of them is one fault."""
    (own,) = (it for it in node.overview().servers if it.leads)
    found = (it.name for it in own.impairments if it.severity != "notice")
    return frozenset(name.removeprefix("no_") for name in found)


class Transfers:
    """Watches the automatic transfers of a zone whose servers have not started yet.

    Attributes:
        begun: all attempts.
        on_begin: is called at each.
    """

    def __init__(self, trial: Trial) -> None:
        self._trial, self._world = trial, trial.world
        self.begun: list[Transfer] = []
        self.on_begin: Callable[[], None] = lambda: None
        for machine in self._world.machines.values():
            machine.on_start = partial(self._watch, machine)

    def _watch(self, machine: Machine, node: Node) -> None:
        transfer = node.fitness._transfer

        async def watched(to: ServerId) -> bool:
            member = node.core.configuration.get(to)
            assert member is not None
            self._check(machine, node, self._world.machines[member.name])
            now = self._world.agenda.now
            self.begun.append(Transfer(now, node.core.term, member.name, _faults(node)))
            self.on_begin()
            return await transfer(to)

        node.fitness._transfer = watched

    def _check(self, leader: Machine, node: Node, to: Machine) -> None:
        world, what = self._world, f"{leader.name} hands over to {to.name}"
        world.note(what)
        if not leader.config.raft.auto_transfer:
            world.rules.broken("transfers can be turned off", what)
        if kept_leader.despite(node.store, node.core.server_id) == ("all",):
            world.rules.broken("a kept leader stays", what)
        since = world.agenda.now - WINDOW_SECONDS / (1 + DRIFT)
        moves = [it for it in self.moves() if it.at > since]
        if all(sum(fault in it.faults for it in moves) >= MOVES_MAX for fault in _faults(node)):
            world.rules.broken("at most three transfers in ten minutes", f"{what} after {moves}")

    def moves(self) -> list[Transfer]:
        """The attempts that have succeeded."""
        leaders = self._world.rules.ledger.leaders
        return [it for it in self.begun if leaders.get(it.term + 1) == it.to]

    @property
    def left(self) -> int:
        """How many more the zone may attempt now, even if all had one cause."""
        since = self._world.agenda.now - WINDOW_SECONDS / (1 - DRIFT)
        return MOVES_MAX - sum(it.at > since for it in self.begun)

    def until_another_leads(
        self, impaired: Collection[Machine], seconds: float = HAND_OVER_SECONDS
    ) -> None:
        trial = self._trial
        trial.wait(
            seconds,
            lambda: trial.has_leader() and trial.leader() not in impaired,
            "a fit server leads",
        )

    def expect_none(self, rule: str, seconds: float = QUIET_SECONDS) -> None:
        before = len(self.begun)
        if self._world.run(seconds, lambda: len(self.begun) > before):
            self._world.rules.broken(rule, f"leadership goes to {self.begun[-1].to}")


def partitioned(trial: Trial) -> set[Machine]:
    """The servers at the ends of a cut between peers."""
    machines = trial.world.machines
    cuts = [pair for pair in trial.world.network.cut if set(pair) <= machines.keys()]
    return {machines[name] for pair in cuts for name in pair}
