"""The operator under exactly the chart's roles: each verb that is granted is used, and nothing is
asked for that is not granted. Namespaced and cluster-wide.
"""

import time
from typing import Any

import pytest

from lab.operatorlab import fixtures
from lab.operatorlab.lab import Lab
from lab.processes import wait_until
from tests.apiserver.chart_roles import SYSTEM, granted, install, render, used_by

NOT_ITS_OWN = {("endpointslices", "update")}
"""Granted so that it may be granted to the servers; the API server refuses to grant more."""

FOR_ADMISSION = {
    *((f"{owner}/finalizers", "update") for owner in ("onezones", "onezonebackups")),
    *((kind, "delete") for kind in ("serviceaccounts", "certificates")),
    *((kind, "delete") for kind in ("roles", "rolebindings")),
    *((kind, "delete") for kind in ("endpointslices", "poddisruptionbudgets")),
}
"""Never requested, but OwnerReferencesPermissionEnforcement checks them on kind."""

ELSEWHERE = {
    # In test_cert_manager.py.
    ("certificates", "get"),
    ("certificates", "create"),
    ("certificates", "patch"),
    # Only where Traefik's CRDs are installed.
    *(("serverstransports", verb) for verb in ("get", "create", "patch", "delete")),
    # In test_refusals.py.
    ("events", "list"),
    ("resourcequotas", "list"),
    # In tests/e2e/test_among_other_tools.py.
    ("jobs", "delete"),
    # In tests/e2e/test_defaults.py.
    ("persistentvolumeclaims", "create"),
    # In test_placement.py.
    ("persistentvolumes", "get"),
    # In test_lost_node.py.
    ("onezonetasks", "create"),
    ("persistentvolumes", "list"),
    ("persistentvolumes", "patch"),
    # In test_unsealing.py.
    ("onezones", "patch"),
    # In test_tutorial.py.
    ("onevms", "patch"),
    ("onevms/status", "patch"),
}
"""Used, but not by what this test does: by zones that other tests have left, if at all."""

BACKUPS = {"volume": {"claimName": "backups"}}


def is_marked(lab: Lab, pod: str) -> bool:
    annotations = lab.api.request("GET", pod)["metadata"].get("annotations", {})
    return bool(annotations.get("onezone.dev/fenced") == "true")


def ask(lab: Lab, namespace: str, name: str, **spec: Any) -> None:
    """A task, until it is finished."""
    path = f"/apis/onezone.dev/v1alpha1/namespaces/{namespace}/onezonetasks/{name}"
    manifest = {
        "apiVersion": "onezone.dev/v1alpha1",
        "kind": "OneZoneTask",
        "metadata": {"name": name, "namespace": namespace},
        "spec": {"zoneRef": {"name": "zone"}, **spec},
    }
    lab.api.apply(path, manifest)

    def is_finished() -> bool:
        task = lab.api.find(path)
        if task is None:
            return True  # deleted by its time to live
        return "completedAt" in task["status"]

    wait_until(is_finished, f"finished: {name}", 90)


def backup(namespace: str, name: str) -> str:
    return f"/apis/onezone.dev/v1alpha1/namespaces/{namespace}/onezonebackups/{name}"


def make_old_backups(lab: Lab, namespace: str) -> None:
    """Two that are over, while there is no zone: until that is said of them they would be taken.

    They are given up, or the new zone would wait for their restore.
    """
    for day in (1, 2):
        moment = f"2025-01-0{day}T02:00:00Z"
        manifest = {
            "apiVersion": "onezone.dev/v1alpha1",
            "kind": "OneZoneBackup",
            "metadata": {
                "name": f"old-{day}",
                "namespace": namespace,
                "annotations": {
                    "onezone.dev/scheduled-for": moment,
                    "onezone.dev/given-up": "keep",
                },
            },
            "spec": {"zoneRef": {"name": "zone"}, "storage": BACKUPS},
        }
        over = {
            "type": "Succeeded", "status": "True", "reason": "Done", "lastTransitionTime": moment,
        }  # fmt: skip
        path = backup(namespace, f"old-{day}")
        lab.api.apply(path, manifest)
        lab.api.request(
            "PATCH",
            f"{path}/status",
            {"status": {"startedAt": moment, "completedAt": moment, "conditions": [over]}},
            content_type="application/merge-patch+json",
        )


