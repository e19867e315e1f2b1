"""Applies spec.labels to Secrets and PVCs, which are created once and never applied again.

An annotation lists the keys that came from the spec. So a label that leaves the spec is removed,
and other tools' labels stay.
"""

from onezone_operator import naming
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone

KEYS_ANNOTATION = f"{naming.GROUP}/labels"


def build_label_record(zone: OneZone) -> dict[str, str]:
    """Return the annotation that lists the keys of spec.labels; none if there are no labels."""
    return {KEYS_ANNOTATION: ",".join(sorted(zone.spec.labels))} if zone.spec.labels else {}


def build_label_patch(zone: OneZone, metadata: Manifest) -> Manifest | None:
    """Return the merge patch for an object's ``metadata``, or None if its labels are up to date.

    The patch sets ``spec.labels``, removes the labels that have left the spec, and updates the
    annotation that lists them.
    """
    recorded = (metadata.get("annotations") or {}).get(KEYS_ANNOTATION)
    wanted = build_label_record(zone).get(KEYS_ANNOTATION)
    labels = metadata.get("labels") or {}
    if recorded == wanted and zone.spec.labels.items() <= labels.items():
        return None
    removable = labels.keys() - naming.object_labels(zone.name).keys()
    former = {key: None for key in (recorded or "").split(",") if key in removable}
    return {"labels": {**former, **zone.spec.labels}, "annotations": {KEYS_ANNOTATION: wanted}}
