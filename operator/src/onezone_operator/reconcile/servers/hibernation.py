"""Plans hibernation: the pods are stopped one by one, and volumes and members are kept.

The StatefulSet removes the highest ordinal first. A leader transfers leadership when it stops, so
the first server is the last to go. Waking needs no step of its own: members without pods get them
back, all at once.
"""

from dataclasses import replace

from onezone_operator import naming
from onezone_operator.models.observed import ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.reconcile.steps import Nothing, SetReplicas, Step, Wait
from onezone_operator.resources.children import Shape, build_sized_stateful_set


def is_asleep(zone: OneZone, observed: ObservedZone) -> bool:
    """Whether the zone is hibernated and all its pods are gone."""
    statefulset = observed.statefulset
    return (
        zone.spec.hibernated
        and not observed.pods
        and statefulset is not None
        and statefulset.replicas == 0
    )


def plan_hibernation(zone: OneZone, observed: ObservedZone, shape: Shape) -> Step | None:
    """Return the next step of hibernation, or None unless spec.hibernated is set.

    The step scales the StatefulSet down by one, waits for a terminating pod, or is ``Nothing`` once
    all pods are gone. This needs neither a quorum nor a leader: it is reversible, and the volumes
    do not change.
    """
    if not zone.spec.hibernated:
        return None
    assert observed.statefulset is not None
    pods = observed.statefulset.replicas
    for pod in observed.pods:
        ordinal = naming.server_ordinal(zone.name, pod.name)
        if ordinal is None or ordinal >= pods:
            return Wait(
                "PodTerminating", f"Hibernating: waiting until the pod of {pod.name} is gone"
            )
    if pods > 0:
        manifest = build_sized_stateful_set(zone, replace(shape, replicas=pods - 1))
        return SetReplicas(manifest, pods, pods - 1)
    return Nothing("Hibernated", "The zone is hibernated: volumes and members are kept")
