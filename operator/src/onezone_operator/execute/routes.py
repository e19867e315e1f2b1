"""Confirms the leader before the leader Service's EndpointSlice is reset to a lower Raft term.

That is needed when the zone's volumes were rolled back, so that the slice's term is too high.
"""

from __future__ import annotations

from dataclasses import replace

from onezone_operator.errors import FactsChanged
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.identity import zone_uuid
from onezone_operator.reconcile.quorum import diagnose
from onezone_operator.reconcile.steps import RepairRoute
from onezone_operator.zone.interface import ZoneApi


async def confirm_quorum(
    zone_api: ZoneApi, zone: OneZone, observed: ObservedZone, route: RepairRoute
) -> None:
    """Poll all servers, and raise ``FactsChanged`` unless a quorum confirms ``route``'s leader and
    term.

    The caller must have read the EndpointSlice before. A majority voted for its writer, and terms
    only grow, so a majority that is in a lower term afterwards has been rolled back.
    """
    addresses = {pod.name: pod.address for pod in observed.pods if pod.address}
    current = replace(observed, reports=await zone_api.read_reports(addresses))
    leader = diagnose(current, zone_uuid=zone_uuid(zone, observed)).leader
    if leader is None or (leader.name, leader.term) != (route.leader, route.term):
        raise FactsChanged(f"no quorum confirms {route.leader} in term {route.term} any more")
