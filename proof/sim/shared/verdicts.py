"""Compares the list of problems with what a failover then really does."""

import random
from functools import partial

from oned.fitness.problem_list import CRITICAL, standing
from proof.availability import resume_seconds
from proof.linearizability import Outcome
from proof.sim import faults
from proof.sim.fitness.faults import IMPAIRMENTS, jump_clock
from proof.sim.network import CLIENTS
from proof.sim.shared.faults import STRIKES
from proof.sim.shared.trial import SharedTrial

NO_FALSE_ALARM = "a zone that survives a failover lists no critical problem"
NO_MISSED_ALARM = "a zone that does not survive a failover lists a critical problem"
NO_LOST_QUORUM = "a zone that commits has a quorum"

SETTLE_SECONDS = 25.0
"""Until the probes have found the faults, and the leader has moved."""

SERVE_SECONDS = 3.0
_SLOWEST_SYNC_SECONDS = 0.3
_STEADY = {
    **IMPAIRMENTS,
    **{name: STRIKES[name] for name in ("silent-death", "hung-disk", "full-disk", "broken-disk")},
}
"""Faults whose effect on a failover does not depend on luck."""


def verdict_of_a_failover(trial: SharedTrial, chance: random.Random) -> None:
    """After up to four lasting faults, the leader dies. The list must have foretold the result."""
    world = trial.world
    if chance.random() < 0.2:
        date = chance.random()
        for machine in world.machines.values():
            jump_clock(trial, machine, random.Random(date))
    stops = []
    for kind in chance.choices(sorted(_STEADY), k=chance.randint(0, len(world.machines) - 1)):
        victim = faults.leader_or_any(trial, chance)
        world.note(f"{kind} of {victim.name} lasts")
        stops.append(_STEADY[kind](trial, victim, chance))
    trial.watch.stop()  # Its rules allow for one election after a fault, not for several.
    world.run(SETTLE_SECONDS)
    serves = partial(_serves, trial)
    works = serves(SERVE_SECONDS) or serves(SETTLE_SECONDS)
    world.run(SERVE_SECONDS)  # A disk's fault may show only after a write.
    critical = _critical(trial)
    if works and "no_quorum" in critical:
        world.rules.broken(NO_LOST_QUORUM, trial.describe())
    if works:
        leader = trial.leader()
        world.note(f"{leader.name} dies")
        leader.die()
        works = serves(resume_seconds(_SLOWEST_SYNC_SECONDS) + SETTLE_SECONDS)
    world.note(f"{'survives' if works else 'fails'}, and listed {critical}")
    if works and critical:
        world.rules.broken(NO_FALSE_ALARM, f"{' '.join(critical)}; {trial.describe()}")
    if not works and not critical:
        world.rules.broken(NO_MISSED_ALARM, trial.describe())
    for stop in filter(None, stops):
        stop()
    trial.heal()
    trial.watch.start()


def _critical(trial: SharedTrial) -> list[str]:
    """Return the critical problems as ``onezone check`` finds them: the leader's view first."""
    nodes = sorted(
        (node for _, node in trial.world.nodes()),
        key=lambda node: (-node.core.term, not node.core.is_leading),
    )
    concerns = standing(*(node.overview() for node in nodes))
    return [concern.name for concern in concerns if concern.severity == CRITICAL]


def _serves(trial: SharedTrial, seconds: float) -> bool:
    """Return True as soon as a leader that clients reach acknowledges a write."""
    world = trial.world
    allocations = trial.crowd.records.allocations
    before = len(allocations)

    def is_written() -> bool:
        return any(call.outcome is Outcome.OK for call in allocations[before:])

    for _ in range(round(seconds)):
        leader = world.leader()
        if leader and world.network.passes(leader.name, CLIENTS):
            trial.burst(leader, 1)
        if world.run(1.0, is_written):
            return True
    return False
