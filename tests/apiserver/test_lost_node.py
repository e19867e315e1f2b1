"""A lost node's server is replaced under the chart's roles, with Kubernetes' own finalizers."""

import asyncio
import contextlib
from collections.abc import Iterator
from pathlib import Path

import pytest

from lab import oldest
from lab.goprograms import KUBERNETES
from lab.operatorlab.lab import ZONES, Lab
from lab.processes import wait_until
from onezone_operator.errors import Invalid
from onezone_operator.kube import KubeReader
from tests.apiserver import rendering
from tests.apiserver.chart_roles import KINDS, SYSTEM, install, is_aggregated
from tools import commands

NAMESPACE = "healing"
OBJECTS = f"/api/v1/namespaces/{NAMESPACE}"
VOLUMES = "/api/v1/persistentvolumes"
POLICIES = {
    "ValidatingAdmissionPolicy": "validatingadmissionpolicies",
    "ValidatingAdmissionPolicyBinding": "validatingadmissionpolicybindings",
}


@pytest.fixture(scope="module")
def login(lab: Lab) -> Path:
    lab.api.make_namespace(NAMESPACE)
    chart = rendering.render(
        "healing", SYSTEM, f"watchNamespaces={{{NAMESPACE}}}", "rbac.keepVolumes=true"
    )
    for manifest in chart:
        if plural := POLICIES.get(manifest["kind"]):
            lab.api.request("POST", f"/apis/admissionregistration.k8s.io/v1/{plural}", manifest)
    roles = [role for role in chart if role["kind"] in KINDS and not is_aggregated(role)]
    return lab.api.kubeconfig("healing", token=lab.api.token(SYSTEM, install(lab, roles)))


@pytest.fixture
def cluster(lab: Lab, login: Path) -> Iterator[None]:
    for name, state in (("spare", "True"), ("lost", "Unknown")):
        metadata = {"name": name, "labels": {"kubernetes.io/hostname": name}}
        status = {"conditions": [{"type": "Ready", "status": state}]}
        lab.api.request("POST", "/api/v1/nodes", {"metadata": metadata, "status": status})
    patch(lab, "/api/v1/nodes/spare", {"spec": {"taints": None}})
    operator = lab.operator("healing", kubeconfig=login, namespaces=NAMESPACE)
    yield
    lab.end(operator)
    lab.api.request("DELETE", f"{ZONES}/namespaces/{NAMESPACE}/onezones")
    lab.api.request("DELETE", "/api/v1/nodes")


def patch(lab: Lab, path: str, change: dict) -> None:
    lab.api.request("PATCH", path, change, content_type="application/merge-patch+json")


def create_volume(lab: Lab, name: str, namespace: str) -> None:
    spec = {
        "accessModes": ["ReadWriteOnce"],
        "capacity": {"storage": "10Gi"},
        "csi": {"driver": "example.org", "volumeHandle": name},
        "persistentVolumeReclaimPolicy": "Delete",
        "claimRef": {"namespace": namespace, "name": "data-zone-1"},
    }
    lab.api.request("POST", VOLUMES, {"metadata": {"name": name}, "spec": spec})


@pytest.mark.timeout(300)
@pytest.mark.usefixtures("cluster")
def test_a_pod_that_stays_terminating_is_replaced_and_its_volume_kept(lab: Lab):
    lab.declare(NAMESPACE, "zone", replicas=3, replaceUnreachableAfterSeconds=30)
    lab.wait_until_steady(NAMESPACE, "zone", 120)
    claim, pod = f"{OBJECTS}/persistentvolumeclaims/data-zone-1", f"{OBJECTS}/pods/zone-1"
    create_volume(lab, "old", NAMESPACE)
    patch(lab, claim, {"spec": {"volumeName": "old"}})
    binding = {"metadata": {"name": "zone-1"}, "target": {"name": "lost"}}
    lab.api.request("POST", f"{pod}/binding", binding)
    lab.api.request("DELETE", pod)

    def outcome() -> dict:
        task = lab.api.find(f"{ZONES}/namespaces/{NAMESPACE}/onezonetasks/zone-1-lost-1")
        return (task or {}).get("status", {})

    wait_until(lambda: "completedAt" in outcome(), "replaced: zone-1", 120)
    assert outcome()["message"].endswith("Its old data is in PersistentVolume old")
    (kept,) = lab.api.request("GET", f"{VOLUMES}?labelSelector=onezone.dev/kept-from")["items"]
    assert kept["spec"]["persistentVolumeReclaimPolicy"] == "Retain"
    assert "volumeName" not in lab.api.request("GET", claim)["spec"]
    lab.wait_until_steady(NAMESPACE, "zone")


@pytest.mark.skipif(oldest.IS_CHOSEN, reason="the oldest Kubernetes has no admission policies")
async def test_the_right_covers_only_the_reclaim_policy_of_own_volumes(lab: Lab, login: Path):
    create_volume(lab, "own", NAMESPACE)
    create_volume(lab, "foreign", "elsewhere")
    retain = {"persistentVolumeReclaimPolicy": "Retain"}
    refused = [("foreign", retain), ("own", {"claimRef": None}), ("own", {"mountOptions": ["ro"]})]
    refused.append(("own", {"claimRef": {"namespace": "elsewhere"}}))
    async with KubeReader(request_seconds=30, kubeconfig=login) as kube:

        async def change(name: str, spec: dict) -> None:
            await kube.patch("PersistentVolume", "", name, {"spec": spec}, manager="test")

        with contextlib.suppress(Invalid):  # A new policy takes a moment to come into force.
            for _ in range(100):
                await change("foreign", {})
                await asyncio.sleep(0.1)
        await change("own", retain)
        for name, spec in refused:
            with pytest.raises(Invalid, match="the operator may change only"):
                await change(name, spec)


def test_an_operator_without_the_right_says_so_in_kubectl_get(lab: Lab, tmp_path: Path):
    namespace = "confined"
    lab.api.make_namespace(namespace)
    settings = (f"watchNamespaces={{{namespace}}}", "rbac.aggregate=false")
    roles = [it for it in rendering.render(namespace, SYSTEM, *settings) if it["kind"] in KINDS]
    login = lab.api.kubeconfig(namespace, token=lab.api.token(SYSTEM, install(lab, roles)))
    operator = lab.operator(namespace, kubeconfig=login, namespaces=namespace, read_nodes="false")
    (tmp_path / "kubectl").symlink_to(KUBERNETES.binary())

    def shows(words: str) -> bool:
        options = (f"--kubeconfig={login}", f"--cache-dir={tmp_path}", "-n", namespace)
        return words in commands.output(tmp_path / "kubectl", *options, "get", "onezones")

    try:
        lab.declare(namespace, "zone", replicas=1)
        lab.wait_until_steady(namespace, "zone")
        assert shows("take-key")
        sealing = f"/api/v1/namespaces/{namespace}/secrets/onezone-zone-sealing"
        patch(lab, sealing, {"data": {"recovery_key": None}})
        wait_until(lambda: shows("1 of 1 servers, all healthy"), "shown: nothing to do")
        lab.declare(namespace, "zone", replicas=1, replaceUnreachableAfterSeconds=300)
        wait_until(lambda: shows("rbac.keepVolumes"), "shown: the advice")
        assert not shows("all healthy")
    finally:
        lab.end(operator)
        lab.api.request("DELETE", f"{ZONES}/namespaces/{namespace}/onezones")
