"""Plans the fencing of servers: they are cut off from the zone, and kept for inspection.

The user requests it, and can undo it at any time. Only as many servers are fenced as the quorum can
spare, unless an annotation overrides that.
"""

from __future__ import annotations

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.quorum import Diagnosis, majority
from onezone_operator.reconcile.steps import FenceServer, Step, Wait


def fenced_servers(observed: ObservedZone) -> frozenset[str]:
    """Return the servers with a fenced pod. They are neither replaced nor removed."""
    return frozenset(pod.name for pod in observed.pods if pod.is_fenced)


def plan_fence(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Step | None:
    """Fence or unfence the next server, if that is requested and allowed."""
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
    """Report which servers are fenced, or why one cannot be."""
    marked = fenced_servers(observed)
    for server in sorted(set(zone.spec.fenced_servers) - marked):
        reason = _refusal(zone, observed, diagnosis, server)
        if reason is not None and observed.pod(server) is not None:
            return Wait("FenceRefused", reason, is_trouble=True)
    if not marked:
        return None
    names = ", ".join(sorted(marked))
    return Wait("ServerFenced", f"Fenced (spec.fencedServers): {names}")


def foresee_refusal(zone: OneZone, server: str) -> str | None:
    """Say why a server will not be fenced now, judging by the zone's spec and status alone."""
    voters = [each for each in zone.status.servers if each.voter]
    if any(each.name == server and each.role == "fenced" for each in zone.status.servers):
        return None
    lost = {server, *zone.spec.fenced_servers}
    others = sum(each.ready and each.name not in lost for each in voters)
    return None if others >= majority(len(voters)) else _reason(zone, server, len(voters), others)


def _refusal(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, server: str
) -> str | None:
    voters = diagnosis.voters
    # A fenced server may still look healthy, because it only polls its fence file.
    lost = {server, *fenced_servers(observed)}
    others = sum(each.name in diagnosis.healthy - lost for each in voters)
    if diagnosis.is_quorate and others >= majority(len(voters)):
        return None
    return _reason(zone, server, len(voters), others)


def _reason(zone: OneZone, server: str, voters: int, others: int) -> str | None:
    if zone.metadata.annotations.get(naming.FENCE_ANY_ANNOTATION) == "true":
        return None
    return (
        f"Cannot fence {server}: of {voters} voters {majority(voters)} must stay, and "
        f"only {others} others are healthy (override: annotation "
        f"{naming.FENCE_ANY_ANNOTATION}=true)"
    )
