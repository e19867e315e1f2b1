"""Reports whether an imported or restored zone is active. Only a standby has a field for it."""

from __future__ import annotations

from onezone_operator.reconcile.quorum import Diagnosis

ADVICE = "not activated yet: stop OpenNebula, then run 'onezone activate {zone_id}'"


def is_inactive(diagnosis: Diagnosis) -> bool:
    """Whether the leader reports that the zone does not manage its hosts."""
    return diagnosis.leader is not None and diagnosis.leader.activation == "inactive"


def advice(diagnosis: Diagnosis) -> str:
    """Say why the leader's zone is inactive, and what activates it."""
    leader = diagnosis.leader
    if leader is None or not leader.activation_advice:
        return f"The imported zone is {ADVICE.format(zone_id=leader.zone_id if leader else 0)}"
    if leader.standby is not None:
        return "The zone is a read-only standby until spec.standby.promote is set"
    return leader.activation_advice.replace("'onezone ", f"'kubectl exec {leader.name} -- onezone ")
