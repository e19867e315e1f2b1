"""Writes to Kubernetes: objects, Secrets, the leader's route and statuses.

Objects are applied server-side by one field manager. Callers apply only what has drifted, so a
stable zone causes no writes.
"""

import base64
from collections.abc import Mapping
from typing import Any

from onezone_operator import naming
from onezone_operator.errors import Conflict, FactsChanged, Forbidden, NotFound
from onezone_operator.kube.adoption import release_fields
from onezone_operator.kube.interface import KubeApi
from onezone_operator.kube.rewrites import apply_and_record
from onezone_operator.models.observed import Manifest, ObjectKey
from onezone_operator.models.onezone import Metadata, OneZone
from onezone_operator.models.onezonetask import OneZoneTask, OneZoneTaskStatus
from onezone_operator.models.status import OneZoneStatus
from onezone_operator.resources.labels import build_label_record
from onezone_operator.resources.metadata import build_metadata

_CONDITIONAL = frozenset({"StatefulSet", "ConfigMap"})
"""Kinds whose content depends on the zone's state, so that a delayed write is harmful."""

_NEVER = "1"
"""A resourceVersion that no object has, since etcd starts with it.

It makes an apply create-only: the API server ignores the version when it creates an object, and
refuses an update with a wrong one.
"""


async def apply_objects(
    kube: KubeApi, manifests: tuple[Manifest, ...], *, seen: Mapping[ObjectKey, Manifest]
) -> None:
    """Apply manifests in order, since later ones may depend on earlier ones.

    ``seen`` has the existing objects as they were observed. One without an owner, as after a
    restore, first loses its other field managers if its manifest gives it an owner.

    A request of a killed operator may arrive after its successor has moved on. An object that was
    not observed is therefore only created, never updated: it would be foreign, or newer. A
    StatefulSet or ConfigMap is updated only if it is unchanged since it was observed. A delayed
    replica count would remove a new member's pod, and a delayed ConfigMap would bootstrap the zone
    again. Delayed writes of other kinds are harmless.

    Raises:
        FactsChanged: an object was created, changed or deleted in the meantime.
    """
    for manifest in manifests:
        live = seen.get((manifest["kind"], manifest["metadata"]["name"]))
        if live is not None:
            live = await release_fields(kube, manifest, live)
        if live is None:
            condition = {"resourceVersion": _NEVER}
        elif manifest["kind"] in _CONDITIONAL:
            condition = {key: live["metadata"][key] for key in ("uid", "resourceVersion")}
        else:
            condition = {}
        try:
            await apply_and_record(kube, manifest, live=live, condition=condition)
        except Conflict as error:
            name = f"{manifest['kind']} {manifest['metadata']['name']}"
            raise FactsChanged(f"{name} is not what was seen any more") from error


def secret_data(secret: Manifest | None) -> dict[str, bytes]:
    """Return a Secret's decoded values, or {} for None. Invalid Base64 is skipped."""
    values = {}
    for key, value in ((secret or {}).get("data") or {}).items():
        try:
            values[key] = base64.b64decode(value, validate=True)
        except ValueError:
            continue
    return values


async def read_secret(kube: KubeApi, zone: OneZone, name: str) -> Manifest | None:
    """Read a Secret of the zone's namespace. Return None if it does not exist."""
    try:
        return await kube.get("Secret", zone.namespace, name)
    except NotFound:
        return None


async def replace_secret(
    kube: KubeApi,
    zone: OneZone,
    name: str,
    values: Mapping[str, bytes],
    *,
    live: Manifest | None,
    annotations: Mapping[str, str | None] | None = None,
    kind: str = "Opaque",
) -> None:
    """Replace all values of a Secret, unless it has changed since it was read as ``live``.

    ``annotations`` are merged, and one whose value is None is removed. If ``live`` is None, the
    Secret is created with the type ``kind``, and ``annotations`` are ignored.

    Raises:
        FactsChanged: it was created or changed in the meantime.
    """
    if live is None:
        await create_secret(kube, zone, name, values, live=None, kind=kind)
        return
    metadata: dict[str, Any] = build_metadata(zone, name)
    if name in naming.kept_secret_names(zone.name):
        del metadata["ownerReferences"]
    metadata["labels"] = naming.object_labels(zone.name)  # spec.labels have their own step
    metadata["resourceVersion"] = live["metadata"]["resourceVersion"]
    if annotations:
        metadata["annotations"] = dict(annotations)
    gone: dict[str, str | None] = dict.fromkeys(live.get("data") or {})
    change = {"metadata": metadata, "data": {**gone, **_encoded(values)}}
    try:
        await kube.patch(
            "Secret", zone.namespace, name, change, manager=naming.SECRET_FIELD_MANAGER
        )
    except Conflict as error:
        raise FactsChanged(f"Secret {name} was changed meanwhile") from error


