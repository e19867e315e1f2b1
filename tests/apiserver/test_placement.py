"""The real scheduler keeps a majority out of one domain, with the limits that the operator sets."""

import os
from collections import Counter
from collections.abc import Iterator
from typing import Any

import pytest

from lab.operatorlab.lab import Lab
from lab.processes import BenchmarkError, wait_until
from onezone_operator.models.nodes import AVAILABILITY_ZONE, HOSTNAME
from tests.apiserver.chart_roles import SYSTEM, install, render, used_by

NAMESPACE = "placed"
PODS = f"/api/v1/namespaces/{NAMESPACE}/pods"
SECONDS = 90


@pytest.fixture
def cluster() -> Iterator[Lab]:
    """A lab of its own, since nodes would affect the zones of other tests."""
    with Lab(f"198.19.{os.getpid() % 256}.0/24", has_scheduler=True) as lab:
        for namespace in (SYSTEM, NAMESPACE):
            lab.api.make_namespace(namespace)
        for number in range(5):
            spec = {
                "capacity": {"storage": "10Gi"},
                "accessModes": ["ReadWriteOnce"],
                "nfs": {"server": "nfs.invalid", "path": f"/{number}"},
            }
            volume = {"metadata": {"name": f"volume-{number}"}, "spec": spec}
            lab.api.request("POST", "/api/v1/persistentvolumes", volume)
        yield lab


def add_node(lab: Lab, name: str) -> None:
    """Add a node, whose first letter is its availability zone."""
    node = {
        "metadata": {"name": name, "labels": {HOSTNAME: name, AVAILABILITY_ZONE: name[0]}},
        "status": {
            "capacity": {"cpu": "8", "memory": "8Gi", "pods": "10"},
            "conditions": [{"type": "Ready", "status": "True"}],
        },
    }
    lab.api.request("POST", "/api/v1/nodes", node)
    set_cordon(lab, name, is_cordoned=False)  # Admission has tainted it as not ready.


def set_cordon(lab: Lab, name: str, *, is_cordoned: bool) -> None:
    taint = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}
    change = {"spec": {"unschedulable": is_cordoned, "taints": [taint] if is_cordoned else []}}
    path = f"/api/v1/nodes/{name}"
    lab.api.request("PATCH", path, change, content_type="application/merge-patch+json")


def pods(lab: Lab) -> list[dict[str, Any]]:
    return list(lab.api.request("GET", PODS)["items"])


def uids(lab: Lab) -> set[str]:
    return {pod["metadata"]["uid"] for pod in pods(lab)}


def wait_for(lab: Lab, **reasons: str) -> None:
    def has_reasons() -> bool:
        zone = lab.zone(NAMESPACE, "zone")
        return reasons.items() <= {
            (condition["type"], condition["reason"])
            for condition in zone.get("status", {}).get("conditions", ())
            if condition["observedGeneration"] == zone["metadata"]["generation"]
        }

    try:
        wait_until(has_reasons, f"reported: {reasons}", SECONDS)
    except BenchmarkError as error:
        error.add_note(str(lab.zone(NAMESPACE, "zone").get("status")))
        raise


def drain_and_return(lab: Lab, node: str) -> None:
    set_cordon(lab, node, is_cordoned=True)
    for pod in pods(lab):
        if pod["spec"]["nodeName"] == node:
            lab.api.request("DELETE", f"{PODS}/{pod['metadata']['name']}")
    wait_for(lab, ServersSpread="WaitingForNode")
    set_cordon(lab, node, is_cordoned=False)
    wait_for(lab, ServersSpread="NoMajority", Reconciled="AsDesired")


@pytest.mark.timeout(400)
def test_a_move_drains_and_growth(cluster: Lab):
    account = install(cluster, render("placed", [NAMESPACE]))
    user = f"system:serviceaccount:{SYSTEM}:{account}"
    login = cluster.api.kubeconfig(user, token=cluster.api.token(SYSTEM, account))
    cluster.operator(
        kubeconfig=login, namespaces=NAMESPACE, lease_namespace=SYSTEM, lease_name=account
    )
    add_node(cluster, "a1")
    add_node(cluster, "b1")
    cluster.declare(NAMESPACE, "zone", replicas=3)
    wait_for(cluster, ServersSpread="MajorityOnOneNode", Reconciled="AsDesired")

    before = uids(cluster)
    add_node(cluster, "c1")
    wait_for(cluster, ServersSpread="NoMajority", Reconciled="AsDesired")
    assert len(before - uids(cluster)) == 1
    drain_and_return(cluster, "c1")

    before = uids(cluster)
    add_node(cluster, "a2")
    add_node(cluster, "a3")
    cluster.declare(NAMESPACE, "zone", replicas=5)
    wait_for(cluster, ServersSpread="NoMajority", Reconciled="AsDesired")
    assert before < uids(cluster)
    drain_and_return(cluster, "c1")
    in_zones = Counter(pod["spec"]["nodeName"][0] for pod in pods(cluster))
    assert sorted(in_zones.values()) == [1, 2, 2]

    used, refused = used_by(cluster, user)
    assert not refused
    assert {("nodes", "watch"), ("persistentvolumes", "get")} <= used
