"""Avoids restarting pods when only the placement limits or the startup of their template change.

The limits are the topology spread constraints that the operator adds. Any change gives a
StatefulSet a new revision, but limits matter only to a pod without a node. So before they change,
the current pods are annotated with a hash of the rest of the template. The same goes for the fields
of ``resources.startup``, which an upgrade of the operator changes.
"""

import contextlib
from dataclasses import replace

from onezone_operator import naming
from onezone_operator.errors import Conflict, FactsChanged, NotFound
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.observed import Manifest, ObservedPod, ObservedZone
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.metadata import digest
from onezone_operator.resources.pod_settings import build_spread
from onezone_operator.resources.startup import REQUEST_VARIABLE, with_former_startup, with_variable


async def mark_current_pods(kube: KubeApi, zone: OneZone, observed: ObservedZone) -> None:
    """Annotate the up-to-date pods, so that new limits do not make them outdated.

    Raises:
        FactsChanged: a pod was replaced, or it is not known yet which are up to date.
    """
    if observed.statefulset is None or not observed.statefulset.is_current:
        raise FactsChanged("the StatefulSet's controller has not observed its last change")
    template = _hash_template(zone, observed.objects["StatefulSet", zone.name])
    annotations = {naming.TEMPLATE_ANNOTATION: template}
    for pod in observed.pods:
        if pod.revision != observed.statefulset.update_revision or pod.template == template:
            continue
        change = {"metadata": {"uid": pod.uid, "annotations": annotations}}
        try:
            await kube.patch("Pod", zone.namespace, pod.name, change, manager=naming.FIELD_MANAGER)
        except (Conflict, NotFound) as error:
            raise FactsChanged(f"pod {pod.name} was replaced meanwhile") from error


async def prepare_new_startup(kube: KubeApi, zone: OneZone, observed: ObservedZone) -> None:
    """Let the pods outlast the next apply of the StatefulSet, if that has a former startup.

    Annotates the up-to-date pods. A StatefulSet that was just restored also loses its startup probe
    and its former variable: the operator does not manage them yet, so the apply would add to them.

    Raises:
        FactsChanged: as ``mark_current_pods``, or those fields were removed.
    """
    if (live := observed.objects.get(("StatefulSet", zone.name))) is None:
        return
    spec = with_variable(live["spec"]["template"]["spec"], REQUEST_VARIABLE)
    if spec == live["spec"]["template"]["spec"]:
        return
    await mark_current_pods(kube, zone, observed)
    if live["metadata"].get("ownerReferences"):
        return
    for container in spec["containers"]:
        container.pop("startupProbe", None)
    change = {
        "metadata": {"resourceVersion": live["metadata"]["resourceVersion"]},
        "spec": {"template": {"spec": spec}},
    }
    with contextlib.suppress(Conflict, NotFound):
        await kube.patch(
            "StatefulSet", zone.namespace, zone.name, change, manager=naming.FIELD_MANAGER
        )
    raise FactsChanged("the restored StatefulSet had a former startup")


def carry_revisions(zone: OneZone, observed: ObservedZone) -> ObservedZone:
    """Return ``observed`` with the latest revision set on the pods that need no restart.

    These are the scheduled pods whose annotation shows that only their limits are outdated. Nothing
    is written.
    """
    if observed.statefulset is None or not any(pod.template for pod in observed.pods):
        return observed
    template = _hash_template(zone, observed.objects["StatefulSet", zone.name])
    revision = observed.statefulset.update_revision

    def carry(pod: ObservedPod) -> ObservedPod:
        """Return the pod with the latest revision, if it is scheduled and its hash matches."""
        return replace(pod, revision=revision) if pod.node and pod.template == template else pod

    return replace(observed, pods=tuple(map(carry, observed.pods)))


def _hash_template(zone: OneZone, stateful_set: Manifest) -> str:
    """Return a hash of the StatefulSet's pod template that ignores its limits and its startup."""
    template = with_former_startup(stateful_set["spec"]["template"])
    spec = {**template["spec"], "topologySpreadConstraints": [], **build_spread(zone)}
    return digest({**template, "spec": spec})
