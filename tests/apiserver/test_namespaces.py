"""Under the chart's account, one namespace's trouble stays there, is reported, and heals."""

import contextlib
import http.client
import json
from collections.abc import Callable, Iterator
from typing import Any

import pytest

from lab.operatorlab.lab import ZONES, Lab, Operator
from lab.processes import wait_until
from tests.apiserver.chart_roles import RBAC, SYSTEM, install, render

HEAL_SECONDS = 120
CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"

Start = Callable[..., Operator]


@pytest.fixture
def start(lab: Lab) -> Iterator[Start]:
    """Starts an operator for these namespaces under an account of the chart."""
    started: list[tuple[Operator, list[str]]] = []

    def started_one(account: str, namespaces: list[str], **settings: str) -> Operator:
        login = lab.api.kubeconfig(account, token=lab.api.token(SYSTEM, account))
        name = f"{account}-{len(started)}"
        made = lab.operator(name, kubeconfig=login, namespaces=",".join(namespaces), **settings)
        started.append((made, namespaces))
        return made

    yield started_one
    for operator, namespaces in started:
        if not operator.has_ended():
            lab.end(operator)
        for namespace in namespaces:
            lab.api.request("DELETE", f"{ZONES}/namespaces/{namespace}/onezones")


def prepare(lab: Lab, namespaces: list[str]) -> str:
    for namespace in namespaces:
        lab.api.make_namespace(namespace)
    return install(lab, render(namespaces[0], namespaces))


def probe(operator: Operator, path: str) -> tuple[int, str]:
    connection = http.client.HTTPConnection("127.0.0.1", operator.probe_port, timeout=10)
    with contextlib.closing(connection), contextlib.suppress(OSError):
        connection.request("GET", path)
        answer = connection.getresponse()
        return answer.status, " ".join(json.load(answer)["problems"])
    return 0, ""


def failing(operator: Operator) -> set[str]:
    name = "onezone_operator_watch_failing"
    return {each.removeprefix(name) for each in operator.metrics() if each.startswith(name)}


def condition(live: Any, kind: str) -> str:
    conditions = (live.get("status") or {}).get("conditions") or []
    return next(
        (f"{it['status']}: {it.get('message')}" for it in conditions if it["type"] == kind), ""
    )


@pytest.mark.timeout(500)
def test_a_deleted_namespace_stops_no_other_and_is_served_when_it_returns(lab: Lab, start: Start):
    # Their watches need more connections than the client's default pool has.
    namespaces = ["team-b", "team-c", "team-d", "team-e", "team-a"]
    account = prepare(lab, namespaces)
    lease = {"lease_namespace": SYSTEM, "lease_name": account}
    operator = start(account, namespaces, **lease)
    for namespace in ("team-a", "team-b"):
        lab.declare(namespace, "zone", replicas=1)
        lab.wait_until_steady(namespace, "zone", HEAL_SECONDS)
    lab.api.request("DELETE", "/api/v1/namespaces/team-b")
    wait_until(lambda: not lab.api.find("/api/v1/namespaces/team-b"), "gone: team-b", HEAL_SECONDS)
    lab.end(operator)

    operator = start(account, namespaces, **lease)
    lab.declare("team-a", "zone", replicas=3)
    assert lab.wait_until_steady("team-a", "zone", HEAL_SECONDS)["status"]["readyServers"] == "3/3"
    status, problems = probe(operator, "/readyz")
    assert (status, "in namespace team-b" in problems) == (200, True)
    assert '{kind="OneZone",namespace="team-b",reason="Forbidden"}' in failing(operator)
    assert all('"team-b"' in each for each in failing(operator))

    lab.api.make_namespace("team-b")
    install(lab, render(namespaces[0], namespaces))
    lab.declare("team-b", "second", replicas=1)
    lab.wait_until_steady("team-b", "second", HEAL_SECONDS)
    wait_until(lambda: not failing(operator), "no watch fails", HEAL_SECONDS)


@pytest.mark.timeout(400)
def test_a_forbidden_kind_shows_in_the_probe_and_in_every_status(lab: Lab, start: Start):
    account = prepare(lab, ["blind"])
    operator = start(account, ["blind"])
    lab.declare("blind", "zone", replicas=1)
    lab.wait_until_steady("blind", "zone", HEAL_SECONDS)
    lab.end(operator)
    path = f"{RBAC}/namespaces/blind/roles/{account}"
    role = lab.api.request("GET", path)
    rules = [rule for rule in role["rules"] if rule["resources"] != ["jobs"]]
    lab.api.request("PUT", path, {**role, "rules": rules})
    lab.declare_fixture("blind", "OneCluster", "rack")

    operator = start(account, ["blind"])
    text = "Cannot watch Job in namespace blind"
    wait_until(lambda: text in condition(lab.zone("blind", "zone"), "Stalled"), "stalled", 60)
    zone = lab.zone("blind", "zone")
    assert condition(zone, "Ready").startswith("Unknown")
    assert zone["status"]["diagnosis"]["health"] == "Unknown"
    fixture = f"{ZONES}/namespaces/blind/oneclusters/rack"
    wait_until(lambda: text in json.dumps(lab.api.find(fixture)), "told: the fixture", 30)
    assert (probe(operator, "/readyz")[0], probe(operator, "/healthz")[0]) == (503, 200)

    lab.api.request("DELETE", fixture)
    del role["metadata"]["resourceVersion"]
    lab.api.request("PUT", path, role)
    lab.wait_until_steady("blind", "zone", HEAL_SECONDS)
    assert probe(operator, "/readyz") == (200, "")


@pytest.mark.timeout(400)
def test_zones_are_managed_without_an_optional_crd_and_say_so(lab: Lab, start: Start):
    def watched() -> str:
        return condition(lab.zone("older", "zone"), "KindsWatched")

    account = prepare(lab, ["older"])
    try:
        # One is missing at the start, as after `helm upgrade`, and one is removed later.
        lab.api.request("DELETE", f"{CRDS}/onevdcs.onezone.dev")
        wait_until(lambda: not lab.api.find(f"{CRDS}/onevdcs.onezone.dev"), "gone: the CRD")
        operator = start(account, ["older"])
        lab.declare("older", "zone", replicas=1)
        lab.wait_until_steady("older", "zone", HEAL_SECONDS)
        assert watched().startswith("False: Cannot watch OneVDC in namespace older: the CRD is not")
        lab.api.request("DELETE", f"{CRDS}/onezonetasks.onezone.dev")
        wait_until(lambda: "OneVDC, OneZoneTask" in watched(), "told: the second kind", 60)
        lab.declare("older", "zone", replicas=3)
        lab.wait_until_steady("older", "zone", HEAL_SECONDS)
        assert '{kind="OneVDC",namespace="older",reason="NotInstalled"}' in failing(operator)
        assert probe(operator, "/readyz")[0] == 200
    finally:
        for plural in ("onevdcs", "onezonetasks"):
            lab.api.install_crds(files=f"{plural}.*")
    wait_until(lambda: watched().startswith("True"), "found: the CRDs", HEAL_SECONDS)


def test_an_operator_that_may_not_use_its_lease_is_not_ready(lab: Lab, start: Start):
    account = prepare(lab, ["leaseless"])
    operator = start(account, ["leaseless"], lease_namespace=SYSTEM, lease_name="another")
    wait_until(lambda: "Cannot use the Lease" in probe(operator, "/readyz")[1], "told", 60)
    assert probe(operator, "/readyz")[0] == 503
