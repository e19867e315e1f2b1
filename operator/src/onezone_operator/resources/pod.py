"""Builds the servers' pod template.

An ``Access`` is a container's environment variables, mounts and volumes for one purpose.
"""

from typing import Any

from onezone_operator import naming
from onezone_operator.models.backups import BackupStorage
from onezone_operator.models.base import SecretReference
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.archive import build_archive_access, share_claim
from onezone_operator.resources.cloud_metrics import cloud_metrics_mounts, cloud_metrics_volumes
from onezone_operator.resources.configuration import config_digest
from onezone_operator.resources.containers import (
    CONFIG_MOUNT,
    build_auth_volume,
    build_config_volume,
    build_confinement,
    build_pod_basics,
    build_resources,
)
from onezone_operator.resources.importing import (
    SCRATCH_MOUNT,
    build_import_container,
    build_import_volumes,
)
from onezone_operator.resources.mysql import build_mysql_access
from onezone_operator.resources.oidc import oidc_mounts, oidc_volumes
from onezone_operator.resources.outbound import build_outbound_access
from onezone_operator.resources.pod_settings import adapt_pod, build_affinity, build_spread
from onezone_operator.resources.sealing import build_recovery_access, build_sealing_access
from onezone_operator.resources.services import service_account_name
from onezone_operator.resources.standby import build_standby_access
from onezone_operator.resources.startup import (
    REQUEST_VARIABLE,
    build_preparation_command,
    build_startup_probe,
)
from onezone_operator.resources.storages import Access, build_access_to
from onezone_operator.resources.tls import api_secret_name

GRACE_SECONDS = 30
"""A leader transfers leadership when it is asked to stop; this is far more than it needs."""

ROUTE_SECONDS = 2
"""kube-proxy picks up a changed route within one second, and needs a moment to apply it."""

TOKEN_SECONDS = 3600
"""Life of the hook's token, renewed by the kubelet long before."""


def build_pod_template(
    zone: OneZone,
    restore_storage: BackupStorage | None = None,
    *,
    import_digest: str = "",
    recovery_key: SecretReference | None = None,
) -> dict[str, Any]:
    """Build the StatefulSet's pod template. ``zone.spec.image`` must be set.

    Any change causes a rollout, so the result must be the same in every reconciliation. A backup
    storage is mounted only during a restore, because a ReadWriteOnce PVC would tie all servers to
    one node. The same goes for the source of an import, which ``import_digest`` approves.
    Only the init container gets the ``recovery_key`` of a restore.
    """
    archive = build_archive_access(zone)
    standby = build_standby_access(zone)
    access = share_claim(build_access_to(restore_storage, read_only=True), archive)
    access = share_claim(access, standby) + build_outbound_access(zone.spec.outbound)
    access += build_recovery_access(recovery_key)
    assert zone.spec.image is not None, "the default image is filled in before planning"
    scheduling = zone.spec.scheduling
    spec: dict[str, Any] = {
        "serviceAccountName": service_account_name(zone),
        **build_pod_basics(zone),
        "terminationGracePeriodSeconds": GRACE_SECONDS,
        "initContainers": [_preparation(zone, access)],
        "containers": [_container(zone)],
        "volumes": [*_volumes(zone), *archive.volumes, *standby.volumes, *access.volumes],
    }
    if import_digest and (source := zone.pending_import) is not None:
        spec["initContainers"][0]["volumeMounts"].append(SCRATCH_MOUNT)
        spec["initContainers"].insert(0, build_import_container(zone, source, import_digest))
        spec["volumes"] += build_import_volumes(source)
    if scheduling.priority_class_name:
        spec["priorityClassName"] = scheduling.priority_class_name
    spec |= build_affinity(zone, is_server=True) | build_spread(zone)
    metadata = {
        "labels": naming.object_labels(zone.name),
        "annotations": {naming.CONFIG_ANNOTATION: config_digest(zone)},
    }
    if zone.is_closed_copy:  # Cut off from the original from the start.
        metadata["annotations"][naming.FENCED_ANNOTATION] = "true"
    return adapt_pod(zone, {"metadata": metadata, "spec": spec})


