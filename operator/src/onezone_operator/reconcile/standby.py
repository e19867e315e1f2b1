"""Plans spec.standby.promote, and reports how far a standby has followed its primary."""

from onezone_operator.models.onezone import OneZone
from onezone_operator.models.standby import StandbyStatus
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import PromoteStandby, Wait, rounded_lag


def plan_promotion(zone: OneZone, diagnosis: Diagnosis) -> PromoteStandby | None:
    """Return the step that makes the standby an active zone, if spec.standby.promote is set.

    Return None if it is unset, if no leader reports a standby, or if the mode is Planned and the
    primary has not handed over yet. The zone itself checks that promotion is safe.
    """
    spec = zone.spec.standby
    leader = diagnosis.leader
    if spec is None or spec.promote is None or leader is None or leader.standby is None:
        return None
    mode = spec.promote.lower()
    if mode == "planned" and not leader.standby.is_handed_over:
        return None
    return PromoteStandby(leader.name, mode)


def explain_standby(zone: OneZone, diagnosis: Diagnosis) -> Wait | None:
    """Return a ``Wait`` if the standby cannot follow or awaits its primary's handover, or None.

    This must block no other step, so the plan checks it last.
    """
    leader = diagnosis.leader
    if leader is None or (standby := leader.standby) is None:
        return None
    if standby.error:
        text = f"The standby cannot follow its primary: {standby.error}"
        return Wait("StandbyFailing", text, is_trouble=True)
    if zone.spec.standby is not None and zone.spec.standby.promote is not None:
        text = f"Waiting for 'onezone handover {leader.zone_id}' on the primary"
        return Wait("HandoverAwaited", text)
    return None


def build_standby_status(diagnosis: Diagnosis) -> StandbyStatus | None:
    """Build ``status.standby``, or return None if there is no leader or the zone is no standby."""
    standby = diagnosis.leader.standby if diagnosis.leader else None
    if standby is None:
        return None
    return StandbyStatus(
        history=standby.history,
        lag_seconds=rounded_lag(standby.lag_seconds),
        handed_over=standby.is_handed_over,
        error=standby.error or None,
    )
