"""Restored requests get their statuses back, and restored children follow the spec again."""

from collections.abc import Iterator

import pytest

from lab.operatorlab.lab import Lab
from lab.processes import wait_until
from onezone_operator import naming
from tests.apiserver.chart_roles import SYSTEM, install, render

pytestmark = pytest.mark.timeout(300)

NAMESPACE = "restored-requests"
BACKUP = {"storage": {"volume": {"claimName": "backups"}}}


def outcome_after_return(lab: Lab, kind: str, spec: dict, saved_with: str) -> str:
    """Create a request, save it once its memo has a field, and restore it. Return its reason."""
    path = f"/apis/{naming.API_VERSION}/namespaces/{NAMESPACE}/{kind.lower()}s/once"
    metadata = {"name": "once", "namespace": NAMESPACE}
    manifest = {"apiVersion": naming.API_VERSION, "kind": kind, "metadata": metadata}
    manifest["spec"] = {"zoneRef": {"name": "zone"}, **spec}
    lab.api.apply(path, manifest)

    def memo() -> str:
        return lab.api.find(path)["metadata"].get("annotations", {}).get(naming.MEMO_ANNOTATION, "")

    wait_until(lambda: saved_with in memo(), "written: the memo", 60)
    saved, before = memo(), lab.api.find(path)["status"]
    lab.api.request("DELETE", path)
    metadata["annotations"] = {naming.MEMO_ANNOTATION: saved}
    lab.api.apply(path, manifest)
    wait_until(lambda: memo() != saved, "renewed: the memo", 60)
    status = lab.api.find(path)["status"]
    for field in ("startedAt", "location", "storage"):
        assert status.get(field) == before.get(field)
    return status["conditions"][0]["reason"]


@pytest.fixture(scope="module", autouse=True)
def zone(lab: Lab) -> Iterator[None]:
    """A zone whose operator has the chart's roles."""
    lab.api.make_namespace(NAMESPACE)
    account = install(lab, render("restored", [NAMESPACE]))
    user = f"system:serviceaccount:{SYSTEM}:{account}"
    operator = lab.operator(
        "restored",
        kubeconfig=lab.api.kubeconfig(user, token=lab.api.token(SYSTEM, account)),
        namespaces=NAMESPACE,
        lease_namespace=SYSTEM,
        lease_name=account,
    )
    try:
        lab.declare(NAMESPACE, "zone", replicas=1)
        lab.wait_until_steady(NAMESPACE, "zone", 120)
        yield
    finally:
        lab.end(operator)


def test_a_finished_request_keeps_its_result_and_a_running_one_fails(lab: Lab):
    release = {"type": "ReleaseLeader"}
    assert outcome_after_return(lab, naming.TASK_KIND, release, "completedAt") == "Done"
    assert outcome_after_return(lab, naming.BACKUP_KIND, BACKUP, "startedAt") == "NotRepeated"


def test_a_port_that_leaves_the_spec_leaves_a_restored_service(lab: Lab):
    services = f"/api/v1/namespaces/{NAMESPACE}/services"

    def service() -> dict:
        return lab.api.request("GET", f"{services}/zone")

    def is_paused() -> bool:
        live = lab.api.find(f"/apis/{naming.API_VERSION}/namespaces/{NAMESPACE}/onezones/zone")
        return live["status"]["observedGeneration"] == live["metadata"]["generation"]

    ports, spec = len(service()["spec"]["ports"]), {"replicas": 1, "events": {"enabled": True}}
    lab.declare(NAMESPACE, "zone", **spec)
    wait_until(lambda: len(service()["spec"]["ports"]) > ports, "added: the port", 60)
    lab.declare(NAMESPACE, "zone", **spec, paused=True)
    wait_until(is_paused, "paused: the zone", 60)
    saved = service()
    saved["metadata"] = {key: saved["metadata"][key] for key in ("name", "labels", "annotations")}
    saved["metadata"]["labels"]["example.org/team"] = "a"
    lab.api.request("DELETE", f"{services}/zone")
    lab.api.request("POST", services, saved)
    lab.declare(NAMESPACE, "zone", **spec)
    wait_until(lambda: service()["metadata"].get("ownerReferences"), "adopted: the Service", 60)
    lab.declare(NAMESPACE, "zone", replicas=1)
    wait_until(lambda: len(service()["spec"]["ports"]) == ports, "removed: the port", 60)
    assert service()["metadata"]["labels"]["example.org/team"] == "a"
