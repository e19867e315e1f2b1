"""Stores the addresses to which ``oned move`` has moved servers."""

from __future__ import annotations

from oned.model import zones
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.zones import Zone
from oned.raft.types import Member


def are_stored(call: Call) -> bool:
    """Whether the zone lists each member at the address that this server uses."""
    return not _moved(call, call.load(Zone, call.zone_id))


def store(call: Call) -> None:
    """Store the addresses that this server uses, in the zone and in the member set.

    The zone's ENDPOINT follows if it is a moved server's, unless a federation's master owns it.
    """
    with Draft(call) as draft:
        zone = draft.update(call.load(Zone, call.zone_id))
        public = zone.template.get("ENDPOINT")
        for member in _moved(call, zone):
            server = zone.servers[member.server_id]
            if server["ENDPOINT"] == public and call.membership.epoch is None:
                zone.template.set("ENDPOINT", member.endpoint)
            server.update(ENDPOINT=member.endpoint, ENDPOINT_PEER=member.peer_endpoint)
    call.configuration = call.servers.configuration()


def _moved(call: Call, zone: Zone) -> list[Member]:
    """Return the Raft members whose endpoints differ from those in the zone's row."""
    return [
        member
        for member in call.servers.configuration().members
        if (server := zone.servers.get(member.server_id))
        if server["ENDPOINT"] != member.endpoint
        or zones.peer_endpoint(server) != member.peer_endpoint
    ]
