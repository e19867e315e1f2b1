"""Reads the servers' fitness to lead.

The servers detect their impairments themselves, and an impaired leader transfers leadership without
the operator, unless an administrator keeps it as the leader despite them. Fitness never delays a
step: it only decides which pod is replaced first, and whether a switchover is worthwhile.
"""

from collections.abc import Collection
from dataclasses import replace

from onezone_operator.models.observed import Fitness, ObservedZone
from onezone_operator.reconcile.quorum import Diagnosis

RELEASED = "No leader is kept despite its impairments"

_EVERYTHING = "all"


def read_fitness(observed: ObservedZone, diagnosis: Diagnosis) -> dict[str, Fitness]:
    """Return the fitness of each member by name, as the leader reports it or else the member
    itself.

    A member that the leader cannot reach gets the impairments from its own report. Without any
    report, its state is "unknown" or "unreachable".
    """
    by_server = {}
    for name in sorted(member.name for member in diagnosis.members):
        own = observed.reports.get(name)
        if own is not None and own.state == "fenced":
            own = None
        views = (
            report.fitness.servers
            for report in (diagnosis.leader, own)
            if report and report.fitness
        )
        fallback = Fitness("unreachable" if own is None else "unknown")
        reported = [view[name] for view in views if name in view] or [fallback]
        by_server[name] = reported[0]
        if reported[0].state == "unreachable":
            by_server[name] = replace(reported[0], impairments=reported[-1].impairments)
    return by_server


def would_hand_back(observed: ObservedZone, diagnosis: Diagnosis) -> bool:
    """Return True if a transfer of leadership might be undone automatically.

    That is so if automatic transfers are on, and all healthy voting followers are impaired and less
    fit than the leader.
    """
    leader = diagnosis.leader
    assert leader is not None
    ranks = _ranks_of_followers(observed, diagnosis)
    if leader.fitness is None or not leader.fitness.is_automatic or not ranks:
        return False
    best = min(ranks.values())
    return best[0] > 0 and best > _rank(read_fitness(observed, diagnosis)[leader.name])


def find_objection(server: str, fitness: Fitness, despite: Collection[str]) -> str:
    """Return a message that ``server`` is too impaired to lead, or "" if it may lead.

    It may lead if ``despite`` names all of ``fitness.impairing``, or contains "all". If ``despite``
    is empty, the impairments that an administrator accepted earlier (``fitness.despite``) are used.
    """
    accepted = despite or fitness.despite
    if _EVERYTHING in accepted or set(fitness.impairing) <= set(accepted):
        return ""
    # The advice comes first, because a task's message is cut off.
    return (
        f"{server} is impaired. To make it lead anyway, set despite (--despite) to"
        f" {','.join(fitness.impairing)}. {_describe(server, fitness)}"
    )


def qualify(leader: str, fitness: Fitness) -> str:
    """Return a clause to append to a message such as "zone-1 leads", or "" if none is needed.

    The clause says that the leader is kept despite impairments, or that it is impaired.
    """
    if fitness.despite:
        return f", and is kept despite {', '.join(fitness.despite)}"
    return f", but is impaired: {_describe(leader, fitness)}" if fitness.impairing else ""


def _describe(server: str, fitness: Fitness) -> str:
    """Return a text that lists the server's impairments, without mere notices."""
    serious = (
        impairment for impairment in fitness.impairments if impairment.name in fitness.impairing
    )
    return "; ".join(f"{server} {impairment.detail} ({impairment.name})" for impairment in serious)


def _ranks_of_followers(observed: ObservedZone, diagnosis: Diagnosis) -> dict[str, tuple[int, int]]:
    """Return the fitness rank of each healthy voting follower, by name. Lower is fitter."""
    assert diagnosis.leader is not None
    fitness = read_fitness(observed, diagnosis)
    followers = diagnosis.healthy - {diagnosis.leader.name}
    return {
        voter.name: _rank(fitness[voter.name])
        for voter in diagnosis.voters
        if voter.name in followers
    }


def _rank(fitness: Fitness) -> tuple[int, int]:
    """Return a sort key that orders servers as ``oned`` does: fit, unknown, impaired, critical."""
    if not fitness.impairing:
        return 0, int(fitness.state != "fit")
    is_critical = any(impairment.severity == "critical" for impairment in fitness.impairments)
    return (2 if is_critical else 1), len(fitness.impairing)
