"""Images with the daemon or the operator of an earlier commit."""

from __future__ import annotations

import tempfile
from pathlib import Path

import pytest

from lab import history
from tests.e2e import kube, onezones, timeouts
from tools.envs import clusters

DOCKERFILE = """
FROM {image}
USER 0
COPY {source} /former
RUN place=$(python3 -c 'import {package}; print({package}.__path__[0])') \
    && rm -r $place && mv /former $place && python3 -m compileall -q $place \
    && find /opt/onezone/bin -name onedb -exec sed -i s/oned.cli.server.onedb/oned.cli.onedb/ {{}} +
USER 10001:10001
"""
"""Every release has the module oned.cli.onedb."""

SOURCES = {"oned": "oned/src/oned", "operator": "operator/src/onezone_operator"}


def image_of(zone: onezones.Zone) -> str:
    """The image that its leader runs."""
    pod = kube.kubectl_json("-n", zone.namespace, "get", "pod", zone.leader())
    return str(pod["spec"]["containers"][0]["image"])


def former_image(cluster: clusters.Cluster, present: str, commit: str, folder: Path) -> str:
    """The former release's daemon or operator, on the nodes: this one's image with that source."""
    source = SOURCES[present.rpartition(":")[0].rpartition("/")[2]]
    folder = Path(tempfile.mkdtemp(dir=folder))
    try:
        history.extract(commit, folder, source)
    except history.UnknownCommit as error:
        pytest.skip(str(error))
    text = DOCKERFILE.format(image=present, source=source, package=Path(source).name)
    (folder / "Dockerfile").write_text(text)
    name = f"{present.rpartition(':')[0]}:{commit}"
    kube.run("docker", "build", "--quiet", "-t", name, folder, seconds=timeouts.STEP)
    workers = ",".join(set(kube.nodes()) - {kube.entry_node()})
    load = ("kind", "load", "docker-image", "--name", cluster.kind_name, "--nodes", workers)
    kube.run(*load, name, seconds=timeouts.STEP)
    return name


def allow_owner_references(namespace: str) -> None:
    """Give an operator before 0.4 the right that the cluster's admission asks for."""
    where, name = ("-n", namespace), "owner-references"
    owners = "onezones.onezone.dev/finalizers,onezonebackups.onezone.dev/finalizers"
    kube.kubectl(*where, "create", "role", name, "--verb=update", f"--resource={owners}")
    accounts = f"--group=system:serviceaccounts:{clusters.NAMESPACE}"
    kube.kubectl(*where, "create", "rolebinding", name, f"--role={name}", accounts)