def _container(zone: OneZone) -> dict[str, Any]:
    """Build the container that runs ``oned serve``."""
    access = build_outbound_access(zone.spec.outbound) + build_archive_access(zone)
    access += build_standby_access(zone) + _keys(zone) + build_mysql_access(zone)
    onegate = {"name": "onegate", "containerPort": naming.ONEGATE_PORT, "protocol": "TCP"}
    events = {"name": "events", "containerPort": naming.EVENTS_PORT, "protocol": "TCP"}
    return {
        "name": naming.CONTAINER,
        "image": zone.spec.image,
        "imagePullPolicy": zone.spec.image_pull_policy,
        "command": ["oned", "serve", "-c", f"/etc/one/{naming.CONFIG_KEY}"],
        "env": [
            *_environment(zone),
            {"name": "ONED_SSH_DIR", "value": naming.SSH_DIRECTORY},
            *access.environment,
        ],
        "ports": [
            {"name": "api", "containerPort": naming.API_PORT, "protocol": "TCP"},
            {"name": "peer", "containerPort": naming.PEER_PORT, "protocol": "TCP"},
            {"name": "admin", "containerPort": naming.ADMIN_PORT, "protocol": "TCP"},
            *([events] if zone.spec.has_events else []),
            *([onegate] if zone.spec.one_gate else []),
        ],
        "startupProbe": build_startup_probe(),
        "livenessProbe": _probe("/livez", period=10, timeout=5, failures=3),
        "readinessProbe": _probe("/readyz", period=2, timeout=2, failures=2),
        "resources": build_resources(zone),
        "securityContext": build_confinement(),
        "volumeMounts": [
            *_mounts(),
            *_tls_mounts(zone),
            *_hook_mounts(zone),
            *_ldap_mounts(zone),
            *oidc_mounts(zone),
            *cloud_metrics_mounts(zone),
            *access.mounts,
            {"name": "ssh", "mountPath": naming.SSH_DIRECTORY, "readOnly": True},
            *build_token_access().mounts,
        ],
    }


def _keys(zone: OneZone) -> Access:
    """Return the ``Access`` to the keys for encrypted backups that the spec configures.

    That is the key that encrypts. A standby zone, which follows another zone's archive, also gets
    the recovery key that decrypts that archive.
    """
    key = zone.spec.standby.recovery_key_secret_ref if zone.spec.standby else None
    return build_sealing_access(zone) + build_recovery_access(key, volume="standby-key")


def _preparation(zone: OneZone, access: Access) -> dict[str, Any]:
    """Build the init container, whose ``onedb prepare`` restores or rebuilds on request."""
    forced_bootstrap = {
        "name": REQUEST_VARIABLE,
        "valueFrom": _key(zone, naming.FORCED_BOOTSTRAP_KEY),
    }
    return {
        "name": naming.PREPARATION,
        "image": zone.spec.image,
        "imagePullPolicy": zone.spec.image_pull_policy,
        "command": build_preparation_command(),
        "env": [*_environment(zone), forced_bootstrap, *access.environment],
        "resources": build_resources(zone),
        "securityContext": build_confinement(),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [*_mounts(), *access.mounts],
    }


def _mounts() -> list[dict[str, Any]]:
    """Return the volume mounts that the server and the ``prepare`` init container share."""
    return [
        {"name": naming.DATA_VOLUME, "mountPath": "/var/lib/one"},
        CONFIG_MOUNT,
        {"name": "auth", "mountPath": "/etc/one/auth", "readOnly": True},
        {"name": "peers", "mountPath": "/etc/one/peers", "readOnly": True},
        {"name": "pod", "mountPath": "/etc/one/pod", "readOnly": True},
        {"name": "tmp", "mountPath": "/tmp"},  # noqa: S108 - the pod's own emptyDir
    ]


def _key(zone: OneZone, key: str) -> dict[str, Any]:
    """Return the ``valueFrom`` that reads an optional key of the zone's ConfigMap.

    The value is read when a container starts.
    """
    name = naming.config_map_name(zone.name)
    return {"configMapKeyRef": {"name": name, "key": key, "optional": True}}


def _environment(zone: OneZone) -> list[dict[str, Any]]:
    """Return the variables that the server and the ``prepare`` init container share."""
    # The kubelet expands $(VARIABLE) only for variables that are defined earlier.
    server = "$(ONED_POD_NAME)"
    scheme = zone.api.server_scheme
    return [
        _field("ONED_POD_NAME", "metadata.name"),
        _field("ONED_POD_IP", "status.podIP"),
        *([_field("ONED_POD_IPS", "status.podIPs")] if zone.has_second_family else []),
        _field("ONED_NODE_NAME", "spec.nodeName"),
        _field("ONED_NAMESPACE", "metadata.namespace"),
        {"name": "ONED_SERVER_NAME", "value": server},
        {
            "name": "ONED_SERVER_ENDPOINT",
            "value": naming.server_endpoint(zone.name, zone.namespace, server, scheme=scheme),
        },
        {
            "name": "ONED_SERVER_PEER",
            "value": naming.server_peer(zone.name, zone.namespace, server),
        },
        {
            "name": "ONED_ZONE_ENDPOINT",
            "value": naming.zone_endpoint(zone.name, zone.namespace, scheme=scheme),
        },
        {
            "name": "ONED_BOOTSTRAP",
            "valueFrom": _key(zone, naming.BOOTSTRAP_KEY),
        },
        {"name": "ONED_VAR", "value": "/var/lib/one"},
        {"name": "ONED_FENCE_FILE", "value": "/etc/one/pod/fenced"},
        {"name": "ONED_ROUTE_SECONDS", "value": str(ROUTE_SECONDS)},
        {"name": "ONE_AUTH", "value": f"/etc/one/auth/{naming.AUTH_KEY}"},
    ]


