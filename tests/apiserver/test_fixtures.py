"""Fixtures with a real API server, the operator's process, and the objects of a real server."""

import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from lab.operatorlab import fixtures
from lab.operatorlab.lab import ZONES, Lab
from lab.processes import BenchmarkError, wait_until
from onezone_operator import naming
from onezone_operator.kube.interface import KINDS
from tests.apiserver.chart_roles import SYSTEM, install, render

ROOT = Path(__file__).resolve().parents[2]
SECONDS = 90
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

pytestmark = pytest.mark.timeout(300)


@pytest.fixture
def namespace(lab: Lab, request: pytest.FixtureRequest) -> Iterator[str]:
    name = request.node.name.replace("_", "-")[5:45].strip("-")
    lab.api.make_namespace(name)
    yield name
    fixtures.delete_all(lab, name)
    lab.api.request("DELETE", f"{ZONES}/namespaces/{name}/onezones")


def test_the_example_is_accepted_and_not_current_before_it_is_observed(lab: Lab, namespace: str):
    for path in (ROOT / "examples" / "cloud").glob("*.yaml"):
        for each in yaml.safe_load_all(path.read_text()):
            place = KINDS[each["kind"]].path(namespace)
            made = lab.api.request("POST", f"{place}?fieldValidation=Strict", each)
            if each["kind"] in naming.FIXTURE_PLURALS:
                stored = lab.api.request("GET", f"{place}/{made['metadata']['name']}")
                assert stored["status"]["observedGeneration"] < stored["metadata"]["generation"]


def test_what_cannot_change_is_refused(lab: Lab, namespace: str):
    image = {"datastore": "a", "source": "/a"}
    path = KINDS["OneImage"].path(namespace, "it")

    def report(state: str) -> None:
        stored = lab.api.request("GET", path)
        lab.api.request("PUT", f"{path}/status", stored | {"status": {"id": 1, "state": state}})

    # It can be corrected before its creation, and after a failed one.
    for source in ("/wrong", "/also-wrong"):
        lab.declare_fixture(namespace, "OneImage", "it", **image | {"source": source})
    report("ERROR")
    lab.declare_fixture(namespace, "OneImage", "it", **image)
    report("READY")
    for field, value in {
        "datastore": "b",
        "source": "/b",
        "name": "b",
        "sizeMB": 1,
        "zoneRef": {"name": "b"},
    }.items():
        with pytest.raises(BenchmarkError, match=f"{field} cannot be changed"):
            lab.declare_fixture(namespace, "OneImage", "it", **image | {field: value})
    with pytest.raises(BenchmarkError, match="permissions"):
        lab.declare_fixture(namespace, "OneImage", "it", **image, permissions=640)


def test_a_user_has_exactly_one_login(lab: Lab, namespace: str):
    logins = {
        "passwordSecretRef": {"name": "a"},
        "ldap": True,
        "oidc": {"issuer": "https://127.0.0.1", "subject": "a"},
    }
    for field, value in logins.items():
        lab.declare_fixture(namespace, "OneUser", "it", **{field: value})
    for wrong in ({}, logins):
        with pytest.raises(BenchmarkError, match="exactly one"):
            lab.declare_fixture(namespace, "OneUser", "it", **wrong)


def test_a_cloud_comes_rests_and_goes(lab: Lab, namespace: str):
    """Its zone is applied last, and the operator is killed on the way."""
    operator = lab.operator("fixtures", namespaces=namespace, steady_seconds="1")

    def told() -> set[str]:
        return {each["status"].get("message", "") for each in fixtures.list_all(lab, namespace)}

    try:
        with lab.real_objects() as zone:
            fixtures.declare(lab, namespace, "cloud", deletionPolicy="Delete")
            wait_until(lambda: told() == {"There is no OneZone zone"}, "told: no zone", SECONDS)
            lab.declare(namespace, "zone", replicas=1)
            wait_until(lambda: len(fixtures.unready(lab, namespace)) < 8, "one is ready", SECONDS)
            lab.end(operator, signal.SIGKILL)
            operator = lab.operator("fixtures-again", namespaces=namespace, steady_seconds="1")
            wait_until(lambda: not fixtures.unready(lab, namespace), "ready: all", 2 * SECONDS)
            before = fixtures.list_all(lab, namespace)
            assert {each["metadata"]["generation"] for each in before} == {1}
            fixtures.declare(lab, namespace, "cloud", deletionPolicy="Delete")
            time.sleep(3)
            assert fixtures.list_all(lab, namespace) == before

            client = zone.client(next(iter(zone.servers.values())).endpoint)
            host = lab.api.request("GET", KINDS["OneHost"].path(namespace, "cloud"))
            client.call("one.host.update", host["status"]["id"], "RACK=2", 1)

            def drift() -> list[tuple[str, str]]:
                events = lab.api.request("GET", KINDS["Event"].path(namespace))["items"]
                found = (each for each in events if each["reason"] == "DriftRepaired")
                return [(each["involvedObject"]["uid"], each["message"]) for each in found]

            wait_until(drift, "an Event", SECONDS)
            assert drift() == [(host["metadata"]["uid"], "Set RACK")]

            lab.api.request("DELETE", KINDS["OneCluster"].path(namespace, "cloud"))
            wait_until(lambda: any("in use" in it for it in told()), "told: in use", SECONDS)
            lab.api.request("DELETE", f"{ZONES}/namespaces/{namespace}/onezones")
            fixtures.delete_all(lab, namespace)
            wait_until(lambda: not fixtures.list_all(lab, namespace), "gone: all", SECONDS)
    finally:
        lab.end(operator)


def test_the_operator_runs_without_a_crd_and_notices_it(lab: Lab, namespace: str):
    crd = f"{CRDS}/oneclusters.{naming.GROUP}"
    lab.api.request("DELETE", crd)
    wait_until(lambda: lab.api.find(crd) is None, "gone: the CRD")
    operator = lab.operator("without-crd", namespaces=namespace)
    try:
        try:
            lab.declare(namespace, "other", replicas=1)
            lab.wait_until_steady(namespace, "other", SECONDS)
        finally:
            lab.api.install_crds(files="oneclusters.*")
        lab.declare_fixture(namespace, "OneCluster", "it")
        path = KINDS["OneCluster"].path(namespace, "it")
        wait_until(lambda: "message" in lab.api.request("GET", path)["status"], "observed", SECONDS)
    finally:
        lab.end(operator)


def test_zones_are_managed_under_a_role_without_fixtures(lab: Lab, namespace: str):
    """With ``rbac.create: false``, an upgrade leaves the roles as they were."""
    objects = render("former-role", [namespace])
    for role in (each for each in objects if "rules" in each):
        role["rules"] = [it for it in role["rules"] if "onehosts" not in it["resources"]]
    account = install(lab, objects)
    user = f"system:serviceaccount:{SYSTEM}:{account}"
    login = lab.api.kubeconfig(user, token=lab.api.token(SYSTEM, account))
    operator = lab.operator("former-role", kubeconfig=login, namespaces=namespace)
    try:
        lab.declare(namespace, "zone", replicas=1)
        lab.wait_until_steady(namespace, "zone", SECONDS)
        failed = [it for it in operator.log.read_text().splitlines() if "watch failed" in it]
        assert any("OneHost" in it for it in failed)
    finally:
        lab.end(operator)
