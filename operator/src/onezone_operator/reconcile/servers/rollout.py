"""Plans the rollout of outdated pods, one at a time: broken or impaired first, the leader last.

Pods are deleted, not evicted: the disruption budget would block an eviction exactly when it is
needed. The leader first transfers leadership in a step of its own, so that it can still forward
calls that arrive on the old route. If the transfer fails, it keeps its pod. A leader that would
get leadership back at once transfers it only as it stops.
"""

from datetime import datetime, timedelta

from onezone_operator import naming
from onezone_operator.models.observed import ObservedPod, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.quorum import Diagnosis, majority
from onezone_operator.reconcile.servers.fitness import (
    read_fitness,
    would_hand_back,
)
from onezone_operator.reconcile.servers.lost_volumes import holds_deleted_volume
from onezone_operator.reconcile.servers.maintenance_windows import find_opening
from onezone_operator.reconcile.steps import BEST_SERVER, FENCED, HandOver, ReplacePod, Step, Wait

BROKEN_AFTER = timedelta(seconds=30)
"""How long a pod that is neither ready nor answering may take to start."""


def outdated_pods(observed: ObservedZone) -> tuple[ObservedPod, ...]:
    """Return the pods that were created from an older template, and are not terminating.

    Return () until the StatefulSet's controller has observed the latest template.
    """
    statefulset = observed.statefulset
    if statefulset is None or not statefulset.is_current or not statefulset.update_revision:
        return ()
    return tuple(
        pod
        for pod in observed.pods
        if pod.revision != statefulset.update_revision and not pod.is_terminating
    )


def plan_broken_pod(observed: ObservedZone, now: datetime) -> Step | None:
    """Plan to delete an outdated, unfenced pod that is neither ready nor answering, or return None.

    The pod must be older than ``BROKEN_AFTER``. Replacing it costs no availability, so this needs
    no quorum. It is how a zone recovers after most of its servers got a template that cannot run.
    """
    for pod in outdated_pods(observed):
        if pod.is_fenced or holds_deleted_volume(observed, pod.name):
            continue
        is_alive = pod.ready or pod.name in observed.reports
        if not is_alive and now - pod.created > BROKEN_AFTER:
            trouble = pod.trouble or "it does not answer"
            return ReplacePod(pod.name, pod.uid, False, f"its template changed, and {trouble}")
    return None


def plan_rollout(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, now: datetime
) -> Step | None:
    """Return the next step of the rollout, or None if no unfenced pod is outdated.

    A pod is replaced only while every other member is healthy. Unlike a repair, this waits for a
    maintenance window, and for a user's approval of the leader's replacement if the spec requires
    it.
    """
    assert diagnosis.leader is not None
    outdated = [pod for pod in outdated_pods(observed) if not pod.is_fenced]
    if not outdated:
        return None
    leader = diagnosis.leader.name
    impaired = {
        name for name, fitness in read_fitness(observed, diagnosis).items() if fitness.impairing
    }
    chosen = min(
        outdated,
        key=lambda pod: (pod.ready, pod.name == leader, pod.name not in impaired, pod.name),
    )
    for member in diagnosis.members:
        pod = observed.pod(member.name)
        is_ready = member.name in observed.ready_servers
        if member.name != chosen.name and pod is not None and pod.is_fenced:
            return Wait(FENCED, f"Cannot replace {chosen.name} yet: {member.name} is fenced")
        if member.name != chosen.name and (not is_ready or member.name not in diagnosis.healthy):
            return Wait(
                "RolloutWaiting",
                f"Waiting until {member.name} is healthy before {chosen.name} is replaced",
            )
    voters = diagnosis.voters
    others = sum(voter.name in diagnosis.healthy and voter.name != chosen.name for voter in voters)
    if len(voters) > 1 and others < majority(len(voters)):
        return Wait(
            "TooFewServers",
            f"Replacing {chosen.name} would lose the quorum of {len(voters)} servers: "
            "an odd number of three or more is needed to change a running zone",
            is_trouble=True,
        )
    is_leader = chosen.name == leader
    closed = _wait_for_window(zone, chosen.name, now)
    if closed is not None:
        return closed
    if is_leader:
        approval = _plan_approval(zone, observed, leader)
        if approval is not None:
            return approval
        if len(voters) > 1 and not would_hand_back(observed, diagnosis):
            return HandOver(None, leader, None, BEST_SERVER)
    elif chosen.ready and observed.route and chosen.address in observed.route.addresses:
        # A stopping server serves for two more seconds, so that kube-proxy can catch up. But
        # kube-proxy begins only once the route has changed.
        return Wait("RolloutWaiting", f"Waiting until the leader Service has left {chosen.name}")
    return ReplacePod(chosen.name, chosen.uid, is_leader, "its template changed")


def _wait_for_window(zone: OneZone, server: str, now: datetime) -> Wait | None:
    """Return a ``Wait`` for the next maintenance window, or None if a rollout is allowed now.

    Repairs, requested tasks and steps that restart nothing do not wait for a window.
    """
    opening = find_opening(zone.spec.update_strategy.maintenance_windows, now)
    if opening.is_open:
        return None
    act = f"before the pod of {server} is replaced (its template changed)"
    if opening.following is not None:
        moment = opening.following.strftime("%Y-%m-%d %H:%M UTC")
        return Wait(
            "MaintenanceWindow",
            f"Waiting for the maintenance window that opens {moment}, {act}",
            is_slow=True,
        )
    trouble = opening.trouble or "no date fits its schedule"
    return Wait("WindowNeverOpens", f"No maintenance window opens {act}: {trouble}", True)


def _plan_approval(zone: OneZone, observed: ObservedZone, leader: str) -> Step | None:
    """Return a ``Wait`` for a user to approve the leader's restart; None if approved or not
    needed.
    """
    assert observed.statefulset is not None
    revision = str(observed.statefulset.update_revision)
    approved = zone.metadata.annotations.get(naming.APPROVE_LEADER_ANNOTATION)
    if zone.spec.update_strategy.leader == "Auto" or approved == revision:
        return None
    return Wait(
        "LeaderApproval",
        f"{leader} is the leader, and the last server to be updated. To approve: kubectl annotate "
        f"--overwrite {naming.SINGULAR} {zone.name} -n {zone.namespace} "
        f"{naming.APPROVE_LEADER_ANNOTATION}={revision}; or transfer leadership",
        is_slow=True,
    )
