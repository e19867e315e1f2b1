"""Builds scheduled OneZoneBackups, and the Jobs that take a backup or delete its file.

The Jobs' pods have none of the labels by which Services, the disruption budget and the operator
select a zone's servers.
"""

from typing import Any

from onezone_operator import naming
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.memo import NOT_SAVED_LABELS
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.models.scheduling import Resources
from onezone_operator.models.sealing import SEALED_SUFFIX, deposit_name
from onezone_operator.resources.containers import (
    build_auth_volume,
    build_confinement,
    build_job_pod,
    build_resources,
)
from onezone_operator.resources.metadata import build_job_annotations
from onezone_operator.resources.outbound import build_outbound_access
from onezone_operator.resources.pod_settings import adapt_pod
from onezone_operator.resources.storages import build_access_to
from onezone_operator.resources.tls import api_secret_name

FINISHED_SECONDS = 86400
"""How long a finished Job is kept.

Its pod has the backup's result, and the operator may be down for a while. If the Job is gone before
the result is read, the backup is taken again.
"""

DELETE_SECONDS = 600
DELETE_TRIES = 3
DELETE_AGAIN_SECONDS = 3600
"""Interval between Jobs for a file that cannot be deleted."""

REACH_SECONDS = 15
"""How long a Job retries its connection: a CNI plugin that enforces policies admits a new pod only
after a moment.
"""

_SCRATCH = "/scratch"
_TRUST = {"name": "ONE_CERT_DIR", "value": "/etc/one/trusted"}
_TRUST_MOUNT = {"name": "trusted", "mountPath": "/etc/one/trusted", "readOnly": True}


def build_backup_job(
    zone: OneZone,
    backup: OneZoneBackup,
    *,
    attempt: int,
    server: str,
    storage: BackupStorage,
    location: str,
) -> Manifest:
    """Build the Job that takes a backup from ``server``, and writes it to the URL ``location``.

    From the second ``attempt`` on, it overwrites an existing file. ``zone.spec.image`` must be set.
    """
    command = [
        "onedb",
        "backup",
        "--to",
        location,
        "--server",
        naming.server_endpoint(zone.name, zone.namespace, server, scheme=zone.api.scheme),
        # An earlier attempt may have written the file without reporting success. A first attempt
        # finds one only if a backup tool has brought its Job back, and must leave it alone.
        *(["--force"] if attempt > 1 else []),
        "--scratch",
        _SCRATCH,
        "--report",
        "/dev/termination-log",
    ]
    if backup.spec.verify:
        command.append("--verify")
    if location.endswith(SEALED_SUFFIX):
        command += ["--require-deposit", deposit_name(zone.metadata.generation, backup.uid)]
    spec = {
        "backoffLimit": 0,
        "activeDeadlineSeconds": backup.spec.timeout_seconds,
        "ttlSecondsAfterFinished": FINISHED_SECONDS,
    }
    name = naming.backup_job_name(backup.name, attempt)
    return _job(zone, backup, name, spec, command, storage)


def build_delete_job(zone: OneZone, backup: OneZoneBackup) -> Manifest:
    """The Job that deletes the backup's file."""
    assert backup.status.storage is not None
    assert backup.status.location is not None
    spec = {
        "backoffLimit": DELETE_TRIES,
        "activeDeadlineSeconds": DELETE_SECONDS,
        "ttlSecondsAfterFinished": DELETE_AGAIN_SECONDS,
    }
    command = ["onedb", "backup-delete", backup.status.location]
    name = naming.delete_job_name(backup.name)
    return _job(zone, backup, name, spec, command, backup.status.storage)


def build_scheduled_backup(zone: OneZone, *, stamp: str, moment: str) -> Manifest:
    """Build the OneZoneBackup for a scheduled time. It has no owner, so it outlives its zone.

    ``stamp`` is that time as the suffix of its name, and ``moment`` is that time for its
    annotation.
    """
    schedule = zone.spec.backup
    assert schedule is not None
    assert schedule.storage is not None
    return {
        "apiVersion": naming.API_VERSION,
        "kind": naming.BACKUP_KIND,
        "metadata": {
            "name": naming.scheduled_backup_name(zone.name, stamp),
            "namespace": zone.namespace,
            "labels": {
                **zone.spec.labels,
                naming.MANAGED_BY_LABEL: naming.OPERATOR,
                naming.BACKUP_ZONE_LABEL: zone.name,
            },
            "annotations": {naming.SCHEDULED_ANNOTATION: moment},
        },
        "spec": {
            "zoneRef": {"name": zone.name},
            "storage": schedule.storage.model_dump(by_alias=True, exclude_none=True),
            "verify": schedule.verify,
            "deletionPolicy": "Delete",
        },
    }


