"""Images with the daemon or the operator of an earlier commit."""

import shutil
import tempfile
from pathlib import Path

import pytest
import yaml

from lab import history
from tests.e2e import kube, onezones, timeouts
from tools.artifacts import images, wheels
from tools.envs import clusters

DOCKERFILE = """
FROM {image}
USER 0
COPY {source} /former
COPY wheels /wheels
RUN place=$(python3 -c 'import {package}; print({package}.__path__[0])') \
    && rm -r $place && mv /former $place && python3 -m compileall -q $place \
    && find /wheels -name '*.whl' -exec python3 -m zipfile -e {{}} $place/.. ';' \
    && find /opt/onezone/bin -name onedb -exec sed -i s/oned.cli.server.onedb/oned.cli.onedb/ {{}} +
USER 10001:10001
"""
"""Every release has the module oned.cli.onedb. The wheels are dependencies that only it has."""

SOURCES = {"oned": "oned/src/oned", "operator": "operator/src/onezone_operator"}
TAG = yaml.safe_load((clusters.CHART / "Chart.yaml").read_text())["appVersion"]


def image_of(zone: onezones.Zone) -> str:
    """The image that its leader runs."""
    pod = kube.kubectl_json("-n", zone.namespace, "get", "pod", zone.leader())
    return str(pod["spec"]["containers"][0]["image"])


def former_image(cluster: clusters.Cluster, present: str, commit: str, folder: Path) -> str:
    """The former release's daemon or operator, on the nodes."""
    name = _build(present, commit, Path(tempfile.mkdtemp(dir=folder)))
    workers = ",".join(set(kube.nodes()) - {kube.entry_node()})
    load = ("kind", "load", "docker-image", "--name", cluster.kind_name, "--nodes", workers)
    kube.run(*load, name, seconds=timeouts.ZONE_READY)
    return name


def load_both_releases(
    cluster: clusters.Cluster, present: dict[str, str], release: str, folder: Path
) -> None:
    """Give the workers the default images of this checkout's chart, and of an earlier release's."""
    for name in present.values():
        retag(name, TAG)
        former = former_image(cluster, name, history.RELEASES[release], folder)
        for tag in (f"{release}.0", f"{release}.0-dev"):  # Charts before 0.6 name the second.
            retag(former, tag)


def retag(source: str, tag: str) -> str:
    """Give an image another tag on the workers, and return its new name."""
    name = f"{source.rpartition(':')[0]}:{tag}"
    for node in set(kube.nodes()) - {kube.entry_node()}:
        kube.docker("exec", node, "ctr", "-n=k8s.io", "images", "tag", "--force", source, name)
    return name


def _build(present: str, commit: str, folder: Path) -> str:
    """Build this release's image with the source of another."""
    target = present.rpartition(":")[0].rpartition("/")[2]
    source = SOURCES[target]
    try:
        history.extract(commit, folder, source)
    except history.UnknownCommit as error:
        pytest.skip(str(error))
    (folder / "wheels").mkdir()
    if target == "oned":
        shutil.copy(_pyzmq(present, folder), folder / "wheels")
    text = DOCKERFILE.format(image=present, source=source, package=Path(source).name)
    (folder / "Dockerfile").write_text(text)
    name = f"{present.rpartition(':')[0]}:{commit}"
    kube.run("docker", "build", "--quiet", "-t", name, folder, seconds=timeouts.STEP)
    return name


def _pyzmq(image: str, folder: Path) -> Path:
    """The wheel that the servers of 0.3 need, as that release locked it, for the image's Python."""
    history.extract(history.RELEASES["0.3"], folder, "requirements/oned.txt")
    cache = kube.ROOT / "build" / "former-wheels"
    wheels.collect(images.python_version(image), [folder / "requirements" / "oned.txt"], cache)
    return next(cache.glob("pyzmq-*.whl"))
