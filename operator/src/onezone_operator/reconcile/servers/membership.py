"""Plans scaling, one server at a time: first the membership changes, then the pods.

The membership is the source of truth. A pod without a member, or a member without a pod, is an
unfinished step, and is completed before ``spec.replicas`` is considered. So changing 5 → 3 → 5 only
finishes the step that is in progress.
"""

from dataclasses import replace

from onezone_operator import naming
from onezone_operator.models.observed import Member, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.identity import is_bootstrapped
from onezone_operator.reconcile.quorum import Diagnosis, majority
from onezone_operator.reconcile.refusals import find_refusal
from onezone_operator.reconcile.servers.lost_volumes import holds_deleted_volume
from onezone_operator.reconcile.steps import (
    FENCED,
    RegisterMember,
    RemoveMember,
    SetReplicas,
    Step,
    Wait,
    WaitForCatchUp,
)
from onezone_operator.resources.children import Shape, build_sized_stateful_set


def own_members(zone: OneZone, members: tuple[Member, ...]) -> dict[int, Member]:
    """Return the members that are named like this zone's pods, by their ordinals.

    Other members count for the quorum, but the operator does not change them.
    """
    by_ordinal: dict[int, Member] = {}
    for member in members:
        ordinal = naming.server_ordinal(zone.name, member.name)
        if ordinal is not None:
            by_ordinal[ordinal] = member
    return by_ordinal


def known_size(zone: OneZone, diagnosis: Diagnosis) -> int:
    """Return the replica count that gives every member a pod: the highest ordinal plus one.

    If no server reports the members, those in the zone's status are used.
    """
    ordinals = [*own_members(zone, diagnosis.members)]
    if not diagnosis.members:
        ordinals = [
            ordinal
            for server in zone.status.servers
            if server.id is not None
            and (ordinal := naming.server_ordinal(zone.name, server.name)) is not None
        ]
    return max(ordinals, default=-1) + 1


def initial_replicas(zone: OneZone, observed: ObservedZone) -> int:
    """Return the replica count for a StatefulSet that is created or recreated.

    A new zone gets one, and a hibernated zone only keeps its existing pods. Any other gets enough
    for its existing pods and for the members in its status, or else for its volumes: fewer might be
    no quorum, while pods of non-members do no harm.
    """
    if not is_bootstrapped(zone, observed):
        return 1
    if zone.spec.hibernated:
        # Keep the running pods: neither wake stopped servers, nor stop the rest at once.
        running = [naming.server_ordinal(zone.name, pod.name) for pod in observed.pods]
        return max((ordinal for ordinal in running if ordinal is not None), default=-1) + 1
    ordinals = [
        naming.server_ordinal(zone.name, server.name)
        for server in zone.status.servers
        if server.id is not None
    ]
    if not ordinals:
        prefix = f"{naming.DATA_VOLUME}-"
        ordinals = [
            naming.server_ordinal(zone.name, volume.name.removeprefix(prefix))
            for volume in observed.volumes
        ]
    ordinals += [
        naming.server_ordinal(zone.name, pod.name)
        for pod in observed.pods
        if not pod.is_terminating
    ]
    return max((ordinal for ordinal in ordinals if ordinal is not None), default=0) + 1


def plan_lost_quorum(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, shape: Shape
) -> Step | None:
    """Plan to scale the StatefulSet up so that every member has a pod, or return None.

    This is safe without a quorum, because it does not change who votes.
    """
    assert observed.statefulset is not None
    needed = known_size(zone, diagnosis)
    if observed.statefulset.replicas == 0:
        # Waking from hibernation: the volumes give the size if the status does not.
        needed = max(needed, initial_replicas(zone, observed))
    if observed.statefulset.replicas < needed:
        return _resize(zone, observed.statefulset.replicas, needed, shape)
    return None


def plan_membership(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, shape: Shape
) -> Step | None:
    """Plan to finish a pending change, or else to take one step towards ``spec.replicas``.

    Requires a quorum. Returns None if no change is pending and the zone has the desired size, or
    must not shrink yet because a server that stays has a deleted PVC.
    """
    assert observed.statefulset is not None
    assert diagnosis.leader is not None
    if not diagnosis.is_settled:
        return Wait("MembershipChanging", "Waiting until the last membership change is committed")
    members = own_members(zone, diagnosis.members)
    size = max(members, default=-1) + 1
    pods = observed.statefulset.replicas
    gaps = [ordinal for ordinal in range(size) if ordinal not in members]
    if gaps and all(member.voter for member in members.values()):
        return build_registration(zone, diagnosis, gaps[0])
    if pods != size:
        resize = _resize(zone, pods, size, shape)
        # If Kubernetes refuses a new server's pod, lowering spec.replicas must undo its addition.
        is_unwanted = size > max(pods, zone.spec.replicas) and not members[size - 1].voter
        if not (is_unwanted and find_refusal(zone, observed, resize)):
            return resize
    unfinished = _unfinished(zone, observed, members, diagnosis)
    if unfinished is not None:
        return unfinished
    if size < zone.spec.replicas:
        return _grow(zone, observed, diagnosis, size)
    if size > zone.spec.replicas:
        staying = (members[ordinal].name for ordinal in members if ordinal < zone.spec.replicas)
        if any(holds_deleted_volume(observed, name) for name in staying):
            return None  # The others may be needed to replace it.
        return _shrink(observed, diagnosis, members[size - 1])
    return None