def build_backup_claim(zone: OneZone, name: str) -> Manifest:
    """Build a PVC for backups, of the size and class of a server's.

    It has no owner, so it outlives its zone. The zone's label makes the operator watch it, but has
    a value that no zone has: users select and delete the servers' PVCs by that label.
    """
    storage = zone.spec.storage
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": storage.size}}}
    chosen = storage.storage_class_name
    return {
        "apiVersion": "v1",
        "kind": "PersistentVolumeClaim",
        "metadata": {
            "name": name,
            "namespace": zone.namespace,
            "labels": {
                **zone.spec.labels,
                naming.BACKUP_ZONE_LABEL: zone.name,
                naming.ZONE_LABEL: f"{zone.name}.backups",
            },
            "annotations": dict(naming.KEPT_ANNOTATIONS),
        },
        "spec": spec if chosen is None else {**spec, "storageClassName": chosen},
    }


def _job(  # noqa: PLR0917 - what the two have in common
    zone: OneZone,
    backup: OneZoneBackup,
    name: str,
    spec: dict[str, Any],
    command: list[str],
    storage: BackupStorage,
) -> Manifest:
    """Build a Job that ``backup`` owns and that runs ``command``, with the fields in ``spec``."""
    owner = {
        "apiVersion": naming.API_VERSION,
        "kind": naming.BACKUP_KIND,
        "name": backup.name,
        "uid": backup.uid,
        "controller": True,
        "blockOwnerDeletion": True,
    }
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {
            "name": name,
            "namespace": zone.namespace,
            "labels": {
                **zone.spec.labels,
                naming.MANAGED_BY_LABEL: naming.OPERATOR,
                naming.ZONE_LABEL: zone.name,
                naming.BACKUP_LABEL: backup.uid,
                **NOT_SAVED_LABELS,
            },
            "annotations": build_job_annotations(zone),
            "ownerReferences": [owner],
        },
        "spec": {**spec, "template": _template(zone, backup, command, storage)},
    }


def _template(
    zone: OneZone, backup: OneZoneBackup, command: list[str], storage: BackupStorage
) -> dict[str, Any]:
    """Build the pod template that runs ``command`` with access to the zone and the storage."""
    assert zone.spec.image is not None, "the default image is filled in before planning"
    access = build_access_to(storage) + build_outbound_access(zone.spec.outbound)
    has_tls = zone.api.is_https
    container = {
        "name": naming.BACKUP_CONTAINER,
        "image": zone.spec.image,
        "imagePullPolicy": zone.spec.image_pull_policy,
        "command": command,
        "env": [
            {"name": "ONE_AUTH", "value": f"/etc/one/auth/{naming.AUTH_KEY}"},
            {"name": "TMPDIR", "value": _SCRATCH},
            {"name": "ONE_REACH_SECONDS", "value": str(REACH_SECONDS)},
            *([_TRUST] if has_tls else []),
            *access.environment,
        ],
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "resources": build_resources(zone, zone.spec.job_resources or Resources()),
        "securityContext": build_confinement(),
        "volumeMounts": [
            {"name": "auth", "mountPath": "/etc/one/auth", "readOnly": True},
            {"name": "scratch", "mountPath": _SCRATCH},
            *([_TRUST_MOUNT] if has_tls else []),
            *access.mounts,
        ],
    }
    volumes = [
        build_auth_volume(zone),
        {"name": "scratch", "emptyDir": {}},
        *([_trust_volume(zone)] if has_tls else []),
        *access.volumes,
    ]
    labels = {
        "app.kubernetes.io/name": "onezone-backup",
        "app.kubernetes.io/part-of": "opennebula",
        naming.BACKUP_ZONE_LABEL: zone.name,
        naming.BACKUP_LABEL: backup.uid,
        **NOT_SAVED_LABELS,
    }
    pod = build_job_pod(zone, container, volumes, storage)
    return adapt_pod(zone, {"metadata": {"labels": labels}, "spec": pod})


def _trust_volume(zone: OneZone) -> dict[str, Any]:
    """Build the volume with only the CA bundle from the API's TLS Secret."""
    items = [{"key": naming.AUTHORITY_KEY, "path": naming.AUTHORITY_KEY}]
    secret = {
        "secretName": api_secret_name(zone),
        "defaultMode": 0o440,
        "items": items,
        # A certificate from a public CA needs no ca.crt.
        "optional": True,
    }
    return {"name": "trusted", "secret": secret}
