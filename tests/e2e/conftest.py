"""The cluster, the zones and the evidence of the e2e tests.

One file a promise. A test gets either ``zone``, three servers that it has for itself and must leave
Ready for the next one, or ``namespace``, a new namespace of its own. Tests run in parallel; one
that breaks nodes, stops the operator or measures short times is marked ``alone``. What a failed
test leaves behind is written to ``tests/e2e/logs/<test>/``.
"""

import contextlib
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.e2e import (
    kube,
    onezones,
    policing,
    sharing,
    timeouts,
)
from tests.e2e.writer import Writer
from tools.envs import clusters

HERE = Path(__file__).resolve().parent
ROOT = HERE.parent.parent
LOGS = HERE / "logs"
KILLS = 3
SOAK_STEPS = 3
SOAK_SEED = 1
LOG_LINES = 3000
DEFAULT_LIMIT = 300


def pytest_addoption(parser: pytest.Parser) -> None:
    """Longer runs than those of CI."""
    parser.addoption("--kills", type=int, default=KILLS, help="of the leader, to measure failover")
    parser.addoption("--write-table", action="store_true", help="of failovers: benchmarks/results")
    parser.addoption("--repeat", type=int, default=1, help="faults under clients without timeouts")
    parser.addoption("--soak-steps", type=int, default=SOAK_STEPS, help="of test_soak.py")
    parser.addoption("--soak-seed", type=int, default=SOAK_SEED, help="decides the steps")


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    """Everything here needs a cluster; a test's limit does not count the making of that."""
    for item in items:
        if HERE in item.path.parents:
            item.add_marker(pytest.mark.e2e)
            if item.get_closest_marker("timeout") is None:
                item.add_marker(timeouts.limit(DEFAULT_LIMIT))


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Any:
    """Let fixtures see whether their test failed."""
    report = yield
    if report.when in ("setup", "call") and report.failed:
        for node in item.listchain():  # a fixture of the module sees that one of its tests did
            node.stash[FAILED] = True
    return report


FAILED = pytest.StashKey[bool]()
Lend = Callable[[str, pytest.FixtureRequest], contextlib.AbstractContextManager[onezones.Zone]]


# --- cluster -----------------------------------------------------------------


def _prepare() -> str:
    """The cluster, the images and the operator of these sources; what went wrong."""
    if "KUBECONFIG" in os.environ and os.environ.get("ONEZONE_E2E_ANY_CONTEXT") != "1":
        clusters.find_programs()
        context = kube.kubectl("config", "current-context").strip()
        if not context.startswith("kind-"):
            return (
                f"the kube-context {context} is not a kind cluster, and these tests break nodes "
                "and delete zones. ONEZONE_E2E_ANY_CONTEXT=1 runs them anyway."
            )
    kube.step("preparing the cluster, the images and the operator")
    try:
        subprocess.run(
            [sys.executable, "-m", "tools.envs.cluster", "prepare"], cwd=ROOT,
            check=True, timeout=timeouts.CLUSTER_READY, stderr=subprocess.PIPE, text=True,
        )  # fmt: skip
    except subprocess.CalledProcessError as error:
        return str(error.stderr.strip()[-2000:])
    except subprocess.TimeoutExpired:
        return f"not ready within {timeouts.CLUSTER_READY} s"
    found = clusters.find()
    assert found is not None
    found.use()
    # What a run that was interrupted may have left.
    if found.kind_name is not None:
        for node in kube.nodes():
            kube.bring_node_back(node)
    kube.scale_operator(1)
    _delete_namespaces()
    return ""


def _delete_namespaces() -> None:
    kube.kubectl("delete", "namespace", "-l", kube.OURS, "--wait=false")


@pytest.fixture(scope="session")
def cluster() -> Iterator[clusters.Cluster]:
    """A cluster that runs the operator of these sources, and no other run of these tests."""
    with sharing.run(_prepare, _delete_namespaces) as problem:
        if problem:
            # Loud where a person reads, a failure where a machine decides.
            print(f"\n{'!' * 78}\n!!! e2e: no cluster, nothing was tested: {problem}\n{'!' * 78}")
            if os.environ.get("CI", "").lower() in ("1", "true", "yes"):
                pytest.fail(f"CI=true and no cluster could be had: {problem}", pytrace=False)
            pytest.skip(f"no cluster: {problem}")
        found = clusters.find()
        assert found is not None
        found.use()
        yield found


@pytest.fixture(scope="session")
def nodes(cluster: clusters.Cluster) -> None:
    """Nodes that are containers of this machine: what tests that break nodes need."""
    if cluster.kind_name is None:
        pytest.skip("nodes can only be broken on a kind cluster of this machine")


