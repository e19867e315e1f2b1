"""Builds the ConfigMap, Service, NetworkPolicy and workload of FireEdge or OneFlow.

These two programs are a zone's companions.
"""

from pathlib import PurePosixPath

from onezone_operator import naming
from onezone_operator.models.observed import Manifest
from onezone_operator.models.onezone import OneZone
from onezone_operator.resources.companions import COMPANIONS
from onezone_operator.resources.companions.base import Companion, Json, Link
from onezone_operator.resources.containers import (
    build_confinement,
    build_pod_basics,
    build_resources,
)
from onezone_operator.resources.metadata import build_metadata, digest, with_digest
from onezone_operator.resources.pod_settings import adapt_pod
from onezone_operator.resources.policies import POLICY, build_companion_rules
from onezone_operator.resources.services import build_family
from onezone_operator.resources.tls import api_secret_name

GRACE_SECONDS = 5
"""Neither program has anything to save, and the next OneFlow waits for this one to end."""

HOME = "/var/lib/one"
SCRATCH = {"logs": "/var/log/one", "uploads": "/var/tmp", "tmp": "/tmp"}  # noqa: S108
"""Writable directories, by the name of their volume."""


def build_companion(zone: OneZone, companion: Companion, link: Link) -> tuple[Manifest, ...]:
    """Build a companion's objects. The workload is last, because its pods need the others.

    ``link`` has what the companion must know about its zone, such as the version of its
    credentials. The NetworkPolicy is left out if the zone has disabled policies.
    """
    spec = companion.spec(zone)
    assert spec is not None
    settings = companion.render(spec.settings | companion.own_settings(zone, link))
    files = {f"/etc/one/{companion.settings_file}": settings, **companion.other_files}
    labels = naming.companion_labels(zone.name, companion.name)
    stamp = digest([files, link.credentials, companion.restarts_with(link)])
    template = {
        "metadata": {
            "labels": labels | {naming.MANAGED_BY_LABEL: naming.OPERATOR},
            "annotations": {naming.CONFIG_ANNOTATION: stamp},
        },
        "spec": _pod(zone, companion, link, tuple(files)) | companion.pod(zone, link),
    }
    workload = {"selector": {"matchLabels": labels}, "template": adapt_pod(zone, template)}
    affinity, annotations = companion.service()
    port = {"name": "http", "port": companion.port, "protocol": "TCP", "targetPort": "http"}
    service = {"type": "ClusterIP", **build_family(zone), "selector": labels, "ports": [port]}

    def build(version: str, kind: str, marks: dict[str, str] | None = None, **body: Json) -> Json:
        """Build one of the companion's objects, with its hash and the annotations ``marks``."""
        metadata = build_metadata(zone, companion.object_name(zone), annotations=marks)
        metadata["labels"] |= labels
        return with_digest({"apiVersion": version, "kind": kind, "metadata": metadata, **body})

    policy = build("networking.k8s.io/v1", POLICY, spec=_policy(zone, companion))
    return (
        *([policy] if zone.spec.network_policy.enabled else []),
        build("v1", "ConfigMap", data={PurePosixPath(k).name: text for k, text in files.items()}),
        build("v1", "Service", annotations, spec=service | affinity),
        build("apps/v1", companion.kind, spec=companion.workload(zone) | workload),
    )


def _policy(zone: OneZone, companion: Companion) -> Json:
    """Build the spec of the companion's NetworkPolicy."""
    others = [
        other for other in COMPANIONS if other is not companion and other.spec(zone) is not None
    ]
    return build_companion_rules(
        zone,
        companion.name,
        port=companion.port,
        visitors=companion.visitors(zone),
        callers=[other.name for other in others if companion.name in other.calls],
        called={other.name: other.port for other in others if other.name in companion.calls},
        outside_ports=companion.outside_ports(zone),
    )


def _pod(zone: OneZone, companion: Companion, link: Link, files: tuple[str, ...]) -> Json:
    """Build the companion's pod spec, with its keys, and ``files`` mounted from its ConfigMap."""
    spec = companion.spec(zone)
    assert spec is not None
    environment = {"HOME": HOME} | companion.environment(zone, link)
    volumes: list[tuple[Json, Json]] = [
        ({"name": name, "emptyDir": {}}, {"mountPath": path}) for name, path in SCRATCH.items()
    ]
    for number, path in enumerate(files):
        source = {"name": f"file-{number}", "configMap": {"name": companion.object_name(zone)}}
        mount = {"mountPath": path, "subPath": PurePosixPath(path).name, "readOnly": True}
        volumes.append((source, mount))
    keys = naming.companion_keys_name(zone.name)
    volumes.append(_secret("keys", keys, companion.keys, f"{HOME}/.one"))
    if zone.api.is_https:
        # Only the CAs: the Secret also has the servers' private key.
        authority = (naming.AUTHORITY_KEY,)
        volumes.append(_secret("tls", api_secret_name(zone), authority, naming.TLS_DIRECTORY))
        environment[companion.authority_variable] = f"{naming.TLS_DIRECTORY}/{naming.AUTHORITY_KEY}"
    container = {
        "name": companion.name,
        "image": spec.image,
        "imagePullPolicy": zone.spec.image_pull_policy,
        "env": [{"name": name, "value": value} for name, value in environment.items()],
        "ports": [{"name": "http", "containerPort": companion.port, "protocol": "TCP"}],
        "readinessProbe": {"tcpSocket": {"port": "http"}, "periodSeconds": 2},
        "resources": build_resources(zone, spec.resources),
        "securityContext": build_confinement(),
        "volumeMounts": [{"name": volume["name"], **mount} for volume, mount in volumes],
    }
    return build_pod_basics(zone) | {
        "terminationGracePeriodSeconds": GRACE_SECONDS,
        "containers": [container],
        "volumes": [volume for volume, _ in volumes],
    }


def _secret(name: str, secret: str, keys: tuple[str, ...], path: str) -> tuple[Json, Json]:
    """Return (volume, mount without its name) for these keys of a Secret, read-only at ``path``."""
    items = [{"key": key, "path": key} for key in keys]
    source = {"secretName": secret, "defaultMode": 0o440, "items": items}
    return {"name": name, "secret": source}, {"mountPath": path, "readOnly": True}
