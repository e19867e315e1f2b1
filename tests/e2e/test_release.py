"""A release installs from dist/ and a registry alone: by the tutorial, and with install.yaml.

The release is built from a commit of the working tree, unless ONEZONE_DIST names a finished one.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest
import yaml

from lab.hostlab import packages
from lab.hostlab.lab import Lab
from lab.processes import free_ports
from onezone_operator import naming
from tests.docs import tutorials
from tests.e2e import kube, onezones, timeouts
from tools.artifacts import dist, images, wheels
from tools.envs import clusters

pytestmark = [timeouts.limit(1800), pytest.mark.alone]

PAGE = (kube.ROOT / "docs/tutorial/cloud-from-a-release.md").read_text()
STEPS = tutorials.steps(PAGE)
PRELUDE = """
[ ! -e ../variables ] || . ../variables
trap 'export -p > ../variables' EXIT
make() {
    [[ $1 == release && ${ONEZONE_DIST-} ]] && cp -r "$ONEZONE_DIST" dist && return
    [[ $1 != down ]] || set cloud-down # Other tests still need the cluster.
    command make --assume-old=.venv/.installed "$@"
}
"""
SOURCES = (
    "Dockerfile",
    "crds",
    "examples",
    "charts/onezone-operator/templates",
    "operator",
    "oned",
)
CALLS = re.compile(r'^oned_calls_total\{method="([^"]+)".*\} (\S+)$', re.MULTILINE)
POLLED = ("one.hostpool.info", "one.vmpool.infoset")
TENANTS = ("alice", "bob")
READS = re.compile(r"\.(info\w*|raftstatus|version|config|quotainfo)$")


@dataclass(frozen=True)
class Reader:
    """Types commands in a clean checkout. Its registry has a port that no node has pulled from."""

    checkout: Path
    port: int

    def type(self, script: str) -> str:
        kube.step(script.strip())
        own = {
            "HOSTLAB_DIR": str(self.lab.folder),
            "REGISTRY_PORT": str(self.port),
            "no_proxy": "*",
        }
        done = subprocess.run(
            ["bash", "-euo", "pipefail", "-c", PRELUDE + script.replace(":5001", f":{self.port}")],
            cwd=self.checkout, env=os.environ | own, stdin=subprocess.DEVNULL,
            text=True, capture_output=True, check=False,
        )  # fmt: skip
        print(done.stdout, flush=True)
        assert done.returncode == 0, done.stderr[-4000:]
        return done.stdout

    def follow(self, text: str) -> str:
        """Type the commands of a part of the tutorial, check their output, and return it."""
        return tutorials.follow(text, self.type)

    @property
    def lab(self) -> Lab:
        return Lab(self.checkout.parent / "lab")


def commit_working_tree(checkout: Path) -> None:
    git = ("git", "-C", checkout, "-c", "user.name=Test", "-c", "user.email=test@example.org")
    kube.run("git", "init", checkout)
    kube.run(*git, f"--work-tree={kube.ROOT}", "add", "--all")
    kube.run(*git, "commit", "--no-gpg-sign", "--message=Release")
    kube.run(*git, "reset", "--hard")
    (checkout / ".git/info").mkdir(exist_ok=True)
    (checkout / ".git/info/exclude").write_text("/.venv\n")
    (checkout / ".venv").symlink_to(kube.ROOT / ".venv")
    if wheels.CACHE.exists():
        shutil.copytree(wheels.CACHE, checkout / "build", symlinks=True)


@pytest.fixture(scope="module")
def reader(nodes: None, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Reader]:
    """Has published a release, and then deleted the sources."""
    packages.require()
    reader = Reader(tmp_path_factory.mktemp("release") / "checkout", free_ports(1)[0])
    commit_working_tree(reader.checkout)
    try:
        reader.follow(STEPS[1] + STEPS[2])
        kube.run("env", "-C", reader.checkout, "rm", "-r", *SOURCES)
        yield reader
    finally:
        reader.type("make registry-down")
        shutil.rmtree(reader.checkout)


@pytest.fixture
def in_namespace(reader: Reader, namespace: str) -> Iterator[str]:
    """Points the reader at a new namespace, and stops the operator of the other tests."""
    config = reader.checkout.parent / "kubeconfig"
    config.write_text(kube.kubectl("config", "view", "--raw", "--minify", "--flatten"))
    reader.type(
        f"export KUBECONFIG={config}; kubectl config set-context --current --namespace {namespace}"
    )
    reader.type(f"sed -i 's/namespace: default/namespace: {namespace}/' $EXAMPLES/tenants/*.yaml")
    kube.scale_operator(0)
    yield namespace
    reader.lab.down()
    kube.kubectl("delete", "namespace", *TENANTS, "--wait=false", "--ignore-not-found")
    reader.type("helm uninstall onezone-operator --ignore-not-found --wait")
    kube.scale_operator(1)


def test_the_release_is_complete(reader: Reader, tmp_path: Path) -> None:
    folder = reader.checkout / "dist"
    release = dist.verify(folder)
    page = (kube.ROOT / "docs/development/releases.md").read_text().partition("\n## Publish")[0]
    cells = re.findall(r"^\| (`.*?`) \|", page, re.MULTILINE)
    patterns = [pattern for cell in cells for pattern in re.findall(r"`(.*?)`", cell)]
    assert [pattern for pattern in patterns if not any(folder.glob(pattern))] == []
    assert {path for pattern in patterns for path in folder.glob(pattern)} == {*folder.iterdir()}
    for package in folder.glob("*.deb"):
        assert "./usr/bin/oned\n" in kube.run("dpkg-deb", "--contents", package)
    # Without site-packages, the plugin has only what is in its archive.
    kube.run("tar", "-C", tmp_path, "-xzf", *folder.glob("kubectl-onezone-*"))
    program = tmp_path / "kubectl"
    program.symlink_to("kubectl-onezone/kubectl-onezone")
    version = kube.run(sys.executable, "-IS", program, "--version")
    assert release.source.version.removesuffix("-dev") in version


def calls(zone: onezones.Zone) -> Counter[str]:
    """Count the calls that the zone's servers have got, by method."""
    found: Counter[str] = Counter()
    for pod in zone.pods():
        path = f"/api/v1/namespaces/{zone.namespace}/pods/{pod}:2636/proxy/metrics"
        for method, count in CALLS.findall(kube.kubectl("get", "--raw", path)):
            found[method] += int(float(count))
    return found


