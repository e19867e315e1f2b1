"""Saves and restores a namespace as Velero does: objects lose their UID, owners and status."""

import copy
import json
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.e2e import kube, movable_volumes, onezones

KINDS = (
    "pvc,serviceaccounts,secrets,configmaps,pods,services,controllerrevisions,endpointslices,"
    "onezonebackups,onezones,onezonetasks,pdb,resourcequotas,rolebindings,roles,statefulsets"
)
"""In Velero's order, so the servers start before the operator sees their OneZone."""


class SavedNamespace:
    """The objects of a zone's namespace, and a snapshot of each volume at its own instant."""

    def __init__(self, zone: onezones.Zone, directory: Path) -> None:
        self._zone = zone
        self._directory = directory
        self._objects = kube.kubectl_json("-n", zone.namespace, "get", KINDS)["items"]
        for claim, folder in movable_volumes.folders(zone.namespace).items():
            with _frozen(zone, claim.removeprefix("data-")):
                movable_volumes.copy(folder, directory / claim)

    def revert_volumes(self) -> None:
        """Put the snapshots back into the volumes of the zone, which must be stopped."""
        for claim, folder in movable_volumes.folders(self._zone.namespace).items():
            movable_volumes.copy(self._directory / claim, folder)

    def restore(self, namespace: str) -> onezones.Zone:
        """Create the objects that a namespace lacks, with new volumes, and return their zone."""
        for saved in self._objects:
            manifest = json.dumps(self._restored(saved, namespace))
            try:
                kube.kubectl("-n", namespace, "create", "-f", "-", stdin=manifest)
            except kube.CommandFailed as error:
                if "AlreadyExists" not in str(error):
                    raise
        return onezones.Zone(namespace, self._zone.name)

    def _restored(self, saved: dict[str, Any], namespace: str) -> dict[str, Any]:
        manifest = copy.deepcopy(saved)
        manifest.pop("status", None)
        kept = ("name", "labels", "annotations", "finalizers")
        manifest["metadata"] = {key: manifest["metadata"].get(key) for key in kept}
        name, spec = manifest["metadata"]["name"], manifest.get("spec", {})
        match manifest["kind"]:
            case "PersistentVolumeClaim":
                claim = {"namespace": namespace, "name": name}
                spec["volumeName"] = movable_volumes.create(self._directory / name, claim)
                manifest["metadata"]["annotations"].pop("pv.kubernetes.io/bind-completed")
            case "Pod":
                del spec["nodeName"]
            case "Service" if spec["clusterIP"] != "None":
                del spec["clusterIP"], spec["clusterIPs"]
                for port in spec["ports"]:
                    port.pop("nodePort", None)
            case "RoleBinding":
                for subject in manifest["subjects"]:
                    subject["namespace"] = namespace
        return manifest


@contextmanager
def _frozen(zone: onezones.Zone, server: str) -> Iterator[None]:
    """Stop a server's process, if the zone has such a server, so that its files do not change."""
    if server not in zone.pods():
        yield
        return
    pod = kube.kubectl_json("-n", zone.namespace, "get", "pod", server)
    node = pod["spec"]["nodeName"]
    process = kube.process_of_pod(pod["metadata"]["uid"], node)
    kube.docker("exec", node, "kill", "-STOP", process)
    try:
        yield
    finally:
        kube.docker("exec", node, "kill", "-CONT", process)
