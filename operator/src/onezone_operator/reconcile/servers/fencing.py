"""Plans the fencing of servers: they are cut off from the zone, and kept for inspection.

The user requests it, and can undo it at any time. Only as many servers are fenced as the quorum can
spare, unless an annotation overrides that.
"""

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.quorum import Diagnosis, majority
from onezone_operator.reconcile.steps import FENCED, FenceServer, Step, Wait


def fenced_servers(observed: ObservedZone) -> frozenset[str]:
    """Return the names of the servers whose pods are marked as fenced."""
    return frozenset(pod.name for pod in observed.pods if pod.is_fenced)


def plan_fence(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Step | None:
    """Return the step that unfences or fences one server to match spec.fencedServers, or None.

    Unfencing comes first. A server that the quorum cannot spare is skipped, unless the override is
    set.
    """
    pods = [pod for pod in observed.pods if not pod.is_terminating]
    for pod in pods:
        if pod.is_fenced and pod.name not in zone.spec.fenced_servers:
            return FenceServer(pod.name, pod.uid, is_fenced=False)
    for pod in pods:
        if pod.is_fenced or pod.name not in zone.spec.fenced_servers:
            continue
        if _refusal(zone, observed, diagnosis, pod.name) is None:
            return FenceServer(pod.name, pod.uid, is_fenced=True)
    return None


def explain_fences(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Wait | None:
    """Return a ``Wait`` that says why a server cannot be fenced, or which are fenced; else None."""
    marked = fenced_servers(observed)
    for server in sorted(set(zone.spec.fenced_servers) - marked):
        reason = _refusal(zone, observed, diagnosis, server)
        if reason is not None and observed.pod(server) is not None:
            return Wait("FenceRefused", reason, is_trouble=True)
    if not marked:
        return None
    names = ", ".join(sorted(marked))
    return Wait(FENCED, f"Fenced (spec.fencedServers): {names}")


def foresee_refusal(zone: OneZone, server: str) -> str | None:
    """Predict from spec and status alone why a server cannot be fenced now. None if it can."""
    voters = [entry for entry in zone.status.servers if entry.voter]
    if any(entry.name == server and entry.role == "fenced" for entry in zone.status.servers):
        return None
    lost = {server, *zone.spec.fenced_servers}
    others = sum(voter.ready and voter.name not in lost for voter in voters)
    return None if others >= majority(len(voters)) else _reason(zone, server, len(voters), others)


def _refusal(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, server: str
) -> str | None:
    """Return why the quorum cannot spare this server, or None if it may be fenced."""
    voters = diagnosis.voters
    # A fenced server may still look healthy, because it only polls its fence file.
    lost = {server, *fenced_servers(observed)}
    others = sum(voter.name in diagnosis.healthy - lost for voter in voters)
    if diagnosis.is_quorate and others >= majority(len(voters)):
        return None
    return _reason(zone, server, len(voters), others)


def _reason(zone: OneZone, server: str, voters: int, others: int) -> str | None:
    """Return the error message that ``server`` cannot be fenced without losing the quorum.

    ``voters`` is the number of voters, and ``others`` the number of healthy ones that would remain.
    Return None if the zone has the annotation that overrides this check.
    """
    if zone.metadata.annotations.get(naming.FENCE_ANY_ANNOTATION) == "true":
        return None
    return (
        f"Cannot fence {server}: of {voters} voters {majority(voters)} must stay, and "
        f"only {others} others are healthy (override: annotation "
        f"{naming.FENCE_ANY_ANNOTATION}=true)"
    )
