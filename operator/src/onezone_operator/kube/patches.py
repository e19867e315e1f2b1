"""Reads and writes objects that the operator patches: for labels, and for a second IP family."""

from collections.abc import Sequence

from onezone_operator import naming
from onezone_operator.errors import Conflict, FactsChanged, Forbidden, NotFound
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.observed import Manifest, ObjectKey
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.labels import build_label_patch
from onezone_operator.resources.metadata import is_foreign
from onezone_operator.resources.services import second_slice_name


async def observe_label_patches(
    kube: KubeApi, zone: OneZone, volumes: Sequence[Manifest]
) -> dict[ObjectKey, Manifest]:
    """Return a metadata patch for each Secret and PVC whose labels differ from spec.labels.

    It checks the PVCs in ``volumes``, and the zone's Secrets that the operator manages.
    """
    selector = naming.zone_selector(zone.name)
    secrets = [
        secret
        for secret in await kube.list_objects("Secret", zone.namespace, selector=selector)
        if secret["metadata"]["labels"].get(naming.MANAGED_BY_LABEL) == naming.OPERATOR
        and not is_foreign(zone, secret)
    ]
    return {
        (kind, live["metadata"]["name"]): patch | {"uid": live["metadata"]["uid"]}
        for kind, objects in (("Secret", secrets), ("PersistentVolumeClaim", volumes))
        for live in objects
        if (patch := build_label_patch(zone, live["metadata"])) is not None
    }


async def observe_spare_slice(kube: KubeApi, zone: OneZone) -> dict[ObjectKey, Manifest]:
    """Return the leftover EndpointSlice of a zone that is no longer dual-stack, or {}.

    It is found by listing, which the cache answers. Getting a missing object would cost repeated
    requests.
    """
    if zone.has_second_family:
        return {}
    kind = "EndpointSlice"
    name = second_slice_name(zone)
    slices = await kube.list_objects(kind, zone.namespace, selector=naming.zone_selector(zone.name))
    for live in slices:
        if live["metadata"]["name"] == name and not is_foreign(zone, live):
            return {(kind, name): {"kind": kind, **live}}
    return {}


async def patch_object(kube: KubeApi, zone: OneZone, key: ObjectKey, change: Manifest) -> None:
    """Send a merge patch, whose uid or resourceVersion is its precondition.

    Raises:
        FactsChanged: the object was changed or deleted meanwhile.
        Forbidden: the API server does not store one of the patch's labels.
    """
    kind, name = key
    try:
        written = await kube.patch(kind, zone.namespace, name, change, manager=naming.FIELD_MANAGER)
    except (Conflict, NotFound) as error:
        raise FactsChanged(f"{kind} {name} was changed meanwhile") from error
    stored = written["metadata"].get("labels") or {}
    for label, value in change["metadata"].get("labels", {}).items():
        if value is not None and stored.get(label) != value:
            raise Forbidden(f"an admission webhook changes the label {label} of {kind} {name}")
