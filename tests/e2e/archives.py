"""Writes to a zone, and waits until its archive has the writes."""

import json
from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import Any

from tests.e2e import kube, onezones, trust

STORAGE = {"volume": {"claimName": "onezone-archive", "path": "zones"}}
ON_ONE_NODE = {"spread": "Off"}


@contextmanager
def shared_volume(namespace: str) -> Iterator[tuple[str, str]]:
    """A volume that belongs to root, like a new file system. Its node gets all pods that mount it,
    because kind's nodes share no storage. Yields that node, and the volume's path there.
    """
    node, path = kube.nodes("!node-role.kubernetes.io/control-plane")[0], f"/var/local/{namespace}"
    kube.docker("exec", node, "mkdir", "-m", "755", path)
    common = {"accessModes": ["ReadWriteMany"], "storageClassName": ""}
    term = {"key": "kubernetes.io/hostname", "operator": "In", "values": [node]}
    place = {
        "local": {"path": path},
        "capacity": {"storage": "1Gi"},
        "nodeAffinity": {"required": {"nodeSelectorTerms": [{"matchExpressions": [term]}]}},
    }
    request = {"volumeName": namespace, "resources": {"requests": {"storage": "1Gi"}}}
    for kind, name, spec in (
        ("PersistentVolume", namespace, place),
        ("PersistentVolumeClaim", "onezone-archive", request),
    ):
        manifest = {"apiVersion": "v1", "kind": kind, "metadata": {"name": name}}
        kube.apply({**manifest, "spec": common | spec}, "-n", namespace)
    yield node, path
    kube.kubectl("delete", "persistentvolume", namespace, "--wait=false")
    kube.docker("exec", node, "rm", "-rf", path)


def write(zone: onezones.Zone, name: str) -> datetime:
    """Allocate a document, and return a time after that."""
    client = trust.one(zone.url(), zone.session())
    client.document.allocate(f'NAME="{name}"', onezones.DOCUMENT_TYPE)
    return datetime.now(UTC)


def names(zone: onezones.Zone) -> list[str]:
    return sorted(zone.documents(zone.leader()).values())


def windows(zone: onezones.Zone) -> list[dict[str, Any]]:
    command = ("exec", zone.leader(), "-c", "oned", "--", "onedb", "archive-list", "--json")
    return list(json.loads(kube.kubectl("-n", zone.namespace, *command)))


def wait_until_archived(zone: onezones.Zone) -> None:
    now = datetime.now(UTC)

    def is_archived() -> bool:
        until = (zone.server_status(zone.leader())["archive"] or {}).get("until")
        return bool(until) and datetime.fromisoformat(until) >= now

    kube.wait_until("the archive is up to date", is_archived, 60)
