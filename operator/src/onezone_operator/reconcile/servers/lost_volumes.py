"""Finds the servers whose volume is being deleted or has lost its data, and says what helps.

Kubernetes keeps a deleted PVC for as long as its pod exists, so stopping that pod destroys the
data. Only a replacement, which ``reconcile.healing`` requests, may do that.
"""

from onezone_operator import naming
from onezone_operator.models.observed import ObservedVolume, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.identity import is_bootstrapped
from onezone_operator.reconcile.quorum import Diagnosis, Health, majority
from onezone_operator.reconcile.steps import Wait

DATA_LOST = "DataLost"


def volume_of(observed: ObservedZone, server: str) -> ObservedVolume | None:
    """Return the server's PVC, or None if it has none."""
    return observed.volume(f"{naming.DATA_VOLUME}-{server}")


def holds_deleted_volume(observed: ObservedZone, server: str) -> bool:
    """Return True if only the server's pod keeps its deleted PVC from being destroyed."""
    pod, volume = observed.pod(server), volume_of(observed, server)
    return bool(pod and not pod.is_terminating and volume and volume.is_terminating)


def find_deleted(observed: ObservedZone, diagnosis: Diagnosis) -> list[str]:
    """Return the members that hold a deleted PVC. If no member is known, every pod counts."""
    servers = diagnosis.members or observed.pods
    return sorted(each.name for each in servers if holds_deleted_volume(observed, each.name))


def plan_deleted_volumes(
    zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis
) -> Wait | None:
    """Return a ``Wait`` while a member holds a deleted PVC, or else None.

    It stalls the zone if that server cannot be replaced without a user's help.
    """
    if not (servers := find_deleted(observed, diagnosis)):
        return None
    text = f"The PVC of {', '.join(servers)} is deleted, and its data goes when its pod stops"
    fenced = [name for name in servers if (pod := observed.pod(name)) and pod.is_fenced]
    if max(zone.spec.replicas, len(observed.pods)) == 1:
        advice = "This is the only copy. Set spec.replicas to 3, which copies it to new volumes"
    elif diagnosis.health is Health.NO_QUORUM:
        advice = (
            "There is no quorum to replace it. Bring the other servers back, or keep the volume as"
            " 'Bring a volume back' in the manual says"
        )
    elif fenced:
        advice = f"Unfence {fenced[0]}, so that it can be replaced"
    else:
        advice = "It is replaced once the other servers are healthy voters"
        return Wait("VolumeDeleted", f"{text}. {advice}", is_trouble=True)
    return Wait("VolumeNotReplaceable", f"{text}: do not delete it. {advice}", is_trouble=True)


def plan_lost_data(zone: OneZone, observed: ObservedZone, diagnosis: Diagnosis) -> Wait | None:
    """Return a ``Wait`` with advice if servers have lost data that they cannot get back by
    themselves, or else None.

    A running zone refills a minority of its servers. A hibernated one cannot, until it is woken.
    """
    if diagnosis.is_quorate or not is_bootstrapped(zone, observed):
        return None
    voters = {member.name for member in diagnosis.voters} or {
        server.name for server in zone.status.servers if server.voter
    }
    statefulset = observed.statefulset
    if not observed.pods and statefulset is not None and statefulset.replicas == 0:
        return _plan_stopped(zone, observed, voters)
    voters = voters or {pod.name for pod in observed.pods}
    empty = {name for name, report in observed.reports.items() if not report.initialised}
    left = voters - empty
    if not voters or len(left) >= majority(len(voters)):
        return None
    if not left:
        return _wait(DATA_LOST, f"The volumes of all servers are empty. {_restore(zone)}")
    return _wait(
        DATA_LOST,
        f"The volumes of {', '.join(sorted(voters & empty))} are empty, so the quorum cannot"
        f" return. Rebuild the zone from {', '.join(sorted(left))} with 'kubectl onezone recover"
        f" {zone.name} -n {zone.namespace}'",
    )


def _plan_stopped(zone: OneZone, observed: ObservedZone, voters: set[str]) -> Wait | None:
    """Return a ``Wait`` if a zone without pods has lost volumes, or else None.

    If none is left, it is not woken: new PVCs would take the names of those that may come back.
    """
    wake = "Wake the zone (spec.hibernated)"
    if all(volume.is_terminating for volume in observed.volumes):
        first = f". {wake} before that" if zone.spec.hibernated else ""
        return _wait("VolumesLost", f"The PVCs of all servers are gone. {_restore(zone)}{first}")
    if not zone.spec.hibernated:
        return None
    gone = [
        name
        for name in sorted(voters)
        if (volume := volume_of(observed, name)) is None or volume.is_terminating
    ]
    if gone:
        has_quorum = len(voters) - len(gone) >= majority(len(voters))
        then = "to copy the data from the others" if has_quorum else "and then recover its quorum"
        return _wait("VolumesLost", f"The PVC of {', '.join(gone)} is gone. {wake}, {then}")
    stalled = zone.status.condition("Stalled")
    if stalled is not None and stalled.reason == DATA_LOST:
        text = f"Volumes were empty when the zone stopped. {wake} once you have restored them"
        return _wait(DATA_LOST, text)
    return None


def _restore(zone: OneZone) -> str:
    """Return the advice for a zone that has no copy of its database."""
    return (
        "Bring them back from snapshots, or restore a backup with 'kubectl onezone restore"
        f" {zone.name} --backup NAME -n {zone.namespace}'"
    )


def _wait(reason: str, message: str) -> Wait:
    return Wait(reason, message, is_trouble=True)