def back_up(lab: Lab, namespace: str) -> None:
    """A backup by schedule is begun; of two that are over, the retention deletes the older."""
    schedule = {"schedule": "0 2 * * *", "storage": BACKUPS, "retention": {"last": 1}}
    lab.declare(
        namespace,
        "zone",
        replicas=1,
        image="example.org/oned:other",
        storage={"size": "20Gi"},
        backup=schedule,
    )
    jobs = f"/apis/batch/v1/namespaces/{namespace}/jobs"
    wait_until(lambda: lab.api.request("GET", jobs)["items"], "a Job of the backup", 30)
    wait_until(
        lambda: lab.api.find(backup(namespace, "old-1")) is None,
        "gone: the backup that is not kept",
        30,
    )


def enlarge(lab: Lab, namespace: str) -> None:
    """The volume of a zone of one server grows, and then its StatefulSet is recreated."""
    claim = f"/api/v1/namespaces/{namespace}/persistentvolumeclaims/data-zone-0"
    stateful_set = f"/apis/apps/v1/namespaces/{namespace}/statefulsets/zone"
    pod = f"/api/v1/namespaces/{namespace}/pods/zone-0"
    before = [lab.api.request("GET", each)["metadata"]["uid"] for each in (stateful_set, pod)]
    lab.run_disks(namespace)
    lab.declare(
        namespace, "zone", replicas=1, image="example.org/oned:other", storage={"size": "20Gi"}
    )

    def asked() -> str:
        spec = lab.api.request("GET", claim)["spec"]
        return str(spec["resources"]["requests"]["storage"])

    wait_until(lambda: asked() == "20Gi", "asked for: a larger volume", 30)
    lab.run_disks(namespace)
    zone = lab.wait_until_steady(namespace, "zone")
    conditions = {each["type"]: each["status"] for each in zone["status"]["conditions"]}
    assert conditions["VolumesInSync"] == "True"
    made = lab.api.request("GET", stateful_set)
    template = made["spec"]["volumeClaimTemplates"][0]["spec"]
    assert template["resources"]["requests"]["storage"] == "20Gi"
    assert made["metadata"]["uid"] != before[0]
    assert lab.api.request("GET", pod)["metadata"]["uid"] == before[1]


def expose(lab: Lab, namespace: str) -> None:
    """The console gets an Ingress, and is then switched off."""
    ingress = f"/apis/networking.k8s.io/v1/namespaces/{namespace}/ingresses/zone-console"
    service = f"/api/v1/namespaces/{namespace}/services/zone-console"
    spec = {"replicas": 1, "image": "example.org/oned:other"}
    lab.declare(namespace, "zone", **spec, console={"ingress": {"host": "cloud.example"}})
    wait_until(lambda: lab.api.find(ingress), "the Ingress exists", 20)
    lab.declare(namespace, "zone", **spec, console={"enabled": False})
    wait_until(lambda: not lab.api.find(ingress) and not lab.api.find(service), "both are gone", 30)


def add_companions(lab: Lab, namespace: str) -> None:
    """FireEdge and OneFlow get their workloads, and are then removed."""
    made = [
        f"/apis/apps/v1/namespaces/{namespace}/deployments/zone-fireedge",
        f"/apis/apps/v1/namespaces/{namespace}/statefulsets/zone-oneflow",
        f"/api/v1/namespaces/{namespace}/configmaps/zone-fireedge",
        f"/api/v1/namespaces/{namespace}/secrets/zone-service-keys",
    ]
    spec = {"replicas": 1, "image": "example.org/oned:other"}
    companion = {"image": "example.org/companion:1"}
    lab.declare(namespace, "zone", **spec, fireEdge=companion, oneFlow=companion)
    wait_until(lambda: all(map(lab.api.find, made)), "their objects exist", 60)
    lab.declare(namespace, "zone", **spec)
    wait_until(lambda: not any(map(lab.api.find, made)), "their objects are gone", 60)