def _unfinished(
    zone: OneZone, observed: ObservedZone, members: dict[int, Member], diagnosis: Diagnosis
) -> Step | None:
    """Return a wait for a learner to catch up, or for a pod to start or terminate; else None.

    A learner that is about to be removed is not waited for.
    """
    for ordinal, member in sorted(members.items()):
        if member.voter:
            continue
        if ordinal == max(members) and ordinal >= zone.spec.replicas:
            return None
        pod = observed.pod(member.name)
        if pod is not None and pod.trouble:
            return Wait("ServerNotStarting", f"{member.name}: {pod.trouble}", is_trouble=True)
        return WaitForCatchUp(member.name, member.lag)
    beyond = sorted(
        pod.name
        for pod in observed.pods
        if naming.server_ordinal(zone.name, pod.name) not in members
    )
    if beyond:
        return Wait("PodTerminating", f"Waiting until the pod of {beyond[0]} is gone")
    if zone.spec.replicas > len(members):
        # Scaling up continues while a server is down, but waits for one that is starting.
        for member in members.values():
            pod = observed.pod(member.name)
            is_starting = pod is None or (not pod.ready and pod.trouble is None)
            if is_starting and member.name in diagnosis.healthy:
                return Wait("ServerStarting", f"Waiting until {member.name} is ready")
    return None


def _grow(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis, size: int) -> Step:
    """Plan to register the server with the ordinal ``size``, or return a ``Wait``.

    It waits while that server's old PVC is terminating, or while the healthy voters would be no
    quorum of the larger zone. The new server counts as healthy, because it votes only once it has
    caught up.
    """
    name = naming.server_name(zone.name, size)
    volume = naming.volume_name(zone.name, size)
    if any(claim.name == volume and claim.is_terminating for claim in observed.volumes):
        return Wait("VolumeTerminating", f"Waiting until the old volume of {name} is gone")
    voters = len(diagnosis.voters)
    if diagnosis.healthy_voters + 1 < majority(voters + 1):
        return _unsafe(f"add {name}", diagnosis, majority(voters + 1) - 1)
    return build_registration(zone, diagnosis, size)


def _shrink(observed: ObservedZone, diagnosis: Diagnosis, last: Member) -> Step:
    """Plan to remove the member ``last`` from Raft, or return a ``Wait``.

    It waits while that server is fenced (isolated by the user), or while the other voters have no
    healthy majority.
    """
    assert diagnosis.leader is not None
    pod = observed.pod(last.name)
    if pod is not None and pod.is_fenced:
        return Wait(FENCED, f"Cannot remove {last.name} yet: it is fenced")
    remaining = [member for member in diagnosis.voters if member.id != last.id]
    healthy = sum(member.name in diagnosis.healthy for member in remaining)
    if healthy < majority(len(remaining)):
        return _unsafe(f"remove {last.name}", diagnosis, majority(len(remaining)))
    return RemoveMember(last.name, last.id, diagnosis.leader.name)


def _unsafe(act: str, diagnosis: Diagnosis, needed: int) -> Wait:
    """Return the ``Wait`` that says that the action ``act`` needs more healthy servers."""
    away = sorted(
        member.name for member in diagnosis.members if member.name not in diagnosis.healthy
    )
    return Wait(
        "TooFewHealthyServers",
        f"Cannot {act} yet: {needed} other servers must be healthy. Waiting for {', '.join(away)}",
        is_trouble=True,
    )


def build_registration(zone: OneZone, diagnosis: Diagnosis, ordinal: int) -> RegisterMember:
    """The step that adds the server of this ordinal."""
    assert diagnosis.leader is not None
    name = naming.server_name(zone.name, ordinal)
    return RegisterMember(
        name,
        naming.server_endpoint(zone.name, zone.namespace, name, scheme=zone.api.server_scheme),
        naming.server_peer(zone.name, zone.namespace, name),
        diagnosis.leader.name,
    )


def _resize(zone: OneZone, before: int, after: int, shape: Shape) -> SetReplicas:
    """Return the step that scales the StatefulSet from ``before`` to ``after`` pods."""
    manifest = build_sized_stateful_set(zone, replace(shape, replicas=after))
    return SetReplicas(manifest, before, after)
