"""Finds the servers whose node is lost, and says for how long they have been unreachable.

The leader, the operator and Kubernetes must all agree. So a crash loop, a drain, a stopped kubelet
or a partitioned operator never counts.
"""

from datetime import datetime

from onezone_operator import naming
from onezone_operator.models.observed import Member, ObservedPod, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.clock import is_future
from onezone_operator.reconcile.quorum import CONTACT_SECONDS, Diagnosis
from onezone_operator.reconcile.servers.membership import own_members


def is_node_lost(observed: ObservedZone, pod: ObservedPod) -> bool:
    """Return True if the pod's node is down or deleted.

    For an unscheduled pod, that must hold for all nodes that its volume is tied to. If Nodes cannot
    be read, the control plane must have marked the pod as not ready.
    """
    if not observed.nodes:
        return pod.is_abandoned
    alive = [node for node in observed.nodes if node.is_ready]
    if pod.node is not None:
        return all(node.name != pod.node for node in alive)
    terms = observed.volume_affinity.get(f"{naming.DATA_VOLUME}-{pod.name}", ())
    return bool(terms) and not any(node.matches(terms) for node in alive)


def find_lost(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> list[Member]:
    """Return the unreachable members whose node is down or deleted, non-voters first.

    Members that are fenced (isolated on purpose) or beyond spec.replicas are left out. Return [] if
    the zone has no quorum or is hibernated.
    """
    if not diagnosis.is_quorate or zone.spec.hibernated:
        return []
    lost = []
    for ordinal, member in sorted(own_members(zone, diagnosis.members).items()):
        pod = observed.pod(member.name)
        if pod is None or ordinal >= zone.spec.replicas or member.name in observed.reports:
            continue
        if pod.is_fenced or member.name in zone.spec.fenced_servers:
            continue
        silence = member.last_contact_seconds
        if (silence is None or silence > CONTACT_SECONDS) and is_node_lost(observed, pod):
            lost.append(member)
    return sorted(lost, key=lambda member: member.voter)


def unreachable_seconds(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, member: Member, now: datetime
) -> float:
    """Return the number of seconds for which ``member`` is known to have been unreachable.

    This is the leader's own measurement, if it has ever had contact with the member. Otherwise the
    time counts from the last change of the condition AllServersReady, or of the readiness of the
    member's or the leader's pod. It is 0 while that condition is true or absent. The leader's pod
    counts so that, after an outage of all nodes, the last one gets the full time to return. The
    earlier of the operator's and the zone's clocks is used, so that one wrong clock cannot shorten
    the wait.
    """
    if member.last_contact_seconds is not None:
        return member.last_contact_seconds
    leader = diagnosis.leader
    assert leader is not None
    pods = [pod for pod in observed.pods if pod.name in {member.name, leader.name}]
    dates = [pod.readiness_changed or pod.created for pod in pods]
    condition = zone.status.condition("AllServersReady")
    if condition is None or condition.status == "True":
        return 0.0
    dates.append(datetime.fromisoformat(condition.last_transition_time))
    earlier, later = sorted((now, leader.time or now))
    since = max((date for date in dates if not is_future(date, later)), default=later)
    return (earlier - since).total_seconds()
