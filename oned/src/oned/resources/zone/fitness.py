"""API methods on the servers' fitness to lead. OpenNebula has none of them.

An administrator can keep a leader despite certain impairments.
"""

from collections.abc import Iterable
from dataclasses import asdict

from oned.fitness import choice, impairments, problem_list
from oned.fitness.overview import Overview, Server, State
from oned.fitness.problems import Concern
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Registry, integer
from oned.model.pools import xml
from oned.model.tables import attributes, kept_leader
from oned.model.zones import Zone
from oned.raft.types import Member


def register(registry: Registry) -> None:
    registry.read(
        "one.zone.fitness",
        _fitness,
        integer("id"),
        linearizable=False,
        rights=("ADMIN ZONE",),
        summary="This server's view of each server's fitness to lead, as XML (not in OpenNebula)",
    )
    registry.write(
        "one.zone.releaseleader",
        _release_leader,
        integer("id"),
        when_disabled=True,
        rights=("ADMIN ZONE",),
        summary="No longer keep a leader despite its impairments (not in OpenNebula)",
    )


def _fitness(call: Call, oid: int) -> str:
    """Handle ``one.zone.fitness``: return this server's view of each server's fitness as XML."""
    if oid != call.zone_id:
        raise action_error("Fitness is reported through the target zone endpoints")
    call.load_authorized(Zone, oid, Right.ADMIN)
    return overview_xml(call.servers.overview())


def overview_xml(overview: Overview) -> str:
    """Render the servers' fitness and the zone's problems as the XML element FITNESS."""
    servers = "".join(map(_server_xml, overview.servers))
    fields = {
        "server": overview.server,
        "auto_transfer": int(overview.auto_transfer),
        "recent_transfers": overview.recent_transfers,
        "leader_stays": overview.leader_stays,
    }
    listed = _problems_xml(problem_list.standing(overview))
    installation = xml.record("INSTALLATION", asdict(overview.installation))
    return xml.record(
        "FITNESS",
        fields,
        f"<SERVER_POOL>{servers}</SERVER_POOL><PROBLEMS>{listed}</PROBLEMS>{installation}",
    )


def _problems_xml(concerns: Iterable[Concern]) -> str:
    return "".join(
        xml.record("PROBLEM", asdict(concern) | {"failover": int(concern.failover)})
        for concern in concerns
    )


def _server_xml(server: Server) -> str:
    offset = server.clock_offset_seconds
    fields = {
        "id": server.id,
        "name": server.name,
        "voter": int(server.voter),
        "leads": int(server.leads),
        "state": server.state,
        "despite": ",".join(server.despite),
        "clock_offset": "" if offset is None else offset,
        "auto_transfer": int(server.auto_transfer),
        "can_write": "" if server.can_write is None else int(server.can_write),
    }
    hears = "".join(f"<NAME>{xml.escape(name)}</NAME>" for name in server.hears or ())
    hears_xml = "" if server.hears is None else f"<HEARS>{hears}</HEARS>"
    impairments_xml = "".join(xml.record("IMPAIRMENT", asdict(each)) for each in server.impairments)
    return xml.record(
        "SERVER", fields, impairments_xml + _problems_xml(server.problems) + hears_xml
    )


def _release_leader(call: Call, oid: int) -> int:
    """Handle ``one.zone.releaseleader``: stop keeping an impaired leader. Return the zone's ID."""
    if oid != call.zone_id:
        raise action_error("The leader has to be released through the target zone endpoints")
    call.load_authorized(Zone, oid, Right.ADMIN)
    _release(call)
    return oid


def _release(call: Call) -> None:
    """Delete the stored choice to keep a leader, if there is one."""
    if attributes.read(call.reader, kept_leader.NAME) is not None:
        with Draft(call) as draft:
            draft.delete(attributes.ROWS, kept_leader.NAME)


def choose_leader(call: Call, leader: Member | None, despite: str) -> None:
    """Store the impairments despite which ``leader`` is kept, and warn of its other ones.

    Args:
        call: of ``one.zone.transferleader``.
        leader: the server that is to lead.
        despite: the accepted impairments, separated by commas. If it is empty, an earlier choice
            stays only if it is for the same server.

    Raises:
        Failure: ``leader`` is None, or an impairment is unknown.
    """
    if leader is None:
        raise action_error("This server is being removed from its zone")
    accepted = tuple(sorted({name.strip().lower() for name in despite.split(",")} - {""}))
    if unknown := set(accepted) - {*impairments.ALL, choice.EVERYTHING}:
        raise action_error(
            f"No impairment is called {impairments.listed(unknown)[:100]}: name some of"
            f" {', '.join(impairments.ALL)}, or {choice.EVERYTHING}"
        )
    if accepted:
        with Draft(call) as draft:
            draft.put(
                attributes.ROWS, kept_leader.attribute(call.reader, leader.server_id, accepted)
            )
    elif not (accepted := kept_leader.despite(call.reader, leader.server_id)):
        _release(call)
    overview = call.servers.overview()
    for server in overview.servers:
        if server.name == leader.name and server.state is State.IMPAIRED:
            call.warn(*_warnings(server, accepted, is_automatic=overview.auto_transfer))


def _warnings(server: Server, accepted: tuple[str, ...], *, is_automatic: bool) -> list[str]:
    """Return a warning for each impairment that is neither ``accepted`` nor a mere notice.

    If there are any and transfers are automatic, a last one says how to keep the server as leader.
    """
    serious = [
        impairment
        for impairment in server.impairments
        if impairment.severity != problem_list.NOTICE
    ]
    names = sorted({impairment.name for impairment in serious})
    if choice.EVERYTHING in accepted or set(names) <= set(accepted):
        return []
    warnings = [
        f"{server.name} {impairment.detail}"
        for impairment in serious
        if impairment.name not in accepted
    ]
    if is_automatic:
        warnings.append(
            f"{server.name} will hand over if another server is fitter. To keep it, promote it"
            f" with --despite {','.join(names)}"
        )
    return warnings
