"""What would go wrong in the next failover, as ``onezone check`` and the console tell it."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from oned.fitness.choice import EVERYTHING
from oned.fitness.impairments import DATABASE, listed
from oned.fitness.overview import Overview, Server, State

NOTICE, DEGRADED, CRITICAL = "notice", "degraded", "critical"

_VOTERS_FOR_FAILOVER = 3


@dataclass(frozen=True, slots=True)
class Concern:
    """A problem, or with the severity ``NOTICE`` something that may well be intended.

    Attributes:
        server: empty if it is about the whole zone.
        name: an impairment's, or another word that scripts can rely on.
        text: a sentence without its full stop.
    """

    server: str
    name: str
    severity: str
    text: str
    remedy: str


def combine(views: Sequence[Overview]) -> Overview:
    """Return the first view, completed by what the servers that it lacks say of themselves.

    Such a server stays unreachable: it runs, but is cut off.
    """
    own = {it.name: it for view in views for it in view.servers if it.name == view.server}
    servers = tuple(
        replace(it, impairments=own[it.name].impairments)
        if it.state is State.UNREACHABLE and it.name in own
        else it
        for it in views[0].servers
    )
    return replace(views[0], servers=servers)


def leader_of(zone: Overview) -> Server | None:
    return next((it for it in zone.servers if it.leads and it.state is not State.UNREACHABLE), None)


def of_membership(server: Server, *, seen_by: str) -> Iterator[Concern]:
    """Yield why a server could not take over, whatever its fitness."""
    name = server.name
    if server.state is State.UNREACHABLE:
        text = f"{name} is down, fenced or cut off: {seen_by} has no contact with it"
        remedy = "Start it, lift its fence, or repair the network. If it is lost, replace it."
        yield Concern(name, "unreachable", DEGRADED, text, remedy)
    elif not server.voter:
        text = f"{name} is a learner: it cannot vote or lead until it has caught up"
        yield Concern(name, "learner", DEGRADED, text, "Wait. If this lasts, read its log.")


def of_fitness(server: Server) -> Iterator[Concern]:
    name = server.name
    for each in server.impairments:
        yield Concern(name, each.name, each.severity, f"{name} {each.detail}", each.remedy)
    if server.state is State.UNKNOWN:
        text = f"{name} runs a release that reports no fitness, and gets no automatic transfer"
        yield Concern(name, "unknown", NOTICE, text, "Finish the upgrade.")


def of_leadership(zone: Overview, views: Sequence[Overview]) -> Iterator[Concern]:
    """Yield what keeps the leader from handing over, now or when it becomes impaired."""
    leader = leader_of(zone)
    others = [it for it in zone.servers if it.voter and it is not leader]
    if leader and others and zone.leader_stays and leader.state is State.IMPAIRED:
        text = f"{leader.name} is impaired, but still leads: {zone.leader_stays}"
        remedy = "Repair it, or choose another leader with 'onezone server-promote'."
        yield Concern(leader.name, "stays", DEGRADED, text, remedy)
    if leader and others and not any(it.state in {State.FIT, State.UNKNOWN} for it in others):
        text = f"No fit server could take over from {leader.name}"
        remedy = f"Repair {listed(it.name for it in others)}."
        yield Concern("", "no_successor", CRITICAL, text, remedy)
    for kept in (it for it in zone.servers if it.despite):
        accepted = "any impairment" if EVERYTHING in kept.despite else ", ".join(kept.despite)
        text = f"An administrator lets {kept.name} lead despite {accepted}"
        remedy = "When that is no longer needed, run 'onezone server-release'."
        yield Concern(kept.name, "kept", NOTICE, text, remedy)
    if len(zone.servers) > 1 and (off := {it.server for it in views if not it.auto_transfer}):
        text = f"Automatic transfers are turned off on {listed(off)}: an impaired leader stays"
        remedy = "To turn them on, remove RAFT/AUTO_TRANSFER from oned.conf, and restart."
        yield Concern("", "transfers_off", NOTICE, text, remedy)


def of_quorum(zone: Overview) -> Iterator[Concern]:
    """Yield whether the zone has a leader, and would have one after another failure."""
    voters = [it for it in zone.servers if it.voter]
    absent = [it.name for it in voters if not _votes(it)]
    up, needed = len(voters) - len(absent), len(voters) // 2 + 1
    counted = f"{up} of {len(voters)} voters can vote, and a quorum needs {needed}"
    remedy = f"Bring back {listed(absent)}."
    if absent and up < needed:
        remedy += " If they are lost, see docs/how-to/recover-from-lost-quorum.md."
        yield Concern("", "no_quorum", CRITICAL, f"The zone refuses changes: {counted}", remedy)
        return
    if leader_of(zone) is None:
        remedy = "An election takes seconds. If this lasts, read the servers' logs."
        yield Concern("", "no_leader", CRITICAL, "The zone has no leader", remedy)
    if absent and up == needed:
        yield Concern("", "quorum", CRITICAL, f"One more failure stops the zone: {counted}", remedy)
    elif 0 < len(voters) < _VOTERS_FOR_FAILOVER:
        text = (
            "The zone has one voter, so there is no failover: it stops when that server does"
            if len(voters) == 1
            else "The zone has two voters, and a quorum needs both: it stops when either does"
        )
        yield Concern("", "size", NOTICE, text, "For high availability, run three servers.")


def _votes(server: Server) -> bool:
    is_broken = any(it.name == DATABASE.name for it in server.impairments)
    return server.state is not State.UNREACHABLE and not is_broken
