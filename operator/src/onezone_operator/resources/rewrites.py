"""Records on an object how admission has rewritten its manifest, such as an image's registry.

The API server's answer to an apply is the closest that the operator can get, so its differences
are no drift. The record is an annotation, which outlasts the operator and which the plugin sees.
"""

import json
from typing import Any

from onezone_operator import naming
from onezone_operator.models.observed import Manifest
from onezone_operator.resources.metadata import digest

Rewrites = dict[str, list[str]]
"""The applied and the stored value, by the field's path."""

_VALUE_MAX = 512


def build_rewrite(applied: Any, stored: Any) -> list[str]:
    """Return ``[applied, stored]``, the record of one rewritten field.

    A value that is not a short string is replaced by its hash.
    """
    return [
        value if isinstance(value, str) and len(value) <= _VALUE_MAX else digest(value)
        for value in (applied, stored)
    ]


def read_rewrites(live: Manifest | None) -> Rewrites:
    """Return the rewrites in an object's annotation: [applied, stored] by the field's path.

    The result is empty if the object or the annotation is missing, or the annotation is malformed.
    """
    annotations = (live or {}).get("metadata", {}).get("annotations") or {}
    try:
        record = json.loads(annotations[naming.REWRITTEN_ANNOTATION])
        return {path: [str(applied), str(stored)] for path, (applied, stored) in record.items()}
    except KeyError, ValueError, TypeError, AttributeError, RecursionError:
        return {}


def with_rewrites(manifest: Manifest, rewrites: Rewrites) -> Manifest:
    """Return the manifest with ``rewrites`` as an annotation, or unchanged if there are none."""
    if not rewrites:
        return manifest
    record = {naming.REWRITTEN_ANNOTATION: json.dumps(rewrites, sort_keys=True)}
    annotations = {**manifest["metadata"].get("annotations", {}), **record}
    return {**manifest, "metadata": {**manifest["metadata"], "annotations": annotations}}


def applied_image(statefulset: Manifest) -> str:
    """Return the servers' image as the operator applied it; empty if there is none."""
    pod = statefulset.get("spec", {}).get("template", {}).get("spec", {})
    images = {container.get("name"): container["image"] for container in pod.get("containers", ())}
    image = str(images.get(naming.CONTAINER) or next(iter(images.values()), ""))
    path = f"spec.template.spec.containers[{naming.CONTAINER}].image"
    applied, stored = read_rewrites(statefulset).get(path, (image, image))
    return applied if stored == image else image
