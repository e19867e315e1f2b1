"""API methods that maintain a zone's servers: transfer leadership, restart, and hold the level.

OpenNebula has none of them. The level is the version of the stored formats, which rises after an
upgrade unless it is held. Writes wait during a transfer of leadership, so one that cannot succeed
immediately is refused before it begins.
"""

from oned.base.errors import NotLeader
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.data_migrations import PROGRESS
from oned.model.calls.draft import Draft
from oned.model.calls.effects import AllowRestart, TransferLeadership
from oned.model.calls.failures import Code, action_error, transient
from oned.model.calls.registry import Parameter, Registry, Type, Where, boolean, integer
from oned.model.pools import xml
from oned.model.tables import attributes, levels
from oned.model.zones import Zone
from oned.raft.types import Configuration, Follower, Role, ServerId
from oned.resources.zone import fitness

BEST = -1
"""In place of a server's ID: the fittest server that could take over at once."""

LAG_ENTRIES_MAX = 512
"""The entries in one request. Writes would wait while a server that lags more catches up."""

SILENCE_SECONDS_MAX = 2.0
"""A server that has been silent this long would not take over: heartbeats are far more frequent."""


_NEEDED = ("ADMIN ZONE",)


def register(registry: Registry) -> None:
    registry.write(
        "one.zone.transferleader",
        _transfer_leader,
        *(integer("id"), integer("server_id"), Parameter("despite", Type.STRING, default="")),
        when_disabled=True,
        rights=_NEEDED,
        summary="Transfer leadership to a server, or to the best one with -1 (not in OpenNebula)",
    )
    registry.write(
        "one.zone.restartserver",
        _restart_server,
        *(integer("id"), integer("server_id")),
        when_disabled=True,
        rights=_NEEDED,
        summary="Let a server stop for a restart, unless the zone needs it (not in OpenNebula)",
    )
    registry.read(
        "one.zone.level",
        lambda call: levels.of(call.reader),
        where=Where.LEADER,
        summary="The zone level, which all servers support (not in OpenNebula)",
    )
    registry.read(
        "one.zone.migrations",
        _data_migrations,
        integer("id"),
        where=Where.LEADER,
        rights=_NEEDED,
        summary="The unfinished data migrations and their progress, as XML (not in OpenNebula)",
    )
    registry.write(
        "one.zone.holdlevel",
        _hold_level,
        *(integer("id"), boolean("hold")),
        when_disabled=True,
        rights=_NEEDED,
        summary="Hold or release the zone level, and answer it (not in OpenNebula)",
    )


def _data_migrations(call: Call, oid: int) -> str:
    """Handle ``one.zone.migrations``: return the unfinished data migrations' progress as XML."""
    if oid != call.zone_id:
        raise action_error("Data migrations are listed through the target zone endpoints")
    call.load_authorized(Zone, oid, Right.ADMIN)
    records = [
        xml.record(
            "MIGRATION", {"name": progress.name, "done": progress.done, "total": progress.total}
        )
        for progress in PROGRESS.find(call.reader)
    ]
    return f"<MIGRATIONS>{''.join(records)}</MIGRATIONS>"


def _hold_level(call: Call, oid: int, held: bool) -> int:
    """Handle ``one.zone.holdlevel``: store or remove the hold, and return the zone's level."""
    if oid != call.zone_id:
        raise action_error("The level has to be held through the target zone endpoints")
    call.load_authorized(Zone, oid, Right.ADMIN)
    with Draft(call) as draft:
        if held:
            draft.put(attributes.ROWS, levels.HELD)
        else:
            draft.delete(attributes.ROWS, levels.HELD.name)
    return levels.of(call.reader)


def _restart_server(call: Call, oid: int, number: int) -> int:
    """Handle ``one.zone.restartserver``: request permission for a server to stop for a restart.

    Returns the server's ID, ``number``. This only sets ``call.effect``, which lists the other
    voters that are unavailable. The leader grants or refuses the request when it carries out that
    effect. A zone's only server may always stop.
    """
    if oid != call.zone_id:
        raise action_error("Servers restart through the target zone endpoints")
    call.load_authorized(Zone, oid, Right.ADMIN)
    servers = call.servers
    server = ServerId(number)
    status = servers.status()
    configuration = servers.configuration()
    if status.role is Role.SOLO:
        return number
    if status.role is not Role.LEADER:
        raise NotLeader("leadership was lost while the call waited")
    unwell = {
        other: fault
        for other in configuration.voters - {server, status.server_id}
        if (fault := refusal(other, configuration, servers.follower(other), leader=other))
    }
    call.effect = AllowRestart(server, unwell)
    return number


def _transfer_leader(call: Call, oid: int, number: int, despite: str = "") -> int:
    """Request a transfer of leadership through ``call.effect``, and return the next leader's ID.

    ``number`` is that server's ID, or ``BEST`` for the fittest one. ``despite`` names faults, such
    as a wrong clock, despite which the server is to stay the leader, and is stored. If the server
    leads already, no transfer is requested.

    Raises:
        Failure: the call is invalid or unauthorized, this server runs solo, or the chosen server
            cannot take over immediately.
    """
    if oid != call.zone_id:
        raise action_error("Leadership has to be transferred through the target zone endpoints")
    call.load_authorized(Zone, oid, Right.ADMIN)
    servers = call.servers
    status = servers.status()
    if status.role is Role.SOLO:
        raise action_error("This server is alone in its zone: nobody else can lead")
    if status.role is not Role.LEADER:
        raise NotLeader("leadership was lost while the call waited")
    if despite and number == BEST:
        raise action_error("Name the server that is to lead despite its impairments")
    if number == status.server_id:
        fitness.choose_leader(call, servers.configuration().get(status.server_id), despite)
        return number
    target = servers.successor() if number == BEST else ServerId(number)
    fault = refusal(
        target,
        servers.configuration(),
        None if target is None else servers.follower(target),
        leader=status.server_id,
    )
    if fault or target is None:
        members = servers.configuration()
        may_catch_up = len(members.voters) > 1 if target is None else members.get(target)
        raise transient(fault, Code.ACTION) if may_catch_up else action_error(fault)
    fitness.choose_leader(call, servers.configuration().get(target), despite)
    call.effect = TransferLeadership(target, any_will_do=number == BEST)
    return target


def refusal(
    target: ServerId | None,
    configuration: Configuration,
    follower: Follower | None,
    *,
    leader: ServerId,
) -> str:
    """Return the reason why ``target`` cannot become the leader immediately, or "" if it can.

    Args:
        target: the next leader; None if there is no candidate.
        configuration: the members.
        follower: what the leader knows of the target.
        leader: the present leader.
    """
    if target is None:
        others = configuration.voters - {leader}
        why = "none of them answers" if others else "it has none that votes"
        return f"No other server of this zone can take over: {why}"
    member = configuration.get(target)
    if member is None:
        return f"Server {target} is not a member of this zone"
    who = f"Server {target} ({member.name})"
    if not member.voter:
        return f"{who} has no vote yet: it becomes a voter when it has caught up"
    if follower is None or follower.silence_seconds is None:
        return f"{who} has not answered this leader yet"
    if follower.silence_seconds > SILENCE_SECONDS_MAX:
        return f"{who} has not answered for {follower.silence_seconds:.1f} s"
    if follower.lag > LAG_ENTRIES_MAX:
        return f"{who} is too far behind: it lacks {follower.lag} entries, try again later"
    return ""
