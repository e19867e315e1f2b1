"""Builds the Job that verifies the source of a restore before anything is changed.

For a new zone, the Job also decrypts the spec and Secrets in an encrypted backup, and copies them
into a Secret for the operator.
"""

from typing import Any

from onezone_operator import naming
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.base import SecretReference
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.recovery import RecoveryTarget
from onezone_operator.resources.containers import (
    build_confinement,
    build_job_pod,
    build_resources,
)
from onezone_operator.resources.metadata import build_job_annotations, build_metadata
from onezone_operator.resources.outbound import build_outbound_access
from onezone_operator.resources.pod import build_token_access
from onezone_operator.resources.pod_settings import adapt_pod
from onezone_operator.resources.sealing import build_one_key_access, build_recovery_access
from onezone_operator.resources.services import service_account_name
from onezone_operator.resources.storages import build_access_to

CHECK_SECONDS = 3600
KEPT_SECONDS = 3600
"""A finished Job is kept this long. A new zone then repeats a check that has failed."""

_ARCHIVE_RETRIES = 2
"""They take 30 seconds or more, in which a running zone uploads its latest entries."""

_SCRATCH = "/scratch"


def build_check_job(
    zone: OneZone,
    name: str,
    *,
    location: str,
    storage: BackupStorage | None,
    target: RecoveryTarget | None,
    key: SecretReference | None,
) -> Manifest:
    """Build the Job that runs ``onedb restore-check`` on the backup or archive at ``location``.

    ``target`` is the point in an archive to restore to, and ``key`` names the Secret that decrypts
    the source. If the Job fails, its termination message says why.
    """
    access = build_access_to(storage, read_only=True) + build_recovery_access(key)
    access += build_outbound_access(zone.spec.outbound)
    command = ["onedb", "restore-check", location, *_options(target)]
    if not zone.is_unsealing:
        access += build_one_key_access(zone)
    else:
        command.append(f"--to-secret={naming.bundle_secret_name(zone.name)}")
        access += build_token_access()
    container = {
        "name": naming.BACKUP_CONTAINER,
        "image": zone.spec.image,
        "imagePullPolicy": zone.spec.image_pull_policy,
        "command": command,
        "env": [{"name": "TMPDIR", "value": _SCRATCH}, *access.environment],
        "resources": build_resources(zone, zone.spec.job_resources),
        "securityContext": build_confinement(),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [{"name": "scratch", "mountPath": _SCRATCH}, *access.mounts],
    }
    volumes: list[dict[str, Any]] = [{"name": "scratch", "emptyDir": {}}, *access.volumes]
    pod = build_job_pod(zone, container, volumes, storage)
    if zone.is_unsealing:
        pod["serviceAccountName"] = service_account_name(zone)
    if storage is not None and storage.volume is not None:
        pod["affinity"] = pod.get("affinity", {}) | _near_servers(zone)
    # With the label of backups, their NetworkPolicy applies, and no Service selects the pod.
    labels = {"app.kubernetes.io/name": "onezone-check", naming.BACKUP_ZONE_LABEL: zone.name}
    evicted = {"action": "Ignore", "onPodConditions": [{"type": "DisruptionTarget"}]}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": build_metadata(zone, name, annotations=build_job_annotations(zone)),
        "spec": {
            "backoffLimit": 0 if target is None else _ARCHIVE_RETRIES,
            "podFailurePolicy": {"rules": [evicted]},
            "activeDeadlineSeconds": CHECK_SECONDS,
            "ttlSecondsAfterFinished": KEPT_SECONDS,
            "template": adapt_pod(zone, {"metadata": {"labels": labels}, "spec": pod}),
        },
    }


def _options(target: RecoveryTarget | None) -> list[str]:
    """Convert a point-in-time target to the command-line options of ``onedb restore-check``."""
    fields = target.model_dump(exclude_defaults=True, exclude={"zone_name"}) if target else {}
    return [f"--{name}" if value is True else f"--{name}={value}" for name, value in fields.items()]


def _near_servers(zone: OneZone) -> dict[str, Any]:
    """Return a pod affinity that prefers the nodes of the zone's servers.

    The archive's PVC of a single server is attached to that server's node.
    """
    term = {
        "labelSelector": {"matchLabels": naming.selector_labels(zone.name)},
        "topologyKey": "kubernetes.io/hostname",
    }
    preferred = [{"weight": 100, "podAffinityTerm": term}]
    return {"podAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": preferred}}
