"""Plans a zone's join to a federation, and reports its role and state there.

The operator never makes a zone leave, never promotes one, and never resumes a master that waits:
those need a person's decision. So does a second join, which a user requests by putting a new token
into the Secret.

A zone joins with a token from the Secret that spec.federation names.
"""

from onezone_operator.models.federation import FederationStatus
from onezone_operator.models.observed import ObservedZone, ServerReport
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.allowlist import plan_not_allowed
from onezone_operator.reconcile.quorum import Diagnosis
from onezone_operator.reconcile.steps import JoinFederation, Wait, rounded_lag
from onezone_operator.reconcile.verdict import Verdict

CONDITION = "FederationReady"

NEEDS_A_PERSON = frozenset({"MasterWaiting", "OutOfFederation"})
"""Reasons of the condition that may not end by themselves."""


def plan_join(zone: OneZone, diagnosis: Diagnosis, token: str = "") -> JoinFederation | None:
    """Return the step that joins the federation. ``token`` is the hash of the Secret's token.

    Return None if the spec names no token or that token was already used, or if the zone is already
    a member, is inactive, has no leader or is changing its servers.
    """
    wanted = zone.spec.federation
    leader = diagnosis.leader
    if wanted is None or wanted.token_secret_ref is None or token == zone.status.used_token:
        return None
    if leader is None or not leader.configuration_committed or leader.activation != "active":
        return None
    if leader.federation is not None and not leader.federation.is_out:
        return None
    return JoinFederation(leader.name, wanted.token_secret_ref.name, wanted.keep_accounts)


def used_token(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> str | None:
    """Return the value for ``status.usedToken``: the hash of a token that must not be used again.

    While the zone is a slave that has caught up with its master, that is the hash of the Secret's
    current token, if it may be read. Otherwise the status's previous value is kept, which may be
    None. A master or a standby zone only records its first token.
    """
    known = zone.status.used_token
    leader = diagnosis.leader
    if leader is None or (federation := leader.federation) is None or federation.is_out:
        return known
    # A zone without contact to its master may have been expelled, and the token may be meant for
    # its return.
    has_no_master = federation.role == "master" or leader.standby is not None
    is_used = federation.is_in_step or (known is None and has_no_master)
    is_readable = observed.token and not plan_not_allowed(zone, observed)
    return observed.token if is_used and is_readable else known


def judge_federation(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis
) -> dict[str, Verdict]:
    """Return ``{"FederationReady": verdict}`` for the status conditions, or {} for a standalone
    zone.

    Without a leader, the previous value is kept. A zone that has left but still names a token keeps
    the condition.
    """
    if (leader := diagnosis.leader) is None:
        known = zone.status.condition(CONDITION)
        return {CONDITION: Verdict(known.status, known.reason, known.message)} if known else {}
    if leader.federation is None and not (observed.token and zone.status.used_token):
        return {}
    return {CONDITION: _verdict(zone, leader)}


def _verdict(zone: OneZone, leader: ServerReport) -> Verdict:
    """Evaluate FederationReady from the leader's report: True for an active, working member."""
    place = leader.federation
    if zone.spec.federation is None:
        text = "The zone is in a federation, but other zones cannot call it: set spec.federation"
        return Verdict("False", "PortClosed", text)
    if leader.activation != "active":
        return Verdict("Unknown", "ZoneInactive", "The zone contacts no other until it is active")
    if place is None or place.is_out:
        text = (
            "The zone is out of its federation. Unless a standby has replaced it, put a new token"
            " from 'onezone federation invite' into the Secret of spec.federation.tokenSecretRef"
        )
        return Verdict("False", "OutOfFederation", text)
    if place.waiting:
        run = f"kubectl -n {zone.namespace} exec -it {leader.name} -- onezone federation resume"
        text = (
            f"The restored master changes no shared object yet: {place.waiting.rstrip('.')}. To see"
            f" what will change, and go on: {run}"
        )
        return Verdict("False", "MasterWaiting", text)
    if place.is_recovering:
        return Verdict("False", "MasterRecovering", "The master asks its slaves for newer changes")
    return Verdict("True", "Member", f"The zone is a {place.role} with the ID {leader.zone_id}")


def explain_federation(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Wait | None:
    """Return a ``Wait`` step with advice if the federation needs a user's action, or else None.

    That is so for a restored master that waits to be resumed, and for a zone that has left or was
    expelled. This must block no other step, so the plan checks it last.
    """
    verdict = judge_federation(zone, observed, diagnosis).get(CONDITION)
    if verdict is None or verdict.reason not in NEEDS_A_PERSON or diagnosis.leader is None:
        return None
    is_slow = verdict.reason == "OutOfFederation"
    return Wait(verdict.reason, verdict.message, is_trouble=True, is_slow=is_slow)


def build_federation_status(zone: OneZone, diagnosis: Diagnosis) -> FederationStatus | None:
    """Build ``status.federation`` from the leader's report, or return None for a standalone zone.

    Without a leader, the last status is kept.
    """
    if (leader := diagnosis.leader) is None:
        return zone.status.federation
    if (federation := leader.federation) is None:
        return None
    return FederationStatus(
        zone_id=leader.zone_id,
        role=federation.role,
        lag=rounded_lag(federation.lag),
        silence_seconds=rounded_lag(int(federation.silence_seconds)),
        recovering=federation.is_recovering or None,
        waiting=federation.waiting or None,
        out=federation.is_out or None,
    )
