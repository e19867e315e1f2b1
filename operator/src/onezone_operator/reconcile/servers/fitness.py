"""Reads the servers' fitness to lead, and chooses a successor by it.

The servers judge themselves, and an impaired leader hands over without the operator. Fitness
never delays a step: it only decides who goes first, and who leads next.
"""

from __future__ import annotations

from collections.abc import Collection
from dataclasses import replace

from onezone_operator.models.observed import Fitness, ObservedZone
from onezone_operator.models.onezonetask import OneZoneTask
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import BEST_SERVER, HandOver

KEEPING_LEVEL = 6
"""From this zone level on, a leader can be kept despite its impairments."""

RELEASED = "No leader is kept despite its impairments"

_EVERYTHING = "all"


def read_fitness(observed: ObservedZone, diagnosis: Diagnosis) -> dict[str, Fitness]:
    """Return each member's fitness as the leader sees it, completed by the member's own view."""
    found = {}
    for name in sorted(member.name for member in diagnosis.members):
        own = observed.reports.get(name)
        if own is not None and own.state == "fenced":
            own = None
        views = (it.fitness.servers for it in (diagnosis.leader, own) if it and it.fitness)
        untold = Fitness("unreachable" if own is None else "unknown")
        told = [view[name] for view in views if name in view] or [untold]
        found[name] = told[0]
        if told[0].state == "unreachable":
            found[name] = replace(told[0], impairments=told[-1].impairments)
    return found


def build_hand_over(
    task: OneZoneTask | None, observed: ObservedZone, diagnosis: Diagnosis
) -> HandOver:
    """Transfer leadership to the fittest follower.

    The leader chooses best, unless its release does not know that the followers' fitness differs.
    """
    leader = diagnosis.leader
    assert leader is not None
    ranks = _ranks_of_followers(observed, diagnosis)
    if leader.fitness is not None or len(set(ranks.values())) <= 1:
        return HandOver(task, leader.name, None, BEST_SERVER)
    fittest = min(
        (it for it in diagnosis.voters if it.name in ranks), key=lambda it: ranks[it.name]
    )
    return HandOver(task, leader.name, fittest.name, fittest.id)


def would_hand_back(observed: ObservedZone, diagnosis: Diagnosis) -> bool:
    """Whether the leader is fitter than every follower, so that a transfer may not last."""
    leader = diagnosis.leader
    assert leader is not None
    ranks = _ranks_of_followers(observed, diagnosis)
    if leader.fitness is None or not leader.fitness.is_automatic or not ranks:
        return False
    best = min(ranks.values())
    return best[0] > 0 and best > _rank(read_fitness(observed, diagnosis)[leader.name])


def can_keep(diagnosis: Diagnosis) -> bool:
    """Whether the zone can record that it keeps a leader."""
    level = diagnosis.leader.level if diagnosis.leader else None
    return level is not None and level.zone >= KEEPING_LEVEL


def find_objection(server: str, fitness: Fitness, despite: Collection[str]) -> str:
    """Return why a server should not be made the leader; empty if ``despite`` covers all of it."""
    accepted = despite or fitness.despite
    if _EVERYTHING in accepted or set(fitness.impairing) <= set(accepted):
        return ""
    # The advice comes first, because a task's message is cut off.
    return (
        f"{server} is impaired. To make it lead anyway, set despite (--despite) to"
        f" {','.join(fitness.impairing)}. {_describe(server, fitness)}"
    )


def qualify(leader: str, fitness: Fitness, *, is_asked_to_stay: bool) -> str:
    """Return what to add to "zone-1 leads" after a switchover; empty for a fit server."""
    if fitness.despite:
        return f", and is kept despite {', '.join(fitness.despite)}"
    if is_asked_to_stay:
        return f", but is not kept: that needs zone level {KEEPING_LEVEL}"
    return f", but is impaired: {_describe(leader, fitness)}" if fitness.impairing else ""


def _describe(server: str, fitness: Fitness) -> str:
    found = (it for it in fitness.impairments if it.name in fitness.impairing)
    return "; ".join(f"{server} {it.detail} ({it.name})" for it in found)


def _ranks_of_followers(observed: ObservedZone, diagnosis: Diagnosis) -> dict[str, tuple[int, int]]:
    assert diagnosis.leader is not None
    fitness = read_fitness(observed, diagnosis)
    followers = diagnosis.healthy - {diagnosis.leader.name}
    return {it.name: _rank(fitness[it.name]) for it in diagnosis.voters if it.name in followers}


def _rank(fitness: Fitness) -> tuple[int, int]:
    """Order servers as ``oned`` does: the fit ones, those of unknown fitness, the impaired."""
    if not fitness.impairing:
        return 0, int(fitness.state != "fit")
    is_critical = any(it.severity == "critical" for it in fitness.impairments)
    return 1 + is_critical, len(fitness.impairing)
