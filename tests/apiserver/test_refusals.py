"""Real quotas, policies and controllers refuse the operator, which has the chart's role."""

import base64
import json
import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from lab.operatorlab.lab import Lab
from lab.processes import wait_until
from tests.apiserver.chart_roles import SYSTEM, install, render

NAMESPACE = "refusals"
CORE = f"/api/v1/namespaces/{NAMESPACE}"


@pytest.fixture
def operator(lab: Lab):
    lab.api.make_namespace(NAMESPACE, {"pod-security.kubernetes.io/enforce": "restricted"})
    account = install(lab, render(NAMESPACE, [NAMESPACE]))
    login = lab.api.kubeconfig(account, token=lab.api.token(SYSTEM, account))
    process = lab.operator(
        NAMESPACE,
        kubeconfig=login,
        namespaces=NAMESPACE,
        lease_namespace=SYSTEM,
        lease_name=account,
    )
    yield
    lab.end(process)


def apply(lab: Lab, kind: str, spec: dict) -> None:
    manifest = {"apiVersion": "v1", "kind": kind, "metadata": {"name": "other"}, "spec": spec}
    lab.api.apply(f"{CORE}/{kind.lower()}s/other", manifest)


def wait_until_stalled(lab: Lab, reason: str, words: str) -> None:
    def is_stalled() -> bool:
        conditions = lab.zone(NAMESPACE, "zone").get("status", {}).get("conditions", ())
        return any(
            (condition["type"], condition["reason"]) == ("Stalled", reason)
            and words in condition["message"]
            for condition in conditions
        )

    wait_until(is_stalled, f"stalled: {words}", 60)


def pods(lab: Lab) -> set[str]:
    return {pod["metadata"]["uid"] for pod in lab.api.request("GET", f"{CORE}/pods")["items"]}


@pytest.mark.timeout(300)
@pytest.mark.usefixtures("operator")
def test_a_quota_and_a_taken_port(lab: Lab):
    def declare(cpu: str, replicas: int = 1, **spec) -> None:
        resources = {"limits": {"cpu": cpu}}
        lab.declare(NAMESPACE, "zone", replicas=replicas, resources=resources, **spec)

    apply(lab, "ResourceQuota", {"hard": {"limits.cpu": "1"}})
    wait_until(lambda: lab.api.find(f"{CORE}/resourcequotas/other")["status"], "a quota", 60)
    lab.declare(NAMESPACE, "zone", replicas=1)
    wait_until_stalled(lab, "PodRefused", "must specify limits.cpu")
    declare("1")
    lab.wait_until_steady(NAMESPACE, "zone")
    before = pods(lab)

    declare("1", replicas=3)
    wait_until_stalled(lab, "StepFailed", '"zone-1" is forbidden: exceeded quota')
    declare("2")
    wait_until_stalled(lab, "StepFailed", '"zone-0" is forbidden: exceeded quota')
    assert pods(lab) == before
    assert lab.zone(NAMESPACE, "zone")["status"]["replicas"] == 1

    # The full quota has room for a replacement, which the taken port does not hold up.
    apply(lab, "Service", {"type": "NodePort", "ports": [{"port": 80, "nodePort": 30077}]})
    declare("900m", endpoint={"type": "NodePort", "nodePort": 30077})
    wait_until_stalled(lab, "StepFailed", "provided port is already allocated")
    wait_until(lambda: pods(lab) - before, "replaced: the pod", 60)
    lab.api.request("DELETE", f"{CORE}/services/other")
    lab.wait_until_steady(NAMESPACE, "zone")
    lab.api.request("DELETE", CORE)


class Mirror(BaseHTTPRequestHandler):
    """A webhook that moves a StatefulSet's image to another registry."""

    def do_POST(self) -> None:
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        request = review.pop("request")
        image = f"mirror.example/{image_of(request['object'])}"
        patch = {"op": "replace", "path": "/spec/template/spec/containers/0/image", "value": image}
        review["response"] = {
            "uid": request["uid"],
            "allowed": True,
            "patchType": "JSONPatch",
            "patch": base64.b64encode(json.dumps([patch]).encode()).decode(),
        }
        body = json.dumps(review).encode()
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)


def image_of(statefulset: dict) -> str:
    return statefulset["spec"]["template"]["spec"]["containers"][0]["image"]


@pytest.fixture
def mirror(lab: Lab):
    identities = lab.api._identities
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(identities.server_certificate, identities.server_key)
    version = "admissionregistration.k8s.io/v1"
    path = f"/apis/{version}/mutatingwebhookconfigurations/mirror"
    rule = {"apiGroups": ["apps"], "apiVersions": ["v1"], "resources": ["statefulsets"]}
    with ThreadingHTTPServer(("127.0.0.1", 0), Mirror) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        webhook = {
            "name": "images.mirror.example",
            "admissionReviewVersions": ["v1"],
            "sideEffects": "None",
            "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "mirrored"}},
            "rules": [{**rule, "operations": ["CREATE", "UPDATE"]}],
            "clientConfig": {
                "url": f"https://127.0.0.1:{server.server_port}",
                "caBundle": base64.b64encode(identities.authority.read_bytes()).decode(),
            },
        }
        head = {"apiVersion": version, "kind": "MutatingWebhookConfiguration"}
        lab.api.apply(path, {**head, "metadata": {"name": "mirror"}, "webhooks": [webhook]})
        yield
        lab.api.request("DELETE", path)
        server.shutdown()


@pytest.mark.timeout(300)
@pytest.mark.usefixtures("mirror")
def test_a_webhook_that_rewrites_images(lab: Lab):
    lab.api.make_namespace("mirrored")
    process = lab.operator("mirrored", namespaces="mirrored")
    try:
        wait_until(lambda: process.log.stat().st_size > 0, "started: the operator", 120)
        for image in ("oned:first", "oned:second"):
            lab.declare("mirrored", "zone", replicas=1, image=image)
            conditions = lab.wait_until_steady("mirrored", "zone", 90)["status"]["conditions"]
            assert {item["type"]: item["status"] for item in conditions}["Reconciled"] == "True"
            live = lab.api.find("/apis/apps/v1/namespaces/mirrored/statefulsets/zone")
            assert image_of(live) == f"mirror.example/{image}"
    finally:
        lab.end(process)
        lab.api.request("DELETE", "/api/v1/namespaces/mirrored")
