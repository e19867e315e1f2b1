"""Builds the list of standing problems, the zone's current faults, from the servers' reports.

A *fitness view* is one server's ``Overview`` of all members. A ``Concern`` is one entry of the
list.
"""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import replace

from oned.fitness import problems, remedies
from oned.fitness.choice import EVERYTHING
from oned.fitness.impairments import DATABASE, PEERS, listed
from oned.fitness.overview import Overview, Server, State
from oned.fitness.problems import Concern
from oned.manual import cite

NOTICE = "notice"
DEGRADED = "degraded"
CRITICAL = "critical"

_VOTERS_FOR_FAILOVER = 3


def standing(*views: Overview) -> list[Concern]:
    """Return the zone's standing problems: those of each server, and then the zone's own.

    One server's view is enough. Further views add the problems of servers that the first cannot
    reach.
    """
    zone = combine(views)
    leader = leader_of(zone)
    concerns: list[Concern] = []
    running = {view.server for view in views}
    for server in zone.servers:
        own = [*of_membership(server, runs=server.name in running), *of_fitness(server)]
        concerns += own if leader in (None, server) else map(_of_follower, own)
        concerns += [concern for concern in server.problems if concern.server]
    concerns += [*of_leadership(zone, views), *of_quorum(zone), *_of_zone(zone)]
    installation = zone.installation
    fitted = (
        replace(
            concern, remedy=remedies.fit(concern.name, concern.remedy, installation, concern.server)
        )
        for concern in concerns
    )
    return list(dict.fromkeys(fitted))


def _of_follower(concern: Concern) -> Concern:
    """Return a follower's concern as at most degraded: an impaired server is no worse than none.

    What it means for the zone is listed as ``quorum`` or ``no_successor``.
    """
    return replace(concern, severity=DEGRADED) if concern.severity == CRITICAL else concern


def _of_zone(zone: Overview) -> list[Concern]:
    """Return the problems of the whole zone that the reachable servers report.

    Each kind of problem is taken from only one server: the leader, if it reports it.
    """
    reporters: dict[str, str] = {}
    concerns = [
        concern
        for server in sorted(zone.servers, key=lambda server: not server.leads)
        if server.state is not State.UNREACHABLE  # Its tables may be old.
        for concern in server.problems
        if not concern.server and reporters.setdefault(concern.name, server.name) == server.name
    ]
    return sorted(concerns, key=lambda concern: concern.name)


def combine(views: Sequence[Overview]) -> Overview:
    """Return the first view, with each server's problems filled in from the other views.

    What a server reports about itself is preferred. A server that is unreachable in the first view,
    but has a view of its own, is running but cut off: it gets its own problems and impairments, and
    stays marked as unreachable. One that cannot write its database is only impaired: that is why it
    is silent, since a server that starts on a full disk calls no peer.
    """
    own = {
        server.name: server
        for view in views
        for server in view.servers
        if server.name == view.server
    }

    def completed(server: Server) -> Server:
        """Return ``server`` with the problems from its own view, if it has given one.

        For an unreachable server, that view also supplies its impairments and contacts.
        """
        if (itself := own.get(server.name)) is None:
            return server
        if server.state is not State.UNREACHABLE:
            return replace(server, problems=itself.problems)
        if _has(itself, DATABASE.name) and not _can_write(itself):
            return replace(itself, voter=server.voter, leads=False, hears=None)
        return replace(itself, voter=server.voter, leads=server.leads, state=server.state)

    servers = tuple(map(completed, views[0].servers))
    return replace(views[0], servers=servers)


def leader_of(zone: Overview) -> Server | None:
    """Return the server that leads and is reachable, or None."""
    return next((it for it in zone.servers if it.leads and it.state is not State.UNREACHABLE), None)


def of_membership(server: Server, *, runs: bool = False) -> Iterator[Concern]:
    """Yield a concern if a server cannot take over because it is unreachable or a learner.

    ``runs`` says that the server has given its own view.
    """
    name = server.name
    if server.state is State.UNREACHABLE and runs:
        remedy = (
            "Check the route and the firewall on its peer port, and read its log. Upgrade it if its"
            " release is older than the others'."
        )
        yield problems.UNREACHABLE.concern(
            f"{name} runs, but is cut off", server=name, remedy=remedy
        )
    elif server.state is State.UNREACHABLE:
        yield problems.UNREACHABLE.concern(f"{name} is down, fenced or cut off", server=name)
    elif not server.voter:
        text = f"{name} is a learner: it cannot vote or lead until it has caught up"
        yield problems.LEARNER.concern(text, server=name)


def of_fitness(server: Server) -> Iterator[Concern]:
    """Yield a concern for each impairment of a server."""
    name = server.name
    for impairment in server.impairments:
        yield Concern(
            name,
            impairment.name,
            impairment.severity,
            f"{name} {impairment.detail}",
            impairment.remedy,
        )


