"""Velero beside the cluster: its server is a process of this machine, with the lab's S3 server.

The lab has no CSI driver. Velero takes its snapshots through the plugin in tests/velero instead.
"""

import json
import os
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.goprograms import VELERO
from lab.processes import Child, free_ports
from tests.e2e import kube, timeouts
from tests.s3 import server as s3

NAMESPACE = "velero"
SNAPSHOTS = "/var/local/velero"
"""The folder on each node with its snapshots, and the volumes made from them."""
SCRIPT_SECONDS = 900


@dataclass(frozen=True)
class Velero:
    """A running Velero, whose command finds it with this ``environment``."""

    environment: dict[str, str]

    def run(self, script: str) -> str:
        """Run a user's commands, and return their output.

        The test fails unless all backups and restores are complete afterwards: `velero --wait`
        succeeds whatever their outcome.
        """
        kube.step(script.strip())
        variables = [f"{name}={value}" for name, value in self.environment.items()]
        output = kube.run("env", *variables, "bash", "-euc", script, seconds=SCRIPT_SECONDS)
        for each in self.objects("backups") + self.objects("restores"):
            assert each["status"]["phase"] == "Completed", each["status"]
        return output

    def objects(self, kind: str) -> list[dict[str, Any]]:
        """Return Velero's objects of a kind."""
        return list(kube.kubectl_json("-n", NAMESPACE, "get", f"{kind}.velero.io")["items"])


@contextmanager
def running(folder: Path) -> Iterator[Velero]:
    """Install and start Velero with an empty bucket. Remove it and its snapshots afterwards."""
    for program, place in zip(VELERO, ("bin", "plugins", "plugins"), strict=True):
        (folder / place).mkdir(parents=True, exist_ok=True)
        (folder / place / program.name).symlink_to(program.binary())
    command = folder / "bin/velero"
    with s3.running(folder) as store:
        store.bucket("velero")
        velero = Velero(
            store.environment()
            | {
                "PATH": f"{command.parent}:{Path(sys.executable).parent}:{os.environ['PATH']}",
                "VELERO_NAMESPACE": NAMESPACE,
                "VELERO_SCRATCH_DIR": str(folder),
                "AWS_EC2_METADATA_DISABLED": "true",
            }
        )
        metrics, profiler = free_ports(2)
        options = (
            f"--plugin-dir={folder / 'plugins'}",
            f"--metrics-address=127.0.0.1:{metrics}",
            f"--profiler-address=127.0.0.1:{profiler}",
        )
        log = folder / "velero.log"
        server = Child([str(command), "server", *options], log, velero.environment)

        def is_available() -> bool:
            assert not server.has_ended(), log.read_text()
            (location,) = velero.objects("backupstoragelocations")
            return bool(location.get("status", {}).get("phase") == "Available")

        try:
            _install(command, store)
            server.start()
            kube.wait_until("Velero reaches its bucket", is_available, timeouts.STEP)
            yield velero
        finally:
            server.end()
            _uninstall()


def _install(command: Path, store: s3.S3Server) -> None:
    """Create what `velero install` does. Its Deployment, which the server reads, gets no pod."""
    bucket = f"region={s3.REGION},s3ForcePathStyle=true,s3Url={store.endpoint}"
    rendered = kube.run(
        command, "install", "--dry-run", "--output=json", f"--namespace={NAMESPACE}", "--no-secret",
        "--provider=aws", "--bucket=velero", f"--backup-location-config={bucket}",
        "--image=localhost/unused", "--plugins=localhost/unused-plugin",
    )  # fmt: skip
    for manifest in json.loads(rendered)["items"]:
        kind = manifest["kind"]
        if kind == "Deployment":
            manifest["spec"]["replicas"] = 0
        if kind == "VolumeSnapshotLocation":
            manifest["spec"] = {"provider": "onezone.dev/kind", "config": {"folder": SNAPSHOTS}}
        if kind == "BackupStorageLocation":
            kube.kubectl("wait", "--for=condition=Established", "crd", "-l", "component=velero")
        kube.apply(manifest, "--server-side")


def _uninstall() -> None:
    """Delete Velero's objects, and the snapshots. Its server must have ended."""
    if kube.kubectl("get", "crd", "restores.velero.io", "--ignore-not-found"):
        for restore in kube.kubectl("-n", NAMESPACE, "get", "restores", "-o", "name").split():
            patch = ("--type=merge", "-p", '{"metadata": {"finalizers": null}}')
            kube.kubectl("-n", NAMESPACE, "patch", restore, *patch)
    everything = ("namespaces,crds,clusterrolebindings", "-l", "component=velero")
    kube.kubectl("delete", *everything, seconds=timeouts.DELETED)
    for node in kube.nodes():
        kube.docker("exec", node, "rm", "-rf", SNAPSHOTS)