async def create_secret(
    kube: KubeApi,
    zone: OneZone,
    name: str,
    values: Mapping[str, bytes],
    *,
    live: Manifest | None,
    owned: bool = True,
    annotations: dict[str, str] | None = None,
    kind: str = "Opaque",
) -> None:
    """Create the Secret ``name`` with ``values``, or overwrite the unusable Secret ``live``.

    ``kind`` is the Secret's type. With ``owned``, it is deleted together with the OneZone, unless
    it is one of ``naming.kept_secret_names``.

    No other Secret is overwritten, because its values could not be regenerated. A request of a
    killed operator may arrive after its successor has created the Secret, and the servers already
    use it.

    Raises:
        FactsChanged: it was created or changed in the meantime.
    """
    manifest = _build_secret(zone, name, values, owned=owned, annotations=annotations, kind=kind)
    try:
        if live is None:
            await kube.create(manifest, manager=naming.SECRET_FIELD_MANAGER)
            return
        manifest["metadata"]["resourceVersion"] = live["metadata"]["resourceVersion"]
        await kube.apply(manifest, manager=naming.SECRET_FIELD_MANAGER)
    except Conflict as error:
        raise FactsChanged(f"Secret {name} was made meanwhile") from error


def _build_secret(
    zone: OneZone,
    name: str,
    values: Mapping[str, bytes],
    *,
    owned: bool,
    annotations: dict[str, str] | None,
    kind: str,
) -> Manifest:
    """Return the manifest of a Secret of type ``kind``. With ``owned``, the OneZone owns it."""
    if name in naming.kept_secret_names(zone.name):
        annotations = {**naming.KEPT_ANNOTATIONS, **(annotations or {})}
        owned = False
    annotations = build_label_record(zone) | (annotations or {})
    metadata = build_metadata(zone, name, annotations=annotations)
    if not owned:
        del metadata["ownerReferences"]
    return {
        "apiVersion": "v1",
        "kind": "Secret",
        "metadata": metadata,
        "type": kind,
        "data": _encoded(values),
    }


def _encoded(values: Mapping[str, bytes]) -> dict[str, str]:
    """Encode values as Base64, for a Secret's ``data``."""
    return {key: base64.b64encode(value).decode() for key, value in values.items()}


async def add_to_secret(
    kube: KubeApi, zone: OneZone, live: Manifest, values: Mapping[str, bytes]
) -> None:
    """Add values to the Secret that was read, and leave the others.

    Raises:
        FactsChanged: it was changed or deleted meanwhile.
    """
    name = live["metadata"]["name"]
    change = {
        "metadata": {"resourceVersion": live["metadata"]["resourceVersion"]},
        "data": _encoded(values),
    }
    try:
        await kube.patch(
            "Secret", zone.namespace, name, change, manager=naming.SECRET_FIELD_MANAGER
        )
    except (Conflict, NotFound) as error:
        raise FactsChanged(f"Secret {name} was changed meanwhile") from error


async def annotate_secret(
    kube: KubeApi, zone: OneZone, name: str, annotations: dict[str, str]
) -> None:
    """Add annotations to a Secret, as the operator's field manager for Secrets."""
    await kube.patch(
        "Secret",
        zone.namespace,
        name,
        {"metadata": {"annotations": annotations}},
        manager=naming.SECRET_FIELD_MANAGER,
    )


async def protect_object(kube: KubeApi, zone: OneZone, key: ObjectKey) -> None:
    """Add the annotations that keep Argo CD from pruning an object. Existing values stay.

    Raises:
        FactsChanged: it was changed or deleted meanwhile.
        Forbidden: the API server does not store them.
    """
    kind, name = key
    try:
        metadata = (await kube.get(kind, zone.namespace, name))["metadata"]
        known = metadata.get("annotations") or {}
        missing = {
            annotation: value
            for annotation, value in naming.KEPT_ANNOTATIONS.items()
            if annotation not in known
        }
        change = {"resourceVersion": metadata["resourceVersion"], "annotations": missing}
        written = await kube.patch(
            kind, zone.namespace, name, {"metadata": change}, manager=naming.SECRET_FIELD_MANAGER
        )
    except (Conflict, NotFound) as error:
        raise FactsChanged(f"{kind} {name} was changed meanwhile") from error
    if removed := sorted(missing.keys() - (written["metadata"].get("annotations") or {}).keys()):
        raise Forbidden(f"an admission webhook removes {removed[0]} from {kind} {name}")


