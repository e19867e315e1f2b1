"""Images with the daemon or the operator of the previous release."""

import tempfile
from pathlib import Path

import pytest
import yaml

from lab import history
from tests.e2e import kube, onezones, timeouts
from tools.envs import clusters

DOCKERFILE = """
FROM {image}
USER 0
COPY {source} /former
RUN place=$(python3 -c 'import {package}; print({package}.__path__[0])') \
    && rm -r $place && mv /former $place && python3 -m compileall -q $place
USER 10001:10001
"""
"""This release's image, with its Python and its libraries, around the previous release's source."""

SOURCES = {"oned": "oned/src/oned", "operator": "operator/src/onezone_operator"}
TAG = yaml.safe_load((clusters.CHART / "Chart.yaml").read_text())["appVersion"]


def image_of(zone: onezones.Zone) -> str:
    """The image that its leader runs."""
    pod = kube.kubectl_json("-n", zone.namespace, "get", "pod", zone.leader())
    return str(pod["spec"]["containers"][0]["image"])


def load_both_releases(cluster: clusters.Cluster, present: dict[str, str], folder: Path) -> None:
    """Give the workers the default images of this checkout's chart, and of the previous one."""
    workers = ",".join(set(kube.nodes()) - {kube.entry_node()})
    load = ("kind", "load", "docker-image", "--name", cluster.kind_name, "--nodes", workers)
    for name in present.values():
        retag(name, TAG)
        former = _build(name, Path(tempfile.mkdtemp(dir=folder)))
        kube.run(*load, former, seconds=timeouts.ZONE_READY)
        retag(former, f"{history.LAST_RELEASE}.0")


def retag(source: str, tag: str) -> str:
    """Give an image another tag on the workers, and return its new name."""
    name = f"{source.rpartition(':')[0]}:{tag}"
    for node in set(kube.nodes()) - {kube.entry_node()}:
        kube.docker("exec", node, "ctr", "-n=k8s.io", "images", "tag", "--force", source, name)
    return name


def _build(present: str, folder: Path) -> str:
    """Build this release's image with the source of the previous one."""
    commit = history.RELEASES[history.LAST_RELEASE]
    target = present.rpartition(":")[0].rpartition("/")[2]
    source = SOURCES[target]
    try:
        history.extract(commit, folder, source)
    except history.UnknownCommit as error:
        pytest.skip(str(error))
    text = DOCKERFILE.format(image=present, source=source, package=Path(source).name)
    (folder / "Dockerfile").write_text(text)
    name = f"{present.rpartition(':')[0]}:{commit}"
    kube.run("docker", "build", "--quiet", "-t", name, folder, seconds=timeouts.STEP)
    return name
