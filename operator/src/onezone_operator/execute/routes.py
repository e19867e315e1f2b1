"""Confirms the leader before the leader Service's EndpointSlice is reset to a lower Raft term.

That is needed when the zone's volumes were rolled back, so that the slice's term is too high.
"""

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
    """Poll all servers, and check that a quorum confirms ``route.leader`` in ``route.term``.

    Call this after reading the EndpointSlice. A majority was once in the slice's term, and terms
    only grow. So a majority that reports a lower term later must have been rolled back.

    Raises:
        FactsChanged: no quorum confirms that leader and term.
    """
    addresses = {pod.name: pod.address for pod in observed.pods if pod.address}
    current = replace(observed, reports=await zone_api.read_reports(addresses))
    leader = diagnose(current, zone_uuid=zone_uuid(zone, observed)).leader
    if leader is None or (leader.name, leader.term) != (route.leader, route.term):
        raise FactsChanged(f"no quorum confirms {route.leader} in term {route.term} any more")