async def write_route(
    kube: KubeApi,
    zone: OneZone,
    *,
    leader: str,
    address: str,
    node: str | None,
    pod_uid: str,
    term: int,
    obsolete_version: str = "",
) -> None:
    """Point the leader's EndpointSlice at a pod, unless it was written in a later term.

    A slice whose resourceVersion is ``obsolete_version`` is replaced whatever its term.

    Raises:
        FactsChanged: it was written meanwhile, or carries a later term.
    """
    name = naming.leader_slice_name(zone.name)
    live = await kube.get("EndpointSlice", zone.namespace, name)
    annotations = live["metadata"].get("annotations") or {}
    known = annotations.get(naming.TERM_ANNOTATION, "0")
    is_obsolete = live["metadata"]["resourceVersion"] == obsolete_version
    if known.isdecimal() and int(known) > term and not is_obsolete:
        raise FactsChanged(f"the route was written in term {known}, later than {term}")
    endpoint: dict[str, Any] = {
        "addresses": [address],
        "conditions": {"ready": True, "serving": True, "terminating": False},
        "targetRef": {
            "kind": "Pod",
            "name": leader,
            "namespace": zone.namespace,
            "uid": pod_uid,
        },
    }
    if node is not None:
        endpoint["nodeName"] = node
    change = {
        "metadata": {
            # Compare and swap: the leader's hook writes here too.
            "resourceVersion": live["metadata"]["resourceVersion"],
            "annotations": {
                naming.TERM_ANNOTATION: str(term),
                naming.LEADER_ANNOTATION: leader,
            },
        },
        "endpoints": [endpoint],
    }
    try:
        await kube.patch(
            "EndpointSlice", zone.namespace, name, change, manager=naming.ROUTE_FIELD_MANAGER
        )
    except Conflict as error:
        raise FactsChanged("the route was written by its leader meanwhile") from error


async def delete_pod(kube: KubeApi, zone: OneZone, name: str, *, uid: str) -> None:
    """Delete the pod with this uid, if it still exists.

    Raises:
        FactsChanged: another pod has its name by now.
    """
    await delete_object(kube, zone, "Pod", name, uid=uid)


async def fence_pod(kube: KubeApi, zone: OneZone, name: str, *, uid: str, is_fenced: bool) -> None:
    """Set or remove the fence annotation of the pod with this uid.

    Raises:
        FactsChanged: it is gone, or another pod has its name by now.
    """
    # The uid makes the patch fail on a replacement pod.
    mark = {naming.FENCED_ANNOTATION: "true" if is_fenced else None}
    change = {"metadata": {"uid": uid, "annotations": mark}}
    try:
        await kube.patch("Pod", zone.namespace, name, change, manager=naming.FIELD_MANAGER)
    except (Conflict, NotFound) as error:
        raise FactsChanged(f"pod {name} was replaced meanwhile") from error


async def delete_object(
    kube: KubeApi, zone: OneZone, kind: str, name: str, *, uid: str, version: str | None = None
) -> None:
    """Delete the object with this uid, if it still exists.

    Raises:
        FactsChanged: another object has its name by now, or it no longer has ``version``.
    """
    try:
        await kube.delete(kind, zone.namespace, name, uid=uid, version=version)
    except NotFound:
        return
    except Conflict as error:
        raise FactsChanged(f"{kind} {name} was replaced meanwhile") from error


async def write_task_status(kube: KubeApi, task: OneZoneTask, status: OneZoneTaskStatus) -> None:
    """Write a task's status.

    Raises:
        FactsChanged: the task changed since it was read, or is gone.
    """
    try:
        await kube.patch(
            naming.TASK_KIND,
            task.metadata.namespace,
            task.name,
            {
                "metadata": {"resourceVersion": task.metadata.resource_version},
                "status": status.model_dump(by_alias=True),
            },
            manager=naming.STATUS_FIELD_MANAGER,
            subresource="status",
        )
    except (Conflict, NotFound) as error:
        raise FactsChanged(f"task {task.name} changed meanwhile") from error


async def write_status(kube: KubeApi, zone: OneZone, status: OneZoneStatus) -> Manifest | None:
    """Write the status and return the updated OneZone, or None if the status is unchanged.

    Raises:
        Conflict: the OneZone changed since it was read.
    """
    if status == zone.status:
        return None
    content = status.model_dump(by_alias=True)
    content["servers"] = [
        {key: value for key, value in server.items() if value is not None}
        for server in content["servers"]
    ]
    return await patch_status(kube, zone.metadata, content)


async def patch_status(kube: KubeApi, zone: Metadata, content: Manifest) -> Manifest:
    """Merge fields into a OneZone's status, and return the updated OneZone.

    Raises ``Conflict`` if it has changed since it was read.
    """
    return await kube.patch(
        naming.KIND,
        zone.namespace,
        zone.name,
        {"metadata": {"resourceVersion": zone.resource_version}, "status": content},
        manager=naming.STATUS_FIELD_MANAGER,
        subresource="status",
    )
