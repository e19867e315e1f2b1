"""Specs that use every setting of pods, and every pod template that the operator builds."""

from typing import Any

from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.onezonebackup import OneZoneBackup
from onezone_operator.resources.backup_job import build_backup_job, build_delete_job
from onezone_operator.resources.companion_objects import build_companion
from onezone_operator.resources.companions import COMPANIONS
from onezone_operator.resources.companions.base import Link
from onezone_operator.resources.importing import build_dry_run_job
from onezone_operator.resources.pod import build_pod_template
from tests.operator.support.facts import build_zone

ROLE = "arn:aws:iam::123456789012:role/zone"
IDENTITY = {
    "bucket": "backups",
    "endpoint": "https://s3.example.org:9000",
    "caSecretRef": {"name": "s3-ca"},
    "webIdentity": {"roleArn": ROLE, "stsEndpoint": "https://sts.example.org:8443"},
}
IMPORT = {"file": "one.db", "oneKeySecretRef": {"name": "old-key"}}
PODS: dict[str, Any] = {
    "labels": {"example.org/team": "cloud"},
    "annotations": {"example.org/owner": "Cloud team"},
    "serviceAccountAnnotations": {
        "eks.amazonaws.com/role-arn": ROLE,
        "eks.amazonaws.com/audience": "store",
    },
    "env": [
        {"name": "TZ", "value": "Europe/Madrid"},
        {"name": "TOKEN", "valueFrom": {"secretKeyRef": {"name": "hook", "key": "token"}}},
        {"name": "SITE", "valueFrom": {"configMapKeyRef": {"name": "site", "key": "name"}}},
        {"name": "NODE_NAME", "valueFrom": {"fieldRef": {"fieldPath": "spec.nodeName"}}},
    ],
    "volumes": [
        {"name": "keys", "mountPath": "/mnt/keys", "secret": {"secretName": "keys"}},
        {"name": "config", "mountPath": "/mnt/config", "configMap": {"name": "files"}},
        {"name": "tmp", "mountPath": "/mnt/tmp", "emptyDir": {"sizeLimit": "1.5Gi"}},
        {
            "name": "data",
            "mountPath": "/mnt/shared/images",
            "readOnly": True,
            "persistentVolumeClaim": {"claimName": "images"},
        },
    ],
    "runAsUser": 1000680000,
    "runAsGroup": 0,
}
REQUIRED = "requiredDuringSchedulingIgnoredDuringExecution"
PREFERRED = "preferredDuringSchedulingIgnoredDuringExecution"
_LINUX = {"key": "kubernetes.io/os", "operator": "In", "values": ["linux"]}
_FAST = {"key": "example.org/fast", "operator": "Exists"}
_DATABASES = {
    "labelSelector": {"matchLabels": {"app": "database"}},
    "topologyKey": "example.org/rack",
    "namespaces": ["databases"],
}
AFFINITY: dict[str, Any] = {
    "nodeAffinity": {
        REQUIRED: {"nodeSelectorTerms": [{"matchExpressions": [_LINUX]}]},
        PREFERRED: [{"weight": 10, "preference": {"matchExpressions": [_FAST]}}],
    },
    "podAffinity": {PREFERRED: [{"weight": 1, "podAffinityTerm": _DATABASES}]},
    "podAntiAffinity": {REQUIRED: [_DATABASES | {"topologyKey": "example.org/disk"}]},
}
SPREAD = [{"topologyKey": "topology.kubernetes.io/zone", "whenUnsatisfiable": "ScheduleAnyway"}]


def build_templates(
    storage: dict[str, Any] | None = None, *, platform_assigns_users: bool = False, **spec: Any
) -> dict[str, Any]:
    """The templates of a zone that restores from, archives to and backs up to one storage."""
    storage = storage or {"s3": {"bucket": "backups", "credentialsSecretRef": {"name": "s3"}}}
    zone = build_zone(
        archive={"storage": storage},
        bootstrap={"import": IMPORT | {"storage": storage}},
        fireEdge={"image": "fireedge:1"},
        oneFlow={"image": "oneflow:1"},
        status={"bootstrapped": False},
        **spec,
    ).model_copy(update={"platform_assigns_users": platform_assigns_users})
    backup = OneZoneBackup.model_validate(
        {
            "metadata": {"name": "now", "namespace": zone.namespace, "uid": "uid-backup"},
            "spec": {"zoneRef": {"name": zone.name}},
            "status": {"storage": storage, "location": "s3://backups/now.bck"},
        }
    )
    place = BackupStorage.model_validate(storage)
    jobs = {
        "backup": build_backup_job(
            zone, backup, attempt=1, server="zone-1", storage=place, location="s3://backups/now.bck"
        ),
        "delete": build_delete_job(zone, backup),
        "dry run": build_dry_run_job(zone, zone.pending_import),
    }
    templates = {name: job["spec"]["template"] for name, job in jobs.items()}
    link = Link(0, {0: ("OpenNebula", "http://cloud.example:2633/RPC2")}, 1, "10.96.0.7", "")
    for each in COMPANIONS:
        templates[each.name] = build_companion(zone, each, link)[-1]["spec"]["template"]
    return {"server": build_pod_template(zone, place), **templates}


def containers(template: dict[str, Any]) -> list[dict[str, Any]]:
    return [*template["spec"].get("initContainers", ()), *template["spec"]["containers"]]
