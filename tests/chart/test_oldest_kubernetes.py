"""The oldest Helm installs the chart on the oldest API servers, which accept every example."""

import subprocess
from pathlib import Path

import pytest
import yaml

from lab import oldest
from lab.operatorlab.apiserver import ApiServer
from lab.processes import BenchmarkError
from tools.commands import ROOT

pytestmark = pytest.mark.timeout(300)

CHART = ROOT / "charts" / "onezone-operator"
EXAMPLES = ROOT / "examples"
OTHER_PRODUCTS = ("ansible", "gitops")


def manifests(path: Path):
    return [it for it in yaml.safe_load_all(path.read_text()) if it]


def files(*, of_values: bool):
    return [
        path
        for path in sorted(EXAMPLES.rglob("*.yaml"))
        if path.parent.name not in OTHER_PRODUCTS and (path.parent.name == "values") == of_values
    ]


@pytest.fixture(scope="module", params=[oldest.KUBERNETES, oldest.KUBERNETES_WITH_POLICIES])
def api(request):
    """The API server with the chart, its CRDs, and the namespaces of the examples."""
    with ApiServer(audit=False, version=request.param) as api:
        assert api.request("GET", "/version")["gitVersion"].startswith(f"v{request.param}.")
        helm(api, "install", "--create-namespace")
        for path in files(of_values=False):
            for each in manifests(path):
                if each["kind"] == "Namespace":
                    api.apply(f"/api/v1/namespaces/{each['metadata']['name']}", each)
        yield api


def helm(api, verb, *options):
    login = api.kubeconfig("helm", groups=("system:masters",))
    where = (f"--kubeconfig={login}", "--namespace=onezone-system")
    command = [oldest.helm(), verb, "onezone-operator", CHART, *where, *options]
    done = subprocess.run(command, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr


def test_every_crd_is_served(api):
    served = api.request("GET", "/apis/onezone.dev/v1alpha1")["resources"]
    plurals = {it["name"] for it in served if "/" not in it["name"]}
    assert plurals == {path.name.partition(".")[0] for path in (ROOT / "crds").glob("*.yaml")}


def test_the_chart_is_upgraded_with_the_examples_values(api):
    helm(api, "upgrade", *(f"--values={path}" for path in files(of_values=True)))
    deployment = "/apis/apps/v1/namespaces/onezone-system/deployments/onezone-operator"
    assert api.request("GET", deployment)["metadata"]["generation"] == 2
    policies = api.find("/apis/admissionregistration.k8s.io/v1/validatingadmissionpolicies")
    assert bool(policies and policies["items"]) == (api.version != oldest.KUBERNETES)


@pytest.mark.parametrize(
    "path", files(of_values=False), ids=lambda path: str(path.relative_to(EXAMPLES))
)
def test_an_example_is_accepted(api, path):
    for each in manifests(path):
        version, metadata = each["apiVersion"], each["metadata"]
        group = f"/apis/{version}" if "/" in version else f"/api/{version}"
        kind = next(
            it for it in api.request("GET", group)["resources"] if it["kind"] == each["kind"]
        )
        namespace = f"/namespaces/{metadata.get('namespace', 'default')}" * kind["namespaced"]
        url = f"{group}{namespace}/{kind['name']}/{metadata['name']}"
        assert api.apply(url, each, dry_run=True)["metadata"]["name"] == metadata["name"]


RESTORE = {"restore": {"backupRef": {"name": "first"}}}
OTHER = {"restore": {"backupRef": {"name": "second"}}}
BEGUN = {"bootstrapped": True}
WAITING = {"plan": {"waitingFor": "BackupsKept"}}


@pytest.mark.parametrize(
    ("before", "status", "after", "is_accepted"),
    [
        (RESTORE, BEGUN, None, True),
        (RESTORE, BEGUN, RESTORE, True),
        (RESTORE, BEGUN, OTHER, False),
        (RESTORE, {}, None, False),
        (RESTORE, {"bootstrapped": False, "plan": {"waitingFor": "SeedStarting"}}, None, False),
        (None, BEGUN, RESTORE, False),
        (None, WAITING, RESTORE, True),
    ],
)
def test_bootstrap_may_only_go_once_the_zone_has_begun(api, before, status, after, is_accepted):
    zones = "/apis/onezone.dev/v1alpha1/namespaces/default/onezones"
    manifest = {
        "apiVersion": "onezone.dev/v1alpha1",
        "kind": "OneZone",
        "metadata": {"generateName": "zone-"},
        "spec": {"bootstrap": before} if before else {},
    }
    live = api.request("POST", zones, manifest)
    url = f"{zones}/{live['metadata']['name']}"
    live = api.request("PUT", f"{url}/status", live | {"status": status})
    live["spec"] = {"bootstrap": after} if after else {}
    if is_accepted:
        assert ("bootstrap" in api.request("PUT", url, live)["spec"]) == bool(after)
    else:
        with pytest.raises(BenchmarkError, match="bootstrap cannot be changed"):
            api.request("PUT", url, live)
