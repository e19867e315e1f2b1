"""With the chart's default values, neither a OneZone nor the operator's token gives more rights."""

from __future__ import annotations

import json
from typing import Any

import pytest
import rendering
from chart_roles import KINDS, SYSTEM, install

from benchmarks.processes import wait_until
from benchmarks.scale.lab import ZONES, Lab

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
