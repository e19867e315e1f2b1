"""Checks that the leader Service routes to the leader, and plans its repair.

The route is the Service's EndpointSlice, which also records the Raft term of its writer. Normally
the leader writes it itself, within moments. The operator only repairs a route that stays wrong.
Unlike a leader, it may also lower the route's term, after the volumes were rolled back.
"""

from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import override

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.effects import State
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import Notice, RepairRoute, Step

GRACE = timedelta(seconds=3)
"""Time for the leader's own hook, which retries by itself."""


@dataclass(frozen=True, slots=True)
class ResetRoute(Step):
    """Repair a route of a later term, if it is unchanged and a quorum still confirms the leader."""

    repair: RepairRoute

    @property
    def sentence(self) -> str:
        """The step's description for users."""
        return f"{self.repair.sentence}: the zone has gone back from the route's later term"

    @property
    def notice(self) -> Notice:
        """The warning Event to record after the step."""
        return Notice("Warning", "RouteRepaired", self.sentence)

    @override
    def effect(self, state: State) -> State:
        return self.repair.effect(state)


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
    if (route.term or 0) > leader.term:  # The next leaders could not write it.
        return f"the route has term {route.term}, but {leader.name} leads in term {leader.term}"
    return None


def plan_route(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """Return the step that points a wrong route at the leader, after a grace period.

    Return None until the condition RoutingInSync has been False or Unknown for ``GRACE``, or if the
    route is correct or the leader's pod has no address. ``diagnosis`` must have a leader.
    """
    assert diagnosis.leader is not None
    leader = diagnosis.leader
    pod = observed.pod(leader.name)
    if route_difference(observed, diagnosis) is None or pod is None or pod.address is None:
        return None
    known = zone.status.condition("RoutingInSync")
    if known is None or known.status == "True":
        return None
    if now - datetime.fromisoformat(known.last_transition_time) < GRACE:
        return None
    is_routine = bool(zone.status.planned_change) and known.status == "Unknown"
    repair = RepairRoute(leader.name, pod.address, pod.node, pod.uid, leader.term, is_routine)
    is_later = observed.route is not None and (observed.route.term or 0) > leader.term
    return ResetRoute(repair) if is_later else repair
