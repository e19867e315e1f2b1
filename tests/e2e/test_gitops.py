"""Flux and Argo CD install and upgrade the operator, and run zones, as docs/how-to/gitops.md says.

The tests of one tool are the steps of one story, and need their order.
"""

import contextlib
import json
import shutil
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from lab import history
from lab.goprograms import NotBuilt
from tests.e2e import kube, onezones, plugin, timeouts
from tests.e2e.gitops_tools import ArgoCd, Flux, Tool
from tests.e2e.releases import TAG, image_of, load_both_releases
from tests.gitops.repository import served
from tools.artifacts import images
from tools.envs import clusters

pytestmark = [timeouts.limit(900), pytest.mark.alone]

CHART = "onezone-operator"
ZONE = onezones.Zone(clusters.NAMESPACE, "zone")
SINGLE = onezones.Zone(clusters.NAMESPACE, "single")
WHERE = ("-n", clusters.NAMESPACE)
DOCUMENT = "written under the former release"
WRITE_DOCUMENT = f"""
import xmlrpc.client
session = open("/etc/one/auth/one_auth").read().strip()
server = xmlrpc.client.ServerProxy("http://localhost:{onezones.API_PORT}/RPC2")
assert server.one.document.allocate(session, 'NAME="{DOCUMENT}"', {onezones.DOCUMENT_TYPE})[0]
"""
HOST_KEY = "host1 ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIHtdlQqjDtHFTq0TX1DZzlnWzVbFmM0gAb1nWAyT3C0v"
LISTS = {
    "updateStrategy": {"maintenanceWindows": [{"schedule": "* * * * *"}]},
    "scheduling": {
        "topologySpreadConstraints": [{"topologyKey": "kubernetes.io/os", "minDomains": 1}]
    },
    "pods": {"volumes": [{"name": "scratch", "mountPath": "/mnt/scratch", "emptyDir": {}}]},
}
"""Each list whose items have defaults."""


@pytest.fixture(scope="module", params=[Flux, ArgoCd], ids=["flux", "argocd"])
def tool(
    cluster: clusters.Cluster,
    nodes: None,
    request: pytest.FixtureRequest,
    tmp_path_factory: pytest.TempPathFactory,
) -> Iterator[Tool]:
    """A tool in a cluster without OneZone. Git has the former release's chart, and a zone."""
    try:
        for program in request.param.PROGRAMS:
            program.binary()
    except NotBuilt as error:
        pytest.skip(str(error))
    folder, present = tmp_path_factory.mktemp("gitops"), images.build()
    load_both_releases(cluster, present, folder)
    history.extract(history.LAST_RELEASE, folder, "charts")
    with contextlib.ExitStack() as stack:
        stack.callback(clusters.install_operator, present)
        stack.callback(uninstall)
        uninstall()
        repository = stack.enter_context(served(folder / "cloud"))
        shutil.copytree(folder / "charts" / CHART, repository.folder / CHART)
        manifest = onezones.example("one-server") | {"metadata": {"name": ZONE.name}}
        repository.write("zones/zone.yaml", manifest)
        repository.commit()
        tool: Tool = request.param(repository, folder)
        stack.enter_context(tool.running())
        yield tool


def uninstall() -> None:
    """Delete the CRDs, the operator's namespace and the chart's other objects."""
    delete, slowly = ("delete", "--ignore-not-found"), {"seconds": timeouts.DELETED}
    kube.kubectl(*delete, "-f", kube.ROOT / "crds", **slowly)
    kube.kubectl(*delete, "namespace", clusters.NAMESPACE, **slowly)
    kinds = "clusterroles,clusterrolebindings,validatingadmissionpolicies"
    selector = f"app.kubernetes.io/instance={clusters.RELEASE}"
    kube.kubectl(*delete, f"{kinds},validatingadmissionpolicybindings", "-l", selector)


def change(tool: Tool, health: str = "Healthy", **spec: Any) -> str:
    """Set fields of the zone in Git, or remove them with None. Return the tool's message."""
    manifest = tool.repository.read("zones/zone.yaml")
    manifest["spec"] = {k: v for k, v in (manifest["spec"] | spec).items() if v is not None}
    tool.repository.write("zones/zone.yaml", manifest)
    tool.sync("zones")
    return tool.wait_until("zones", health)


