"""The operator, with the chart's role, isolates a zone that a tool has copied elsewhere."""

import pytest

from lab.operatorlab.lab import Lab
from lab.processes import wait_until
from onezone_operator import naming
from tests.apiserver.chart_roles import SYSTEM, install, render

ORIGINAL, COPY = "original", "drill"
SERVICE = "/api/v1/namespaces/{}/services/zone"
SLICE = "/apis/discovery.k8s.io/v1/namespaces/{}/endpointslices/zone-leader"
SERVERS = "/apis/apps/v1/namespaces/{}/statefulsets/zone"
DATA = (
    *(f"/api/v1/namespaces/{{}}/secrets/zone-{name}" for name in ("ca", "peers", "auth", "ssh")),
    "/api/v1/namespaces/{}/persistentvolumeclaims/" + naming.volume_name("zone", 0),
)
SPEC = {"replicas": 1, "endpoint": {"type": "NodePort"}}


@pytest.fixture
def operator(lab: Lab):
    for namespace in (ORIGINAL, COPY):
        lab.api.make_namespace(namespace)
    account = install(lab, render(COPY, [ORIGINAL, COPY]))
    process = lab.operator(
        COPY,
        kubeconfig=lab.api.kubeconfig(account, token=lab.api.token(SYSTEM, account)),
        namespaces=f"{ORIGINAL},{COPY}",
        lease_namespace=SYSTEM,
        lease_name=account,
    )
    yield
    lab.end(process)
    for namespace in (ORIGINAL, COPY):
        lab.api.request("DELETE", f"/api/v1/namespaces/{namespace}")


def restore(lab: Lab, path: str) -> None:
    saved = lab.api.find(path.format(ORIGINAL))
    saved["metadata"] = {
        key: saved["metadata"].get(key) for key in ("name", "labels", "annotations")
    }
    if path == SERVICE:
        saved["metadata"]["annotations"]["example.org/hostname"] = "api.example.org"
        saved["spec"] = {"type": "NodePort", "ports": [{"name": "api", "port": 2633}]}
    lab.api.request("POST", path.format(COPY).rpartition("/")[0], saved)


@pytest.mark.timeout(400)
@pytest.mark.usefixtures("operator")
def test_copy_has_no_address_until_it_is_active(lab: Lab):
    def is_fenced() -> bool:
        template = lab.api.find(SERVERS.format(COPY))["spec"]["template"]
        return naming.FENCED_ANNOTATION in template["metadata"]["annotations"]

    lab.declare(ORIGINAL, "zone", **SPEC)
    lab.wait_until_steady(ORIGINAL, "zone", 120)
    for path in (*DATA, SERVICE, SLICE):
        restore(lab, path)
    assert lab.api.find(SLICE.format(COPY))["endpoints"]
    lab.declare(COPY, "zone", hibernated=True, **SPEC)
    wait_until(lambda: lab.api.find(SERVERS.format(COPY)), "a StatefulSet", 60)
    service = lab.api.find(SERVICE.format(COPY))
    assert service["spec"]["type"] == "ClusterIP"
    assert "example.org/hostname" not in service["metadata"]["annotations"]
    assert not lab.api.find(SLICE.format(COPY)).get("endpoints")
    assert is_fenced()

    lab.declare(COPY, "zone", **SPEC)  # Simulated servers start as an active zone of their own.
    zone = lab.wait_until_steady(COPY, "zone", 120)
    assert naming.COPY_ANNOTATION not in zone["metadata"].get("annotations", {})
    assert lab.api.find(SERVICE.format(COPY))["spec"]["type"] == "NodePort"
    assert not is_fenced()
