"""Stores the new addresses of servers that ``oned move`` has moved.

After a move, this server's Raft configuration has the new addresses, while the zone's row in the
database still has the old ones.
"""

from oned.model import zones
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.zones import Zone
from oned.raft.types import Member


def are_stored(call: Call) -> bool:
    """Return True if the zone's row has the same server addresses as the Raft configuration."""
    return not _moved(call, call.load(Zone, call.zone_id))


def store(call: Call) -> None:
    """Copy the servers' addresses from the Raft configuration into the zone's row.

    The configuration is replicated in the same log entry. If the zone's ENDPOINT was that of a
    moved server, it changes too, unless the zone is in a federation.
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
