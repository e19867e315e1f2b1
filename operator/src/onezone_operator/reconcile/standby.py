"""Plans spec.standby.promote, and reports how far a standby has followed its primary."""

from __future__ import annotations

from onezone_operator.models.onezone import OneZone
from onezone_operator.models.standby import StandbyStatus
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import PromoteStandby, Wait, rounded_lag


def plan_promotion(zone: OneZone, diagnosis: Diagnosis) -> PromoteStandby | None:
    """Promote a standby if the spec says so. The zone itself checks that this is safe."""
    spec = zone.spec.standby
    leader = diagnosis.leader
    if spec is None or spec.promote is None or leader is None or leader.standby is None:
        return None
    mode = spec.promote.lower()
    if mode == "planned" and not leader.standby.is_handed_over:
        return None
    return PromoteStandby(leader.name, mode)


def explain_standby(zone: OneZone, diagnosis: Diagnosis) -> Wait | None:
    """Say what a standby waits for. This blocks nothing, so it comes last."""
    leader = diagnosis.leader
    if leader is None or (found := leader.standby) is None:
        return None
    if found.error:
        text = f"The standby cannot follow its primary: {found.error}"
        return Wait("StandbyFailing", text, is_trouble=True)
    if zone.spec.standby is not None and zone.spec.standby.promote is not None:
        text = f"Waiting for 'onezone handover {leader.zone_id}' on the primary"
        return Wait("HandoverAwaited", text)
    return None


def build_standby_status(diagnosis: Diagnosis) -> StandbyStatus | None:
    found = diagnosis.leader.standby if diagnosis.leader else None
    if found is None:
        return None
    return StandbyStatus(
        history=found.history,
        lag_seconds=rounded_lag(found.lag_seconds),
        handed_over=found.is_handed_over,
        error=found.error or None,
    )
