"""Plans a zone's join to a federation, and reports its role there.

The operator never makes a zone leave, and never promotes one: those need a person's decision.
"""

from __future__ import annotations

from onezone_operator.models.federation import FederationStatus
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import JoinFederation, rounded_lag


def plan_join(zone: OneZone, diagnosis: Diagnosis) -> JoinFederation | None:
    """Join with the token of spec.federation, unless the zone is in a federation."""
    wanted, leader = zone.spec.federation, diagnosis.leader
    if wanted is None or wanted.token_secret_ref is None:
        return None
    if leader is None or leader.federation is not None or not leader.configuration_committed:
        return None
    return JoinFederation(leader.name, wanted.token_secret_ref.name)


def build_federation_status(zone: OneZone, diagnosis: Diagnosis) -> FederationStatus | None:
    """What the leader reports. Without a leader, the last status is kept."""
    if (leader := diagnosis.leader) is None:
        return zone.status.federation
    if leader.federation is None:
        return None
    return FederationStatus(
        zone_id=leader.zone_id,
        role=leader.federation.role,
        lag=rounded_lag(leader.federation.lag),
        silence_seconds=rounded_lag(int(leader.federation.silence_seconds)),
    )
