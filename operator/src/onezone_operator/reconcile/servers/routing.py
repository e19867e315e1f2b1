"""Checks that the leader Service routes to the leader, and plans its repair.

Normally the leader writes the route itself, within moments. The operator only repairs a route that
stays wrong, and never overwrites one from a later term.
"""

from __future__ import annotations

from datetime import datetime, timedelta

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import RepairRoute, Step

GRACE = timedelta(seconds=3)
"""Time for the leader's own hook, which retries by itself."""


def route_difference(observed: ObservedZone, diagnosis: Diagnosis) -> str | None:
    """Return what is wrong with the route, or None. Requires a quorum."""
    assert diagnosis.leader is not None
    leader = diagnosis.leader
    route = observed.route
    if route is None or not route.addresses:
        return "the leader Service has no endpoint"
    pod = observed.pod(leader.name)
    if pod is None or pod.address is None:
        return f"the pod of the leader {leader.name} has no address"
    if route.addresses != (pod.address,):
        led = route.leader or ", ".join(route.addresses)
        return f"the leader Service routes to {led}, not to {leader.name}"
    return None


def plan_route(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """Repair a route that has been wrong for longer than ``GRACE``."""
    assert diagnosis.leader is not None
    leader = diagnosis.leader
    pod = observed.pod(leader.name)
    if route_difference(observed, diagnosis) is None or pod is None or pod.address is None:
        return None
    if observed.route is not None and (observed.route.term or 0) > leader.term:
        return None
    known = zone.status.condition("RoutingInSync")
    if known is None or known.status == "True":
        return None
    if now - datetime.fromisoformat(known.last_transition_time) < GRACE:
        return None
    return RepairRoute(leader.name, pod.address, pod.node, pod.uid, leader.term)