def _volumes(zone: OneZone) -> list[dict[str, Any]]:
    """Return the pod's configuration, credential and scratch volumes."""
    ssh = naming.ssh_secret_name(zone.name)
    return [
        build_config_volume(zone),
        build_auth_volume(zone),
        {
            "name": "peers",
            "secret": {"secretName": naming.peers_secret_name(zone.name), "defaultMode": 0o440},
        },
        *_tls_volumes(zone),
        *_hook_volumes(zone),
        *_ldap_volumes(zone),
        *oidc_volumes(zone),
        *cloud_metrics_volumes(zone),
        # Optional: a server that cannot reach hosts still has to vote and answer.
        {"name": "ssh", "secret": {"secretName": ssh, "defaultMode": 0o440, "optional": True}},
        *build_token_access().volumes,
        *_keys(zone).volumes,
        *build_mysql_access(zone).volumes,
        {"name": "pod", "downwardAPI": {"defaultMode": 0o440, "items": [_fence_file()]}},
        {"name": "tmp", "emptyDir": {"sizeLimit": "64Mi"}},
    ]


def _fence_file() -> dict[str, Any]:
    """Return the downward API item that exposes the pod's fence annotation as a file.

    The file is updated while the pod runs, and is empty without the annotation.
    """
    field = _reference(f"metadata.annotations['{naming.FENCED_ANNOTATION}']")
    return {"path": "fenced", "fieldRef": field}


def _tls_mounts(zone: OneZone) -> list[dict[str, Any]]:
    """Return the mount of the API's certificate, or [] for plain HTTP."""
    # The whole directory: a file mounted by subPath would never change.
    mount = {"name": "tls", "mountPath": naming.TLS_DIRECTORY, "readOnly": True}
    return [mount] if zone.api.protocols != "HTTP" else []


def _tls_volumes(zone: OneZone) -> list[dict[str, Any]]:
    """Return the volume of the API's certificate, or [] for plain HTTP."""
    secret: dict[str, Any] = {"secretName": api_secret_name(zone), "defaultMode": 0o440}
    if zone.spec.tls.secret_ref is not None:
        # A user's Secret may hold other keys: mount only those that servers need.
        secret["items"] = [{"key": key, "path": key} for key in naming.TLS_KEYS]
    return [{"name": "tls", "secret": secret}] if zone.api.protocols != "HTTP" else []


def _hook_mounts(zone: OneZone) -> list[dict[str, Any]]:
    """Return the mount of the hook scripts' ConfigMap, or [] without one."""
    mount = {"name": "hooks", "mountPath": "/var/lib/one/remotes/hooks", "readOnly": True}
    return [mount] if zone.spec.hooks.config_map_ref else []


def _hook_volumes(zone: OneZone) -> list[dict[str, Any]]:
    """Return the volume of the hook scripts' ConfigMap, or [] without one."""
    if (reference := zone.spec.hooks.config_map_ref) is None:
        return []
    # Optional: a missing script fails its hook, and must not keep the zone from starting.
    scripts = {"name": reference.name, "defaultMode": 0o555, "optional": True}
    return [{"name": "hooks", "configMap": scripts}]


def _ldap_mounts(zone: OneZone) -> list[dict[str, Any]]:
    """Return the mount of the LDAP configuration's Secret, or [] without ``spec.ldap``."""
    mount = {"name": "ldap", "mountPath": naming.LDAP_DIRECTORY, "readOnly": True}
    return [mount] if zone.spec.ldap else []


def _ldap_volumes(zone: OneZone) -> list[dict[str, Any]]:
    """Return the volume of the LDAP configuration's Secret, or [] without ``spec.ldap``."""
    if zone.spec.ldap is None:
        return []
    # Optional: without the Secret, only LDAP logins fail.
    secret = {"secretName": zone.spec.ldap.secret_ref.name, "defaultMode": 0o440, "optional": True}
    return [{"name": "ldap", "secret": secret}]


def build_token_access() -> Access:
    """Return the volume and mount of the ServiceAccount's token, for calls to Kubernetes."""
    namespace = {"path": "namespace", "fieldRef": _reference("metadata.namespace")}
    sources = [
        {"serviceAccountToken": {"path": "token", "expirationSeconds": TOKEN_SECONDS}},
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
        {"downwardAPI": {"items": [namespace]}},
    ]
    directory = "/var/run/secrets/kubernetes.io/serviceaccount"
    return Access(
        mounts=({"name": "token", "mountPath": directory, "readOnly": True},),
        volumes=({"name": "token", "projected": {"defaultMode": 0o440, "sources": sources}},),
    )


def _probe(path: str, *, period: int, timeout: int, failures: int) -> dict[str, Any]:
    """Build an HTTP probe of ``path`` on the admin port. Times are in seconds."""
    return {
        "httpGet": {"path": path, "port": "admin", "scheme": "HTTP"},
        "periodSeconds": period,
        "timeoutSeconds": timeout,
        "failureThreshold": failures,
        "successThreshold": 1,
    }


def _field(name: str, path: str) -> dict[str, Any]:
    """Build an environment variable whose value is the pod's field ``path``."""
    return {"name": name, "valueFrom": {"fieldRef": _reference(path)}}


def _reference(path: str) -> dict[str, str]:
    """Build a downward API ``fieldRef`` to the pod's field ``path``."""
    return {"apiVersion": "v1", "fieldPath": path}