def versions(namespace: str) -> dict[str, tuple[int, str]]:
    found = json.loads(kube.kubectl("-n", namespace, "get", "onefixtures", "-o", "json"))["items"]
    return {
        f"{each['kind']}/{meta['name']}": (meta["generation"], meta["resourceVersion"])
        for each in found
        if (meta := each["metadata"])
    }


def waits_of(tenant: str) -> dict[str, str]:
    """The message of each fixture that has no object."""
    listed = kube.kubectl("-n", tenant, "get", "onetemplates,onevms", "-o", "json")
    return {
        each["metadata"]["name"]: each["status"].get("message", "")
        for each in json.loads(listed)["items"]
        if "id" not in each["status"]
    }


def check_isolation(namespace: str) -> None:
    """Bob's fixtures wait for what is Alice's, and neither tenant has rights elsewhere."""
    wanted = {"her-network": "network", "her-image": "image", "her-secret": "Secret web"}
    kube.wait_until(
        "Bob's fixtures say what they wait for",
        lambda: all(word in waits_of("bob").get(name, "") for name, word in wanted.items()),
        timeouts.ZONE_READY,
    )
    for user, place, kind in (
        ("bob", "alice", "secrets"),
        ("bob", "alice", "onevms"),
        ("alice", namespace, "secrets"),
        ("alice", namespace, "onezones"),
    ):
        with pytest.raises(kube.CommandFailed, match="Forbidden"):
            kube.kubectl("--as", user, "-n", place, "get", kind)


def images_of(namespace: str) -> set[str]:
    pods = kube.kubectl_json("-n", namespace, "get", "pods")["items"]
    return {container["image"] for pod in pods for container in pod["spec"]["containers"]}


def published_images(reader: Reader) -> set[str]:
    version = json.loads((reader.checkout / "dist" / dist.DESCRIPTION).read_text())["version"]
    return {f"localhost:{reader.port}/{target}:{version}" for target in images.TARGETS}


def test_tutorial(reader: Reader, in_namespace: str) -> None:
    zone = onezones.Zone(in_namespace, "zone")
    reader.follow(STEPS[3])
    reader.follow(STEPS[4])
    assert images_of(in_namespace) == published_images(reader)
    assert '"hostname": "web"' in reader.follow(STEPS[5])
    reader.follow(STEPS[6])
    check_isolation(in_namespace)
    assert [run.is_running for run in reader.lab.runs()] == [True]

    before, stored = calls(zone), versions(in_namespace) | versions("alice")
    assert {name.partition("/")[0] for name in stored} == naming.FIXTURE_PLURALS.keys()
    assert {line.split()[-1] for line in reader.follow(STEPS[7]).splitlines()} == {"unchanged"}
    kube.wait_until(
        "the operator has compared the hosts and the VM with the zone twice more",
        lambda: all((calls(zone) - before)[it] >= 2 for it in POLLED),
        timeouts.ZONE_READY,
    )
    assert [method for method in calls(zone) - before if not READS.search(method)] == []
    assert versions(in_namespace) | versions("alice") == stored
    reader.follow(STEPS[8])
    assert not reader.lab.folder.exists()


def test_install_yaml(reader: Reader) -> None:
    """It has the names of the other tests' operator, which is removed meanwhile."""
    manifests = yaml.load_all((reader.checkout / "dist/install.yaml").read_text(), yaml.CSafeLoader)
    own = [it for it in manifests if it["kind"] not in ("CustomResourceDefinition", "Namespace")]
    where = ("--namespace", clusters.NAMESPACE)
    kube.run("helm", "uninstall", clusters.RELEASE, *where, "--wait", seconds=timeouts.DELETED)
    try:
        kube.kubectl("apply", "-f", reader.checkout / "dist/install.yaml")
        manifest = onezones.example("one-server")
        manifest["spec"]["storage"] = {
            "persistentVolumeClaimRetentionPolicy": {"whenDeleted": "Delete"}
        }
        onezones.make(clusters.NAMESPACE, manifest, 1)
        assert images_of(clusters.NAMESPACE) == published_images(reader)
    finally:
        kube.kubectl(*where, "delete", "onezones", "--all", seconds=timeouts.DELETED)
        kube.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=yaml.safe_dump_all(own))
        clusters.prepare()
