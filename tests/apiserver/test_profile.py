"""spec.profile with a real API server's defaults and field managers."""

import json
import shutil
import subprocess
from pathlib import Path
from typing import Any

import pytest

from lab.goprograms import HELM, KUBERNETES
from lab.operatorlab.lab import ZONES, Lab
from lab.processes import wait_until

pytestmark = pytest.mark.timeout(600)

PROFILE = {"replicas": 1, "profile": "Production"}
OFF = {"tls": {"enabled": False}, "protectCredentials": False}


def kubectl(lab: Lab, *words: str, manifest: Any) -> subprocess.CompletedProcess[str]:
    login = lab.api.kubeconfig("profile", groups=("system:masters",))
    return subprocess.run(
        ["kubectl", f"--kubeconfig={login}", *words, "-f", "-"],
        executable=KUBERNETES.binary(),
        input=json.dumps(manifest),
        text=True,
        capture_output=True,
        check=False,
    )


def zone(namespace: str, spec: dict[str, Any]) -> dict[str, Any]:
    metadata = {"name": "zone", "namespace": namespace}
    return {
        "apiVersion": "onezone.dev/v1alpha1",
        "kind": "OneZone",
        "metadata": metadata,
        "spec": spec,
    }


@pytest.mark.parametrize("side", ["false", "true"])
def test_only_a_false_in_an_applied_manifest_wins(lab: Lab, side: str):
    namespace = f"profile-{side}"
    lab.api.make_namespace(namespace)

    def apply(manifest: Any, turned_off: list[str] | None) -> None:
        done = kubectl(lab, "apply", f"--server-side={side}", manifest=manifest)
        assert done.returncode == 0, done.stderr

        def is_reported() -> bool:
            live = lab.zone(namespace, "zone")
            status = live["status"]
            is_current = status["observedGeneration"] == live["metadata"]["generation"]
            return is_current and status.get("profile", {}).get("turnedOff") == turned_off

        wait_until(is_reported, f"turned off: {turned_off}", 180)

    operator = lab.operator(namespace, namespaces=namespace, steady_seconds="1")
    try:
        apply(zone(namespace, {"replicas": 1}), None)
        apply(zone(namespace, PROFILE), [])
        apply(zone(namespace, PROFILE | OFF), ["protectCredentials", "tls.enabled"])
        apply(zone(namespace, PROFILE), [])
        exported = lab.zone(namespace, "zone")["spec"]
        assert exported["protectCredentials"] is False
        apply(zone(namespace, exported | {"logLevel": "debug"}), [])
        apply(zone(namespace, {"replicas": 1}), [])
        assert not {"profile", "sealing", "backup"} & lab.zone(namespace, "zone")["spec"].keys()
    finally:
        lab.end(operator)
        lab.api.request("DELETE", f"{ZONES}/namespaces/{namespace}/onezones")


def test_a_false_in_a_chart_of_helm_3_does_not_win(lab: Lab, tmp_path: Path):
    namespace = "profile-helm"
    lab.api.make_namespace(namespace)
    (tmp_path / "templates").mkdir()
    (tmp_path / "Chart.yaml").write_text("{apiVersion: v2, name: zone, version: 1.0.0}")
    (tmp_path / "templates" / "zone.yaml").write_text(json.dumps(zone(namespace, PROFILE | OFF)))
    login = lab.api.kubeconfig("profile", groups=("system:masters",))
    helm = [shutil.which("helm") or HELM.binary(), f"--kubeconfig={login}", "-n", namespace]
    operator = lab.operator(namespace, namespaces=namespace, steady_seconds="1")
    try:
        subprocess.run([*helm, "install", "zone", tmp_path], check=True, capture_output=True)
        wait_until(lambda: "profile" in lab.zone(namespace, "zone")["status"], "a profile", 180)
        assert lab.zone(namespace, "zone")["status"]["profile"]["turnedOff"] == []
    finally:
        lab.end(operator)
        lab.api.request("DELETE", f"{ZONES}/namespaces/{namespace}/onezones")


@pytest.mark.parametrize(
    "spec",
    [
        {"tls": {"issuerRef": {"name": "internal"}}},
        {"backup": {"schedule": "0 5 * * *"}},
        {"archive": {"encrypted": True, "storage": {"volume": {"claimName": "onezone-logs"}}}},
    ],
)
def test_the_profile_provides_what_other_fields_need(lab: Lab, spec: dict[str, Any]):
    def refusal(spec: dict[str, Any]) -> str:
        return kubectl(lab, "create", "--dry-run=server", manifest=zone("default", spec)).stderr

    assert refusal(PROFILE | spec) == ""
    assert "profile" in refusal(spec)
