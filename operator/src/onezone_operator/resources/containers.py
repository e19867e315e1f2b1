"""What the pods of servers and of Jobs have in common."""

from collections.abc import Sequence
from typing import Any

from onezone_operator import naming
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.onezone import OneZone
from onezone_operator.models.scheduling import Amounts, Resources
from onezone_operator.resources.configuration import is_config_secret
from onezone_operator.resources.pod_settings import build_affinity
from onezone_operator.resources.services import service_account_name

USER_ID = 10001
"""User and group of the image."""

CONFIG_MOUNT = {
    "name": "config",
    "mountPath": f"/etc/one/{naming.CONFIG_KEY}",
    "subPath": naming.CONFIG_KEY,
    "readOnly": True,
}


def build_pod_basics(zone: OneZone) -> dict[str, Any]:
    """Build the common fields of a pod spec: security context, pull Secrets and scheduling."""
    pod: dict[str, Any] = {
        "automountServiceAccountToken": False,
        "enableServiceLinks": False,
        "securityContext": {
            "runAsNonRoot": True,
            **build_user(zone),
            "fsGroupChangePolicy": "OnRootMismatch",
            "seccompProfile": {"type": "RuntimeDefault"},
        },
        **build_affinity(zone, is_server=False),
    }
    scheduling = zone.spec.scheduling
    if zone.spec.image_pull_secrets:
        pod["imagePullSecrets"] = [{"name": each.name} for each in zone.spec.image_pull_secrets]
    if scheduling.node_selector:
        pod["nodeSelector"] = dict(scheduling.node_selector)
    if scheduling.tolerations:
        pod["tolerations"] = [
            each.model_dump(by_alias=True, exclude_none=True) for each in scheduling.tolerations
        ]
    return pod


def build_user(zone: OneZone) -> dict[str, int]:
    """Return runAsUser, runAsGroup and fsGroup for a pod, except those left to the platform.

    fsGroup equals the user's ID. So the kubelet makes a volume's files accessible to a new user,
    although it checks only the volume's root.
    """
    pods = zone.spec.pods
    user = pods.run_as_user or (None if zone.platform_assigns_users else USER_ID)
    group = user if pods.run_as_group is None else pods.run_as_group
    ids = {"runAsUser": user, "runAsGroup": group, "fsGroup": user}
    return {name: value for name, value in ids.items() if value is not None}


def build_job_pod(
    zone: OneZone,
    container: dict[str, Any],
    volumes: Sequence[dict[str, Any]],
    storage: BackupStorage | None = None,
) -> dict[str, Any]:
    """Build the spec of a Job's pod, which runs ``container`` once.

    It has the zone's ServiceAccount only if ``storage`` is S3 with a web identity. No token for
    Kubernetes is mounted automatically.
    """
    own = {"restartPolicy": "Never", "containers": [container], "volumes": list(volumes)}
    if storage is not None and storage.s3 is not None and storage.s3.web_identity is not None:
        own["serviceAccountName"] = service_account_name(zone)
    return build_pod_basics(zone) | own


def build_confinement() -> dict[str, Any]:
    """Build a container's securityContext: no privileges or capabilities, and a read-only root."""
    return {
        "allowPrivilegeEscalation": False,
        "readOnlyRootFilesystem": True,
        "capabilities": {"drop": ["ALL"]},
    }


def build_resources(zone: OneZone, own: Resources | None = None) -> dict[str, Any]:
    """Return a container's requests and limits, from ``own`` or else the zone's
    ``spec.resources``.
    """
    resources = own or zone.spec.resources
    return {
        name: amounts.model_dump(by_alias=True, exclude_none=True)
        for name, amounts in (("requests", resources.requests), ("limits", resources.limits))
        if amounts != Amounts()
    }


def build_config_volume(zone: OneZone) -> dict[str, Any]:
    """The volume with oned.conf, for ``CONFIG_MOUNT``."""
    if is_config_secret(zone):
        secret = {"secretName": naming.config_secret_name(zone.name), "defaultMode": 0o440}
        return {"name": "config", "secret": secret}
    return {"name": "config", "configMap": {"name": naming.config_map_name(zone.name)}}


def build_auth_volume(zone: OneZone) -> dict[str, Any]:
    """The volume with oneadmin's credentials, without the other keys of their Secret."""
    items = [{"key": naming.AUTH_KEY, "path": naming.AUTH_KEY}]
    secret = {"secretName": zone.auth_secret_name, "defaultMode": 0o440, "items": items}
    return {"name": "auth", "secret": secret}
