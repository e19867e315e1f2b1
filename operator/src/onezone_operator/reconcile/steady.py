"""Describes a zone that waits for a leader, or for which the plan has nothing to change."""

from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.activation import advice, is_inactive
from onezone_operator.reconcile.diagnosis import explain
from onezone_operator.reconcile.quorum import Diagnosis, Health
from onezone_operator.reconcile.servers.fencing import explain_fences, fenced_servers
from onezone_operator.reconcile.servers.membership import plan_lost_quorum
from onezone_operator.reconcile.servers.spread import note_majority
from onezone_operator.reconcile.standby import explain_standby
from onezone_operator.reconcile.steps import (
    Nothing,
    Step,
    Wait,
)
from onezone_operator.resources.children import Shape

_AWAITED = {
    Health.CONVERTING: "waiting until the zone opens",
    Health.NO_LEADER: "waiting for an election",
    Health.NO_QUORUM: "waiting for them to come back",
    Health.SPLIT: "nothing is changed, see the servers' logs",
    Health.UNCERTAIN: "waiting for confirmation",
    Health.UNKNOWN: "waiting for a server",
}
"""What a zone without a confirmed leader waits for."""


def plan_without_quorum(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, shape: Shape
) -> Step | None:
    """For a zone without a confirmed leader, plan to create its missing pods, or return a ``Wait``.

    Return None if the zone has a leader with a quorum.
    """
    if diagnosis.is_quorate:
        return None
    step = plan_lost_quorum(zone, observed, diagnosis, shape)
    if step is not None:
        return step
    finding = explain(zone, observed, diagnosis)
    message = f"{finding.message}; {_AWAITED.get(finding.health, 'waiting for a leader')}"
    trouble = [f"{pod.name}: {pod.trouble}" for pod in observed.pods if pod.trouble]
    return Wait(str(finding.health), "; ".join([message, *trouble]), is_trouble=True)


def plan_steady(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Step:
    """Return the step ``Nothing`` if the zone is as desired, or a ``Wait`` that says what is
    pending.

    That may be an unready server, the StatefulSet's controller, a standby zone's problem, or a
    server that is isolated by spec.fencedServers.
    """
    fenced = fenced_servers(observed)
    for member in diagnosis.members:
        if member.name in fenced:
            continue
        pod = observed.pod(member.name)
        if member.name not in diagnosis.healthy & observed.ready_servers:
            trouble = f": {pod.trouble}" if pod is not None and pod.trouble else ""
            return Wait(
                "ServerNotReady",
                f"Waiting for {member.name} to become ready{trouble}",
                is_trouble=True,
            )
    if observed.statefulset is not None and not observed.statefulset.is_current:
        # It is not known yet whether pods are outdated, so a rollout may still follow.
        return Wait(
            "StatefulSetNotObserved",
            "Waiting for the StatefulSet's controller to observe the last change",
        )
    # A fence may stay for days, so it must not hide another wait.
    if wait := explain_standby(zone, diagnosis) or explain_fences(zone, observed, diagnosis):
        return wait
    servers = len(diagnosis.members)
    note = f". {advice(diagnosis, zone.namespace)}" if is_inactive(diagnosis) else ""
    note = note_majority(zone, observed) + note
    return Nothing("AsDesired", f"{servers} of {zone.spec.replicas} servers, all healthy{note}")
