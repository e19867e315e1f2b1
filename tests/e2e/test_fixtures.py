"""Fixtures of a zone with TLS behind NetworkPolicies: through a restore, and until their namespace
is deleted.
"""

from typing import Any

from lab.operatorlab.fixtures import build_specs
from onezone_operator import naming
from tests.e2e import kube, onezones, timeouts
from tests.e2e.onezonebackups import CLAIM, STORAGE, wait_until_taken
from tests.e2e.plugin import onezone

pytestmark = timeouts.limit(900)


def manifest(kind: str, name: str, **spec: Any) -> dict[str, Any]:
    return {
        "apiVersion": naming.API_VERSION,
        "kind": kind,
        "metadata": {"name": name},
        "spec": spec,
    }


def declare(namespace: str, name: str) -> None:
    common = {"zoneRef": {"name": "zone"}, "deletionPolicy": "Delete"}
    items = [manifest(kind, name, **spec, **common) for kind, spec in build_specs(name).items()]
    kube.apply({"apiVersion": "v1", "kind": "List", "items": items}, "-n", namespace)
    secret = ("secret", "generic", f"onezone-{name}", "--from-literal=password=password")
    kube.kubectl("-n", namespace, "create", *secret)
    ready = ("--for=condition=Reconciled", "--timeout=4m", naming.FIXTURE_CATEGORY, "--all")
    kube.kubectl("-n", namespace, "wait", *ready, seconds=timeouts.ZONE_READY)


def statuses(namespace: str) -> dict[tuple[str, str], dict[str, Any]]:
    items = kube.kubectl_json("-n", namespace, "get", naming.FIXTURE_CATEGORY)["items"]
    return {(each["kind"], each["metadata"]["name"]): each["status"] for each in items}


def test_fixtures_outlive_a_restore_and_block_no_deletion(policed: None, namespace: str) -> None:
    kube.apply(CLAIM, "-n", namespace)
    # A restore in place mounts the server's volume and the backups', and both are local to a node.
    node = kube.nodes("!node-role.kubernetes.io/control-plane")[0]
    spec = {
        "tls": {"enabled": True},
        "networkPolicy": {
            "enabled": True,
            "clientsFrom": [{"podSelector": {"matchLabels": {"a": "b"}}}],
        },
        "backup": {"storage": STORAGE},
        "scheduling": {"nodeSelector": {"kubernetes.io/hostname": node}},
    }
    zone = onezones.make(namespace, manifest(naming.KIND, "zone", replicas=1, **spec), 1)
    declare(namespace, "old")
    shown = kube.kubectl("-n", namespace, "get", "onehosts").split()
    assert shown[:5] == ["NAME", "ZONE", "ID", "STATE", "READY"]
    assert shown[7:12] == ["old", "zone", "0", "MONITORED", "True"]
    kube.apply(manifest(naming.BACKUP_KIND, "now", zoneRef={"name": "zone"}), "-n", namespace)
    wait_until_taken(namespace, "now")
    declare(namespace, "new")
    before = statuses(namespace)

    onezone(zone, "restore", "zone", "--backup", "now", "--confirm", "--no-wait")

    def are_stalled() -> bool:
        return all(
            any(it["reason"] == "Restored" for it in each["conditions"])
            for (_, name), each in statuses(namespace).items()
            if name == "new"
        )

    kube.wait_until("fixtures without an object are stalled", are_stalled, timeouts.ZONE_READY)
    conditions = statuses(namespace)["OneHost", "new"]["conditions"]
    advice = next(it["message"] for it in conditions if it["reason"] == "Restored")
    for kind in build_specs("new"):
        kube.kubectl("-n", namespace, "annotate", kind, "new", advice.split()[-1])

    def is_back() -> bool:
        return all(
            each.get("history") not in {None, before[key]["history"]}
            and each["conditions"][0]["status"] == "True"
            for key, each in statuses(namespace).items()
        )

    kube.wait_until("all fixtures are ready in the restored zone", is_back, timeouts.ZONE_READY)
    after = statuses(namespace)
    assert all(after[key]["id"] == before[key]["id"] for key in before if key[1] == "old")
    events = kube.kubectl_json("-n", namespace, "get", "events")["items"]
    repaired = [
        each["involvedObject"]["name"] for each in events if each["reason"] == "DriftRepaired"
    ]
    assert repaired == ["new"] * len(build_specs("new"))

    kube.kubectl("delete", "namespace", namespace, seconds=timeouts.ZONE_READY)
