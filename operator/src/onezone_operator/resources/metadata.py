"""The metadata of a zone's objects: labels, owner, and the hash of the applied manifest."""

import hashlib
import json
from typing import Any

from onezone_operator import naming
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone


def build_owner(zone: OneZone) -> dict[str, Any]:
    """Build the owner reference, by which children are garbage-collected with their zone."""
    return {
        "apiVersion": naming.API_VERSION,
        "kind": naming.KIND,
        "name": zone.name,
        "uid": zone.metadata.uid,
        "controller": True,
        "blockOwnerDeletion": True,
    }


def build_job_annotations(zone: OneZone) -> dict[str, str]:
    """Return a Job's annotation with the zone's generation, which reveals an outdated Job."""
    return {naming.GENERATION_ANNOTATION: str(zone.metadata.generation)}


def build_labels(zone: OneZone) -> dict[str, str]:
    """Return the labels of an object of the zone: those of spec.labels, and the operator's."""
    return zone.spec.labels | naming.object_labels(zone.name)


def build_metadata(
    zone: OneZone, name: str, *, annotations: dict[str, str] | None = None
) -> dict[str, Any]:
    """Name, labels and owner of an object of the zone."""
    metadata: dict[str, Any] = {
        "name": name,
        "namespace": zone.namespace,
        "labels": build_labels(zone),
        "ownerReferences": [build_owner(zone)],
    }
    if annotations:
        metadata["annotations"] = dict(annotations)
    return metadata


def digest(value: Any) -> str:
    """A short hash of JSON data."""
    text = json.dumps(value, sort_keys=True, separators=(",", ":"))
    return hashlib.sha256(text.encode()).hexdigest()[:16]


def with_digest(manifest: Manifest, *, of: Manifest | None = None) -> Manifest:
    """Return a copy of the manifest, annotated with its own hash, or with that of ``of``."""
    metadata = manifest["metadata"]
    annotations = {
        **metadata.get("annotations", {}),
        naming.DESIRED_ANNOTATION: digest(manifest if of is None else of),
    }
    return {**manifest, "metadata": {**metadata, "annotations": annotations}}


def is_foreign(zone: OneZone, live: Manifest) -> bool:
    """Return True if the existing object ``live`` does not belong to this OneZone.

    An object with owners belongs to the OneZone only if one of them has the OneZone's uid. An
    object without owners belongs to it if it has the zone's label, as one does that was kept from
    an earlier OneZone of the same name. Foreign objects must not be touched.
    """
    metadata = live.get("metadata", {})
    owners = metadata.get("ownerReferences") or []
    if owners:
        return all(owner.get("uid") != zone.metadata.uid for owner in owners)
    return not has_zone_label(zone, live)


def is_owned(zone: OneZone, live: Manifest) -> bool:
    """Return True if the object ``live`` has an owner reference with this OneZone's UID."""
    owners = live.get("metadata", {}).get("ownerReferences") or ()
    return any(owner.get("uid") == zone.metadata.uid for owner in owners)


def has_zone_label(zone: OneZone, live: Manifest) -> bool:
    """Return True if the object ``live`` is labelled with this zone's name.

    For PVCs and cert-manager's Secret, nothing else shows which zone they belong to.
    """
    labels = live.get("metadata", {}).get("labels") or {}
    return bool(labels.get(naming.ZONE_LABEL) == zone.name)