def advised(*words: object, stdin: str | None = None) -> tuple[str, dict[str, Any]]:
    """Run the plugin. Return what it says of the next sync, and its lines for Git."""
    command = [plugin.PROGRAMS / "kubectl-onezone", *map(str, words), *WHERE]
    done = subprocess.run(command, input=stdin, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    kube.step(done.stderr)
    sentences, lines, *_ = [*done.stderr.split("\n\n"), "{}"]
    return sentences, yaml.safe_load(lines)


def secret(name: str) -> dict[str, str]:
    data: dict[str, str] = kube.kubectl_json(*WHERE, "get", "secret", name)["data"]
    return data


def has_document() -> bool:
    return DOCUMENT in ZONE.documents(ZONE.leader()).values()


def test_install(tool: Tool) -> None:
    tool.wait_until("operator", "Healthy")
    tool.wait_until("zones", "Healthy")
    assert ZONE.get()["status"]["readyServers"] == "1/1"
    assert f":{history.LAST_RELEASE}." in image_of(ZONE)
    assert tool.drift() == []
    ZONE.python(ZONE.leader(), WRITE_DOCUMENT)


def test_upgrade_of_chart_and_crds(tool: Tool) -> None:
    def is_current(path: Path) -> bool:
        crd = yaml.safe_load(path.read_text())
        live = kube.kubectl_json("get", "crd", crd["metadata"]["name"])
        return bool(live["spec"]["versions"] == crd["spec"]["versions"])

    crds = kube.ROOT / "crds"
    assert not is_current(crds / "onezones.onezone.dev.yaml")
    shutil.rmtree(tool.repository.folder / CHART)
    shutil.copytree(clusters.CHART, tool.repository.folder / CHART)
    tool.sync("operator")
    tool.wait_until("operator", "Healthy")
    assert all(map(is_current, crds.glob("*.yaml")))
    kube.wait_until("the new image", lambda: runs(f":{TAG}"), timeouts.ZONE_READY)
    ZONE.wait_until_reconciled()
    change(tool)
    assert has_document()
    assert tool.drift() == []


def runs(text: str) -> bool:
    """Whether the zone's first pod is ready, and has this text in its spec."""
    pod = kube.kubectl_json(*WHERE, "get", "pod", f"{ZONE.name}-0")
    return kube.is_ready(pod) and text in json.dumps(pod["spec"])


def test_change(tool: Tool) -> None:
    shutil.copy(kube.ROOT / "examples/cloud/neighbour.yaml", tool.repository.folder / "zones")
    change(tool, **LISTS)
    assert runs('"sizeLimit": "64Mi"')
    kube.kubectl(*WHERE, "wait", "--for=condition=Reconciled", "--timeout=0", "oneuser/bob")
    assert tool.drift() == []


def test_known_hosts_last(tool: Tool) -> None:
    assert advised("known-hosts", ZONE.name, "--add", "-", stdin=HOST_KEY) == ("", {})
    change(tool)
    assert plugin.onezone(ZONE, "known-hosts", ZONE.name).strip() == HOST_KEY


def test_health(tool: Tool) -> None:
    message = change(tool, "Degraded", ldap={"secretRef": {"name": "onezone-missing"}})
    assert ("status: 'Failed'" if isinstance(tool, Flux) else "onezone-missing") in message
    resting = "Healthy" if isinstance(tool, Flux) else "Suspended"
    change(tool, resting, ldap=None, hibernated=True)
    assert not ZONE.pods()
    unavailable = (
        '--for=jsonpath={.status.conditions[?(@.type=="Reconciling")].reason}=ZoneUnavailable'
    )
    kube.kubectl(*WHERE, "wait", unavailable, "--timeout=50s", "oneuser/bob")
    change(tool, resting)
    assert tool.drift() == []


def test_prune_keeps_data_and_keys(tool: Tool) -> None:
    manifest = tool.repository.read("zones/zone.yaml")
    keys = secret("zone-auth"), secret("zone-ssh")
    # Argo CD refuses to prune everything.
    other = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "other"}}
    shutil.rmtree(tool.repository.folder / "zones")
    tool.repository.write("zones/other.yaml", other)
    tool.sync("zones")
    kube.wait_until(
        "the zone is gone",
        lambda: not kube.kubectl(*WHERE, "get", "onezones,oneusers,statefulsets", "-o", "name"),
        timeouts.DELETED,
    )
    assert tool.drift() == []
    tool.repository.write("zones/zone.yaml", manifest)
    change(tool, hibernated=None)
    assert has_document()
    assert (secret("zone-auth"), secret("zone-ssh")) == keys


def test_fence_lasts_unless_git_differs(tool: Tool) -> None:
    def fenced() -> list[str]:
        return list(ZONE.get()["spec"].get("fencedServers", []))

    with_fence = "Healthy" if isinstance(tool, Flux) else "Degraded"
    change(tool, replicas=3)
    server = ZONE.follower()
    as_before = json.dumps({"spec": {"fencedServers": [server]}})
    former = ("--type=merge", "--field-manager=kubectl-onezone", "--patch", as_before)
    kube.kubectl(*WHERE, "patch", "onezone", ZONE.name, *former)
    said, lines = advised("fence", ZONE.name, server)
    assert "A sync keeps spec.fencedServers" in said
    change(tool, with_fence)
    assert fenced() == [server]
    assert tool.drift() == []

    change(tool, with_fence, **lines["spec"])
    for _ in range(2):
        said, lines = advised("unfence", ZONE.name, server)
        change(tool, with_fence)
        assert fenced() == [server]
    assert f"the next sync by {tool.NAME} reverts spec.fencedServers" in said
    change(tool, **lines["spec"])
    assert fenced() == []


def test_an_exported_false_has_no_effect(tool: Tool, tmp_path: Path) -> None:
    manifest = onezones.shown_example("one-server")
    manifest["spec"] |= {"tls": {"enabled": False}, "protectCredentials": False}
    (tool.repository.folder / "zones" / "zone.yaml").unlink()
    tool.repository.write("zones/single.yaml", manifest)
    tool.sync("zones")
    tool.wait_until("zones", "Healthy")
    status = SINGLE.get()["status"]
    assert (status["tls"]["scheme"], status["credentials"]["state"]) == ("https", "protected")
    assert advised("take-key", SINGLE.name, tmp_path / "key") == ("", {})
    tool.sync("zones")
    assert tool.drift() == []
    assert secret("onezone-single-sealing").keys() == {"sealing_key"}


def test_removing_the_operator_keeps_crds_and_zones(tool: Tool) -> None:
    tool.remove_operator()
    kube.wait_until("the operator is gone", lambda: not kube.operator_pods(), timeouts.DELETED)
    assert "deletionTimestamp" not in SINGLE.get()["metadata"]
    assert SINGLE.leader() == f"{SINGLE.name}-0"
