"""With the chart's default values, neither a OneZone nor the operator's token gives more rights."""

import json
from typing import Any

import pytest

from lab.operatorlab.lab import ZONES, Lab
from lab.processes import wait_until
from tests.apiserver import rendering
from tests.apiserver.chart_roles import KINDS, SYSTEM, install

FORBIDDEN = {
    "images": {"image": "example.org/stranger:1"},
    "secrets": {"tls": {"enabled": True, "secretRef": {"name": "payments-db-password"}}},
    "priorityClasses": {"scheduling": {"priorityClassName": "system-node-critical"}},
    "taints": {"scheduling": {"tolerations": [{"operator": "Exists"}]}},
}
"""Specs by the entry of the chart's ``allowed`` that they would need."""


@pytest.fixture(scope="module")
def chart() -> list[dict[str, Any]]:
    return rendering.render("defaults", SYSTEM)


def test_a_onezone_gets_no_secret_image_or_node_that_is_not_allowed(lab: Lab, chart):
    (deployment,) = [each for each in chart if each["kind"] == "Deployment"]
    variables = deployment["spec"]["template"]["spec"]["containers"][0]["env"]
    allowed = {each["name"]: each.get("value") for each in variables}.get("ONEZONE_ALLOWED", "")
    namespace = "tenant"
    lab.api.make_namespace(namespace)
    operator = lab.operator("defaults", namespaces=namespace, allowed=allowed)

    def stateful_sets() -> list[str]:
        made = lab.api.request("GET", f"/apis/apps/v1/namespaces/{namespace}/statefulsets")
        return [each["metadata"]["name"] for each in made["items"]]

    try:
        for entry, spec in FORBIDDEN.items():
            lab.declare(namespace, entry.lower(), replicas=1, **spec)

            def is_rejected(entry: str = entry) -> bool:
                assert stateful_sets() == []
                status = lab.zone(namespace, entry.lower()).get("status")
                return f"allowed.{entry}" in json.dumps(status)

            wait_until(is_rejected, f"rejected: {entry}")
        lab.declare(namespace, "plain", replicas=1)
        lab.wait_until_steady(namespace, "plain")
        assert stateful_sets() == ["plain"]
    finally:
        lab.end(operator)
        lab.api.request("DELETE", f"{ZONES}/namespaces/{namespace}/onezones")


def test_the_name_of_a_onezone_gives_it_no_foreign_secret_or_volume(lab: Lab):
    """No field names them: the StatefulSet and cert-manager take what has the name they expect."""
    namespace = "neighbours"
    lab.api.make_namespace(namespace)
    objects = f"/api/v1/namespaces/{namespace}"
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
    volume = {"metadata": {"name": "data-postgres-2"}, "spec": claim}
    lab.api.request("POST", f"{objects}/persistentvolumeclaims", volume)
    lab.api.request("POST", f"{objects}/secrets", {"metadata": {"name": "shop-tls"}})
    operator = lab.operator("neighbours", namespaces=namespace)

    def is_rejected(zone: str, taken: str) -> bool:
        made = lab.api.request("GET", f"/apis/apps/v1/namespaces/{namespace}/statefulsets")
        assert made["items"] == []
        return f"{taken} exists" in json.dumps(lab.zone(namespace, zone).get("status"))

    try:
        lab.declare(namespace, "postgres", replicas=3)
        lab.declare(namespace, "shop", tls={"enabled": True, "issuerRef": {"name": "internal"}})
        wait_until(lambda: is_rejected("postgres", "data-postgres-2"), "rejected: the volume")
        wait_until(lambda: is_rejected("shop", "shop-tls"), "rejected: the Secret")
    finally:
        lab.end(operator)
        lab.api.request("DELETE", f"{ZONES}/namespaces/{namespace}/onezones")


@pytest.mark.parametrize(
    ("verb", "group", "resource"),
    [
        ("get", "", "secrets"),
        ("create", "batch", "jobs"),
        ("create", "apps", "statefulsets"),
        ("create", "rbac.authorization.k8s.io", "rolebindings"),
    ],
)
def test_the_operator_has_rights_in_its_own_namespace_only(lab: Lab, chart, verb, group, resource):
    account = install(lab, [each for each in chart if each["kind"] in KINDS])

    def may(namespace: str) -> bool:
        what = {"namespace": namespace, "verb": verb, "group": group, "resource": resource}
        spec = {"user": f"system:serviceaccount:{SYSTEM}:{account}", "resourceAttributes": what}
        path = "/apis/authorization.k8s.io/v1/subjectaccessreviews"
        return bool(lab.api.request("POST", path, {"spec": spec})["status"]["allowed"])

    wait_until(lambda: may(SYSTEM), "in force: the chart's roles")
    assert not may("kube-system")
    assert not may("")
