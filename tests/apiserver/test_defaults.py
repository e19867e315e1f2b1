"""A OneZone's defaults, and the switches of 0.7, with a real API server."""

import json
import subprocess
from typing import Any

import pytest

from lab.goprograms import KUBERNETES
from lab.operatorlab.lab import ZONES, Lab
from lab.processes import wait_until

pytestmark = pytest.mark.timeout(600)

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


def test_the_switches_of_an_exported_manifest_have_no_effect(lab: Lab):
    namespace = "exported"
    lab.api.make_namespace(namespace)
    operator = lab.operator(namespace, namespaces=namespace, steady_seconds="1")
    try:
        done = kubectl(lab, "apply", manifest=zone(namespace, {"replicas": 1, **OFF}))
        assert done.returncode == 0, done.stderr
        wait_until(lambda: "recoveryKey" in lab.zone(namespace, "zone")["status"], "a key", 180)
        live = lab.zone(namespace, "zone")
        assert live["status"]["tls"] == {"protocols": "HTTPS", "scheme": "https"}
        assert not {"sealing", "backup"} & live["spec"].keys()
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
def test_the_defaults_provide_what_other_fields_need(lab: Lab, spec: dict[str, Any]):
    assert kubectl(lab, "create", "--dry-run=server", manifest=zone("default", spec)).stderr == ""
