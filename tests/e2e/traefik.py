"""Traefik as the cluster's Ingress controller: a process in the network namespace of one node."""

import socket
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import yaml

from lab import conda
from lab.processes import Child
from tests.e2e import kube, timeouts

CLASS = {
    "apiVersion": "networking.k8s.io/v1",
    "kind": "IngressClass",
    "metadata": {"name": "traefik"},
    "spec": {"controller": "traefik.io/ingress-controller"},
}


@dataclass(frozen=True)
class Traefik:
    """Serves HTTP and HTTPS on the usual ports of ``address``."""

    address: str
    folder: Path

    def configure(self, **http: Any) -> None:
        """Declare what an administrator would, such as serversTransports."""
        (self.folder / "dynamic" / "http.yaml").write_text(yaml.safe_dump({"http": http}))


@contextmanager
def running(namespace: str, folder: Path) -> Iterator[Traefik]:
    """Serve the Ingresses of one namespace. The node's routes lead to all pods."""
    program, node = conda.binary("traefik"), kube.entry_node()
    address = kube.node_address(node)
    (folder / "dynamic").mkdir(parents=True)
    login = folder / "kubeconfig"
    login.write_text(kube.kubectl("config", "view", "--raw", "--minify"))
    context = kube.kubectl("config", "view", "--minify", "-o", "jsonpath={.clusters[0].name}")
    server = f"--server=https://{address}:6443"
    kube.kubectl("config", "--kubeconfig", login, "set-cluster", context, server)
    options = (
        "--global.checkNewVersion=false",
        "--global.sendAnonymousUsage=false",
        f"--entryPoints.web.address={address}:80",
        f"--entryPoints.websecure.address={address}:443",
        "--entryPoints.websecure.http.tls=true",
        f"--providers.kubernetesIngress.namespaces={namespace}",
        f"--providers.file.directory={folder / 'dynamic'}",
        "--accessLog=true",
    )
    enter = ("nsenter", "--net", "--target", kube.docker("inspect", "-f", "{{.State.Pid}}", node))
    log = folder / "traefik.log"
    process = Child([*enter, str(program), *options], log, {"KUBECONFIG": str(login)})

    def listens() -> bool:
        assert not process.has_ended(), log.read_text()
        with socket.socket() as probe:
            return probe.connect_ex((address, 443)) == 0

    kube.apply(CLASS)
    process.start()
    try:
        kube.wait_until("Traefik listens", listens, timeouts.STEP)
        yield Traefik(address, folder)
    finally:
        process.end()
        kube.kubectl("delete", "ingressclass", "traefik")
