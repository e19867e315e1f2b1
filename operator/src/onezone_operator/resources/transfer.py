"""Builds the short-lived pod through which the plugin copies a backup from or to a PVC."""

from onezone_operator import naming
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.memo import NOT_SAVED_LABELS
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.scheduling import Resources
from onezone_operator.resources.containers import build_confinement, build_job_pod, build_resources
from onezone_operator.resources.pod_settings import adapt_pod
from onezone_operator.resources.storages import build_access_to

LIFE_SECONDS = 3600
"""The pod ends by itself, and so releases the PVC, if the plugin is killed."""


def build_transfer_pod(
    zone: OneZone, name: str, storage: BackupStorage, *, read_only: bool
) -> Manifest:
    """Build an idle pod that mounts ``storage`` as the zone's Jobs do, and has no credentials."""
    access = build_access_to(storage, read_only=read_only)
    container = {
        "name": naming.BACKUP_CONTAINER,
        "image": zone.spec.image,
        "imagePullPolicy": zone.spec.image_pull_policy,
        "command": ["sleep", str(LIFE_SECONDS)],
        "env": [],
        "resources": build_resources(zone, zone.spec.job_resources or Resources()),
        "securityContext": build_confinement(),
        "volumeMounts": list(access.mounts),
    }
    labels = {
        "app.kubernetes.io/name": "onezone-transfer",
        naming.BACKUP_ZONE_LABEL: zone.name,
        **NOT_SAVED_LABELS,
    }
    spec = build_job_pod(zone, container, access.volumes) | {"terminationGracePeriodSeconds": 1}
    pod = adapt_pod(zone, {"metadata": {"labels": labels}, "spec": spec})
    metadata = {**pod["metadata"], "name": name, "namespace": zone.namespace}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod["spec"]}
