"""A stored StatefulSet gets the new startup on a real API server, and its pods keep running."""

import pytest

from lab.operatorlab.lab import ZONES, Lab
from lab.processes import wait_until
from onezone_operator import naming
from onezone_operator.resources.startup import FORMER_VARIABLE, with_former_startup


@pytest.mark.parametrize("origin", ["upgraded", "restored"])
def test_no_pod_is_replaced(lab: Lab, origin: str):
    lab.api.make_namespace(origin)
    workloads = f"/apis/apps/v1/namespaces/{origin}/statefulsets"
    pod = f"/api/v1/namespaces/{origin}/pods/zone-0"
    operator = lab.operator(origin, namespaces=origin)
    lab.declare(origin, "zone", replicas=1)
    lab.wait_until_steady(origin, "zone")
    lab.end(operator)

    live = lab.api.request("GET", f"{workloads}/zone")
    kept = ("name", "labels", "annotations", *(["ownerReferences"] if origin == "upgraded" else []))
    former = {
        **{field: live[field] for field in ("apiVersion", "kind")},
        "metadata": {field: live["metadata"][field] for field in kept},
        "spec": live["spec"] | {"template": with_former_startup(live["spec"]["template"])},
    }
    if origin == "upgraded":
        path = f"{workloads}/zone?fieldManager={naming.FIELD_MANAGER}&force=true"
        lab.api.request("PATCH", path, former, content_type="application/apply-patch+yaml")
    else:
        lab.api.request("DELETE", f"{workloads}/zone?propagationPolicy=Background")
        lab.api.request("POST", workloads, former)

    def is_recreated() -> bool:
        found = lab.api.find(pod)
        if found and "httpGet" in found["spec"]["containers"][0]["startupProbe"]:
            return True
        if found:
            lab.api.request("DELETE", f"/api/v1/namespaces/{origin}/pods?gracePeriodSeconds=0")
        return False

    wait_until(is_recreated, "a pod with the former startup")
    binding = {"metadata": {"name": "zone-0"}, "target": {"name": "node"}}
    lab.api.request("POST", f"{pod}/binding", binding)
    uid = lab.api.request("GET", pod)["metadata"]["uid"]

    def is_updated() -> bool:
        (server,) = lab.api.request("GET", f"{workloads}/zone")["spec"]["template"]["spec"][
            "containers"
        ]
        return "exec" in server.get("startupProbe", {})

    operator = lab.operator(f"{origin}-again", namespaces=origin)
    try:
        wait_until(is_updated, "the new startup probe")
        lab.wait_until_at_rest(operator, origin, "zone")
        assert lab.api.request("GET", pod)["metadata"]["uid"] == uid
        assert FORMER_VARIABLE not in str(lab.api.request("GET", f"{workloads}/zone")["spec"])
    finally:
        lab.end(operator)
        lab.api.request("DELETE", f"{ZONES}/namespaces/{origin}/onezones")
        lab.api.request("DELETE", workloads)
        lab.api.request("DELETE", f"/api/v1/namespaces/{origin}/pods?gracePeriodSeconds=0")