def of_leadership(zone: Overview, views: Sequence[Overview]) -> Iterator[Concern]:
    """Yield a concern for each obstacle to an automatic transfer of leadership.

    These are an impaired leader that stays, impairments that an administrator has accepted, and
    transfers that are turned off.
    """
    leader = leader_of(zone)
    others = [server for server in zone.servers if server.voter and server is not leader]
    if leader and others and zone.leader_stays and leader.state is State.IMPAIRED:
        text = f"{leader.name} is impaired, but still leads: {zone.leader_stays}"
        yield problems.STAYS.concern(text, server=leader.name)
    for kept in (server for server in zone.servers if server.despite):
        accepted = "any impairment" if EVERYTHING in kept.despite else ", ".join(kept.despite)
        text = f"An administrator lets {kept.name} lead despite {accepted}"
        yield problems.KEPT.concern(text, server=kept.name)
    off = {view.server for view in views if not view.auto_transfer}
    off |= {server.name for server in zone.servers if not server.auto_transfer}
    if len(zone.servers) > 1 and off:
        text = f"Automatic transfers are turned off on {listed(off)}: an impaired leader stays"
        yield problems.TRANSFERS_OFF.concern(text)


def of_quorum(zone: Overview) -> Iterator[Concern]:
    """Yield concerns if the zone lacks a quorum or a leader, or would not survive a failover.

    A zone that was meant to have fewer than three servers gets only the notice ``size``.
    """
    leader = leader_of(zone)
    if leader and any(concern.name == problems.WRITES_STALLED.name for concern in leader.problems):
        return  # The leader has seen what follows from the votes.
    voters = [server for server in zone.servers if server.voter]
    writers = [server for server in voters if _can_write(server)]
    able = [server for server in writers if _is_heard(server, zone)]
    absent = [server.name for server in voters if server not in able]
    needed = len(voters) // 2 + 1
    counted = (
        f"{len(able)} of {len(voters)} voters can vote, and a quorum needs {needed}"
        " (voters are the servers that elect the leader)"
    )
    missing = [server.name for server in writers if server not in able]
    unable = [server.name for server in voters if server not in writers]
    steps = ((unable, "Make the database writable on {}."), (missing, "Bring back {}."))
    remedy = " ".join(step.format(listed(names)) for names, step in steps if names)
    # Raft deposes a leader that no majority answers, so a leader disproves missing reports.
    if absent and len(writers if leader else able) < needed:
        if missing:
            remedy += f" If they are lost, see {cite('recover-from-a-disaster')}."
        yield problems.NO_QUORUM.concern(f"The zone refuses changes: {counted}", remedy=remedy)
        return
    if leader is None:
        yield problems.NO_LEADER.concern("The zone has no leader")
    if absent and len(able) <= needed:
        yield problems.QUORUM.concern(f"One more failure stops the zone: {counted}", remedy=remedy)
    elif 0 < len(voters) < _VOTERS_FOR_FAILOVER <= len(zone.servers):
        learners = listed(server.name for server in zone.servers if not server.voter)
        text = (
            f"One more failure stops the zone: {len(voters)} of {len(zone.servers)} servers"
            " can vote"
        )
        yield problems.QUORUM.concern(text, remedy=f"Let {learners} run and catch up.")
    else:
        yield from _of_size(len(voters))
        if leader and (others := [server for server in able if server is not leader]):
            yield from _of_succession(leader, others, min(needed, len(others)))


def _of_size(voters: int) -> Iterator[Concern]:
    """Yield a notice if so many voters are too few for a failover."""
    if 0 < voters < _VOTERS_FOR_FAILOVER:
        yield problems.SIZE.concern(
            "The zone has one voter, so there is no failover: it stops when that server does"
            if voters == 1
            else "The zone has two voters, and a quorum needs both: it stops when either does"
        )


def _of_succession(leader: Server, others: Collection[Server], needed: int) -> Iterator[Concern]:
    """Yield ``no_successor`` unless one of ``others`` could be elected, and then serve clients.

    ``others`` are the followers that can vote, and an election takes ``needed`` of their votes.
    Only a critical impairment keeps a server from serving.
    """
    electable = [
        server
        for server in others
        if sum(_has_contact(server, voter) for voter in others) >= needed
    ]
    if not electable:
        text = f"No server could be elected without {leader.name}: too few reach each other"
        remedy = f"Repair the network between {listed(server.name for server in others)}."
        yield problems.NO_SUCCESSOR.concern(text, remedy=remedy)
    elif all(any(it.severity == CRITICAL for it in server.impairments) for server in electable):
        text = f"No fit server could take over from {leader.name}"
        remedy = f"Repair {listed(server.name for server in electable)}."
        yield problems.NO_SUCCESSOR.concern(text, remedy=remedy)


def _can_write(server: Server) -> bool:
    """Return False if a server is known to be unable to store a vote or an entry."""
    return server.can_write is not False


def _is_heard(server: Server, zone: Overview) -> bool:
    """Return True if a server is reachable, or a reachable one has contact with it."""
    return any(
        witness is server or server.name in (witness.hears or ())
        for witness in zone.servers
        if witness.state is not State.UNREACHABLE
    )


def _has_contact(one: Server, other: Server) -> bool:
    """Return True unless one of two running servers has lastingly lost the other."""
    return one is other or not any(
        _has(server, PEERS.name) and server.hears is not None and peer.name not in server.hears
        for server, peer in ((one, other), (other, one))
    )


def _has(server: Server, impairment: str) -> bool:
    """Return True if a server has the impairment with this name."""
    return any(shown.name == impairment for shown in server.impairments)