@pytest.fixture(scope="session")
def metallb(nodes: None) -> None:
    """MetalLB, with a pool of addresses of the nodes' network."""
    subprocess.run(
        [sys.executable, "-m", "tools.envs.cluster", "metallb"],
        cwd=ROOT,
        check=True,
        timeout=timeouts.METALLB_READY,
    )


# --- zones ---------------------------------------------------------------------


@pytest.fixture(scope="module")
def policed(nodes: None) -> Iterator[None]:
    """Nodes that enforce NetworkPolicies, for one file's tests alone."""
    policing.enforce(wanted=True)
    yield
    policing.enforce(wanted=False)


@pytest.fixture
def namespace(cluster: clusters.Cluster, request: pytest.FixtureRequest) -> Iterator[str]:
    """A namespace for one test, deleted with all that is in it."""
    name = kube.make_namespace()
    yield name
    if request.node.stash.get(FAILED, False):
        save_evidence(name, request.node.name)
    kube.kubectl("delete", "namespace", name, "--wait=false", "--ignore-not-found")


@pytest.fixture(scope="session")
def lend(cluster: clusters.Cluster) -> Lend:
    """Lends the zone of an example, Ready, which one test after the other uses."""

    @contextlib.contextmanager
    def lent(example: str, request: pytest.FixtureRequest) -> Iterator[onezones.Zone]:
        with sharing.borrowed(example) as known:
            manifest = onezones.example(example)
            servers = manifest["spec"]["replicas"]
            namespace = known.read_text()
            if not namespace:
                namespace = kube.make_namespace()
                known.write_text(namespace)
                onezones.declare(namespace, manifest, servers)
            zone = onezones.Zone(namespace, manifest["metadata"]["name"])
            try:
                zone.wait_until_ready(servers)
                yield zone
            except BaseException:
                request.node.stash[FAILED] = True
                raise
            finally:
                if request.node.stash.get(FAILED, False):  # the next test gets another one
                    known.write_text("")
                    save_evidence(namespace, request.node.name)
                    kube.kubectl("delete", "namespace", namespace, "--wait=false")

    return lent


@pytest.fixture
def zone(lend: Lend, request: pytest.FixtureRequest) -> Iterator[onezones.Zone]:
    """A Ready zone of three servers, from examples/three-servers.yaml."""
    with lend("three-servers", request) as zone:
        yield zone


@pytest.fixture
def floating_zone(
    metallb: None, lend: Lend, request: pytest.FixtureRequest
) -> Iterator[onezones.Zone]:
    """A Ready zone of three servers behind an address of MetalLB, from examples/metallb.yaml."""
    with lend("metallb", request) as zone:
        zone.wait_until_reconciled()  # Only then do all servers' certificates name the address.
        yield zone


@pytest.fixture
def writer(zone: onezones.Zone) -> Iterator[Writer]:
    """A client that writes to the zone all along the test."""
    with Writer(zone) as running:
        yield running


# --- evidence ------------------------------------------------------------------


def save_evidence(namespace: str, test: str) -> None:
    """Objects, events and every container's log, before they are deleted."""
    folder = LOGS / test.replace("/", "_")
    folder.mkdir(parents=True, exist_ok=True)

    def save(file: str, *words: object) -> None:
        try:
            text = kube.kubectl(*words)
        except (kube.CommandFailed, subprocess.TimeoutExpired) as error:
            text = str(error)
        (folder / file).write_text(text)

    where = ("-n", namespace)
    # Secrets are named, not shown.
    kinds = "onezones,onezonetasks,onezonebackups,jobs,statefulsets,pods,services,endpointslices"
    kinds += ",configmaps,pvc,pdb,networkpolicies"
    save("objects.yaml", *where, "get", kinds, "-o", "yaml")
    save("secrets.txt", *where, "get", "secrets")
    save("events.txt", *where, "get", "events", "--sort-by=.lastTimestamp")
    save("nodes.txt", "get", "nodes,pods", "-A", "-o", "wide")
    operator = ("-n", kube.OPERATOR_NAMESPACE, "logs", kube.OPERATOR_DEPLOYMENT)
    save("operator.log", *operator, f"--tail={LOG_LINES}")
    for pod in kube.kubectl(*where, "get", "pods", "-o", "name").split():
        name = pod.removeprefix("pod/")
        save(f"{name}.log", *where, "logs", name, f"--tail={LOG_LINES}")
        save(f"{name}.previous.log", *where, "logs", name, "--previous", f"--tail={LOG_LINES}")
    kube.step(f"  evidence in {folder.relative_to(ROOT)}")
