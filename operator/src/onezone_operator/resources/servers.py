"""Builds the servers' StatefulSet, and the PodDisruptionBudget that protects the quorum."""

from typing import Any

from onezone_operator import naming
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.base import SecretReference
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.labels import build_label_record
from onezone_operator.resources.metadata import build_labels, build_metadata
from onezone_operator.resources.pod import build_pod_template


def build_stateful_set(
    zone: OneZone,
    *,
    replicas: int,
    zone_uuid: str,
    live: Manifest | None = None,
    restore_storage: BackupStorage | None = None,
    import_digest: str = "",
    recovery_key: SecretReference | None = None,
) -> Manifest:
    """Build the StatefulSet.

    Args:
        zone: the zone, its image filled in.
        replicas: the number of pods, which follows the membership, not ``spec.replicas``.
        zone_uuid: written on each volume, to identify it if it is retained.
        live: the existing StatefulSet. Its PVC templates are immutable, so they are copied;
            ``reconcile.servers.volumes`` handles changes to them.
        restore_storage: mounted in the init container during a restore.
        recovery_key: likewise.
        import_digest: the digest of the approved import, until the first server has run it.
    """
    claims = [_claim(zone, zone_uuid)]
    if live is not None:
        claims = [_copy_claim(each) for each in live["spec"]["volumeClaimTemplates"]]
    return {
        "apiVersion": "apps/v1",
        "kind": "StatefulSet",
        "metadata": build_metadata(zone, zone.name),
        "spec": {
            "serviceName": naming.servers_service_name(zone.name),
            "replicas": replicas,
            # Which server is replaced, and when, depends on its role: the operator decides.
            "updateStrategy": {"type": "OnDelete"},
            # After an outage all servers must start at once: one alone has no quorum to be ready.
            "podManagementPolicy": "Parallel",
            # The operator applies the spec's policy: see reconcile.objects.retention.
            "persistentVolumeClaimRetentionPolicy": {
                "whenDeleted": "Retain",
                "whenScaled": "Retain",
            },
            "revisionHistoryLimit": 5,
            "selector": {"matchLabels": naming.selector_labels(zone.name)},
            "template": build_pod_template(
                zone, restore_storage, import_digest=import_digest, recovery_key=recovery_key
            ),
            "volumeClaimTemplates": claims,
        },
    }


def build_disruption_budget(zone: OneZone, *, voters: int) -> Manifest:
    """Build the PodDisruptionBudget: as many servers may be down as the quorum allows.

    A zone's only server may be evicted too. An unready pod may be evicted only while the others are
    a quorum (IfHealthyBudget). During an election all are briefly unready, and AlwaysAllow would
    let all of them be evicted. Only a copy of a zone whose servers may not run yet gets
    AlwaysAllow.
    """
    # The pods of a closed copy are never ready, and would block every drain.
    policy = "AlwaysAllow" if zone.is_closed_copy else "IfHealthyBudget"
    return {
        "apiVersion": "policy/v1",
        "kind": "PodDisruptionBudget",
        "metadata": build_metadata(zone, zone.name),
        "spec": {
            "maxUnavailable": tolerated_losses(voters),
            "unhealthyPodEvictionPolicy": policy,
            "selector": {"matchLabels": naming.selector_labels(zone.name)},
        },
    }


def tolerated_losses(voters: int) -> int:
    """Return how many of ``voters`` servers may be down while a majority remains.

    For a single server, return 1: it is not highly available anyway, and would block every drain.
    """
    return max((voters - 1) // 2, 0) if voters > 1 else 1


def _claim(zone: OneZone, zone_uuid: str) -> dict[str, Any]:
    """Build the PVC template for the servers' data from ``spec.storage``."""
    storage = zone.spec.storage
    spec: dict[str, Any] = {
        "accessModes": ["ReadWriteOnce"],
        "resources": {"requests": {"storage": storage.size}},
    }
    if storage.storage_class_name is not None:
        spec["storageClassName"] = storage.storage_class_name
    return {
        "metadata": {
            "name": naming.DATA_VOLUME,
            "labels": build_labels(zone),
            "annotations": {
                naming.UUID_ANNOTATION: zone_uuid,
                **naming.KEPT_ANNOTATIONS,
                **build_label_record(zone),
            },
        },
        "spec": spec,
    }


def _copy_claim(live: dict[str, Any]) -> dict[str, Any]:
    """Copy a live PVC template, with only the fields that the operator sets."""
    metadata = {
        key: value
        for key, value in live["metadata"].items()
        if key in {"name", "labels", "annotations"}
    }
    spec = {
        key: value
        for key, value in live["spec"].items()
        if key in {"accessModes", "resources", "storageClassName"}
    }
    return {"metadata": metadata, "spec": spec}