def declare_and_delete_fixtures(lab: Lab, namespace: str) -> None:
    """Each kind gets a status and a finalizer."""
    with lab.real_objects():
        fixtures.declare(lab, namespace, "cloud", deletionPolicy="Delete")
        wait_until(lambda: not fixtures.unready(lab, namespace), "ready: the fixtures", 90)
        fixtures.delete_all(lab, namespace)
        fixtures.wait_until_gone(lab, namespace)


def exercise(lab: Lab, namespace: str) -> None:
    """Every kind of work: make a zone, grow, roll, hand over, replace, shrink, back up, repair."""
    lab.make_storage_class("growing-by-default", expandable=True, is_default=True)
    make_old_backups(lab, namespace)
    lab.declare(namespace, "zone", replicas=1)
    lab.wait_until_steady(namespace, "zone")
    lab.declare(namespace, "zone", replicas=3)
    lab.wait_until_steady(namespace, "zone")
    lab.declare(namespace, "zone", replicas=3, image="example.org/oned:other")
    lab.wait_until_steady(namespace, "zone", 90)
    pod = f"/api/v1/namespaces/{namespace}/pods/zone-1"
    for fenced in (["zone-1"], []):
        lab.declare(
            namespace, "zone", replicas=3, image="example.org/oned:other", fencedServers=fenced
        )
        wait_until(lambda: is_marked(lab, pod) == bool(fenced), "marked as declared", 20)  # noqa: B023
    ask(lab, namespace, "hand-over", type="HandOver", ttlSecondsAfterFinished=0)
    ask(lab, namespace, "replace", type="ReplaceServer", server="zone-2")
    lab.wait_until_steady(namespace, "zone", 90)
    lab.declare(namespace, "zone", replicas=1, image="example.org/oned:other")
    lab.wait_until_steady(namespace, "zone")
    enlarge(lab, namespace)
    back_up(lab, namespace)
    network = f"/apis/networking.k8s.io/v1/namespaces/{namespace}/networkpolicies/zone"
    for enabled in (True, False):
        lab.declare(
            namespace,
            "zone",
            replicas=1,
            image="example.org/oned:other",
            networkPolicy={"enabled": enabled},
        )
        wait_until(
            lambda: (lab.api.find(network) is not None) == enabled,  # noqa: B023
            "there, or not, as declared: the NetworkPolicy",
            20,
        )
    declare_and_delete_fixtures(lab, namespace)
    expose(lab, namespace)
    add_companions(lab, namespace)
    policy = f"/apis/policy/v1/namespaces/{namespace}/poddisruptionbudgets/zone"
    lab.api.request("DELETE", policy)
    wait_until(lambda: lab.api.find(policy), "back: the budget", 10)


@pytest.mark.timeout(400)
@pytest.mark.parametrize("mode", ["namespaced", "clusterwide"])
def test_used_is_what_is_granted(lab: Lab, mode: str):
    namespace = f"roles-{mode}"
    lab.api.make_namespace(namespace)
    objects = render(mode, [namespace] if mode == "namespaced" else ["*"])
    everywhere = granted([role for role in objects if role["kind"] == "ClusterRole"])
    resources = {resource for resource, _ in everywhere}
    assert (resources == {"nodes", "persistentvolumes"}) == (mode == "namespaced")
    account = install(lab, objects)
    user = f"system:serviceaccount:{SYSTEM}:{account}"
    login = lab.api.kubeconfig(user, token=lab.api.token(SYSTEM, account))
    operator = lab.operator(
        mode,
        kubeconfig=login,
        namespaces=namespace if mode == "namespaced" else "",
        lease_namespace=SYSTEM,
        lease_name=account,
    )
    # A second one stands by: it watches the Lease.
    standby = lab.operator(
        f"{mode}-standby",
        kubeconfig=login,
        namespaces=namespace if mode == "namespaced" else "",
        lease_namespace=SYSTEM,
        lease_name=account,
    )
    try:
        exercise(lab, namespace)
        time.sleep(6)  # longer than a renewal
    finally:
        lab.end(standby)
        lab.end(operator)
    used, refused = used_by(lab, user)
    assert not refused
    unused = granted(objects) - used
    assert unused - ELSEWHERE - FOR_ADMISSION == NOT_ITS_OWN
    assert used <= granted(objects)
