"""Volumes that every worker can mount, as with network storage: folders of this machine."""

import shutil
import uuid
from pathlib import Path

from tests.e2e import kube
from tools.envs import kind_config

CLASS = "movable"


def create(source: Path | None = None, claim: dict[str, str] | None = None) -> str:
    """Create a PersistentVolume, and return its name.

    Args:
        source: a folder whose copy becomes its content.
        claim: the namespace and name of the only claim that may bind it.
    """
    name = f"{CLASS}-{uuid.uuid4().hex[:8]}"
    folder = kind_config.SHARED / name
    folder.mkdir()
    folder.chmod(0o777)
    if source:
        copy(source, folder)
    spec = {
        "storageClassName": CLASS,
        "capacity": {"storage": "1Gi"},
        "accessModes": ["ReadWriteOnce"],
        "hostPath": {"path": f"{kind_config.SHARED_ON_NODES}/{name}"},
        "claimRef": claim,
    }
    metadata = {"name": name, "labels": dict([kube.OURS.split("=")])}
    kube.apply({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec})
    return name


def copy(source: Path, target: Path) -> None:
    """Replace a folder by a copy of another, with the owners of its files."""
    shutil.rmtree(target, ignore_errors=True)
    kube.run("cp", "-a", source, target)


def folders(namespace: str) -> dict[str, Path]:
    """Return the folder of each claim in a namespace."""
    return {
        claim["metadata"]["name"]: kind_config.SHARED / claim["spec"]["volumeName"]
        for claim in kube.kubectl_json("-n", namespace, "get", "pvc")["items"]
    }


def delete_all() -> None:
    """Delete the volumes and their data."""
    kube.kubectl("delete", "pv", "-l", kube.OURS, "--wait=false")
    for folder in kind_config.SHARED.iterdir():
        shutil.rmtree(folder, ignore_errors=True)
