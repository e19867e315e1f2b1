"""Nodes, a scheduler and drains for the model of Kubernetes.

A world without nodes runs every pod on one that the operator cannot see. The scheduler follows
kube-scheduler's filters, and then makes the worst choice: it packs the servers together.
"""

from collections import Counter
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from tests.operator.support.cluster import Cluster

HOSTNAME = "kubernetes.io/hostname"
AVAILABILITY_ZONE = "topology.kubernetes.io/zone"
_CORDON = {"key": "node.kubernetes.io/unschedulable", "effect": "NoSchedule"}

Manifest = dict[str, Any]


def add_node(world: Cluster, name: str, zone: str = "", *, taint: str = "") -> Manifest:
    """Add a ready node, and return it. Set its key "full" to let no further pod fit."""
    node = {
        "metadata": {"labels": {HOSTNAME: name} | ({AVAILABILITY_ZONE: zone} if zone else {})},
        "spec": {"taints": [{"key": taint, "effect": "NoSchedule"}] if taint else []},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]},
    }
    world.put("Node", name, node)
    return node


def drain(world: Cluster, name: str) -> None:
    """Cordon a node, and evict its servers at once. The caller minds the disruption budget."""
    world.objects["Node", name]["spec"] = {"unschedulable": True, "taints": [_CORDON]}
    for server, node in placement(world).items():
        if node == name:
            world.kill_pod(server)


def uncordon(world: Cluster, name: str) -> None:
    world.objects["Node", name]["spec"] = {"taints": []}


def remove_node(world: Cluster, name: str) -> None:
    drain(world, name)
    del world.objects["Node", name]


def placement(world: Cluster) -> dict[str, str]:
    """Return the node of each scheduled pod that is not terminating."""
    return {
        name: pod["spec"]["nodeName"]
        for name, pod in _all(world, "Pod").items()
        if pod["spec"].get("nodeName") and "going" not in pod
    }


def most_in_one(world: Cluster, key: str = HOSTNAME) -> int:
    """Return the greatest number of servers in one domain."""
    return max(_count(world, _all(world, "Node"), key).values(), default=0)


def bind_volume(world: Cluster, server: str, key: str) -> None:
    """Tie a server's volume to its present domain, or to none if ``key`` is empty."""
    claim = world.objects["PersistentVolumeClaim", f"data-{server}"]
    name = claim["spec"].setdefault("volumeName", f"pv-{claim['metadata']['uid']}")
    spec: Manifest = {"persistentVolumeReclaimPolicy": "Delete"}
    spec["claimRef"] = {part: claim["metadata"][part] for part in ("namespace", "name")}
    if key:
        domain = _labels(world.objects["Node", placement(world)[server]])[key]
        term = {"matchExpressions": [{"key": key, "operator": "In", "values": [domain]}]}
        spec["nodeAffinity"] = {"required": {"nodeSelectorTerms": [term]}}
    world.put("PersistentVolume", name, {"spec": spec})


def run_scheduler(world: Cluster) -> None:
    """Give each pending pod a node, if one passes the filters, and provision its volume."""
    nodes = _all(world, "Node")
    for server, pod in _all(world, "Pod").items():
        if pod["spec"].get("nodeName") or "going" in pod:
            continue
        if not nodes:
            pod["spec"]["nodeName"] = "node"
        elif fitting := [name for name, node in nodes.items() if _fits(world, server, node)]:
            pod["spec"]["nodeName"] = max(fitting, key=list(placement(world).values()).count)
            if _volume(world, server) is None:
                bind_volume(world, server, world.volumes_bound_to)


def _fits(world: Cluster, server: str, node: Manifest) -> bool:
    if node["spec"].get("taints") or node.get("full"):
        return False
    if affinity := (_volume(world, server) or {"spec": {}})["spec"].get("nodeAffinity"):
        (rule,) = affinity["required"]["nodeSelectorTerms"][0]["matchExpressions"]
        if _labels(node).get(rule["key"]) not in rule["values"]:
            return False
    constraints = world.objects["Pod", server]["spec"].get("topologySpreadConstraints", ())
    required = [rule for rule in constraints if rule["whenUnsatisfiable"] == "DoNotSchedule"]
    keys = {rule["topologyKey"] for rule in required}
    assert len(keys) == len(required), "the API server refuses a repeated key"
    if not keys <= _labels(node).keys():
        return False
    for rule in required:
        counted = {
            name: other
            for name, other in _all(world, "Node").items()
            if keys <= _labels(other).keys()
            and not (rule.get("nodeTaintsPolicy") == "Honor" and other["spec"].get("taints"))
        }
        counts = _count(world, counted, rule["topologyKey"])
        least = min(counts.values()) if len(counts) >= rule.get("minDomains", 1) else 0
        if counts[_labels(node)[rule["topologyKey"]]] + 1 - least > rule["maxSkew"]:
            return False
    return True


def _count(world: Cluster, nodes: dict[str, Manifest], key: str) -> Counter[str]:
    used = list(placement(world).values())
    counts: Counter[str] = Counter()
    for name, node in nodes.items():
        if key in _labels(node):
            counts[_labels(node)[key]] += used.count(name)
    return counts


def _volume(world: Cluster, server: str) -> Manifest | None:
    claim = world.objects["PersistentVolumeClaim", f"data-{server}"]
    return world.objects.get(("PersistentVolume", claim["spec"].get("volumeName")))


def _labels(node: Manifest) -> dict[str, str]:
    return node["metadata"]["labels"]


def _all(world: Cluster, wanted: str) -> dict[str, Manifest]:
    return {name: live for (kind, name), live in world.objects.items() if kind == wanted}
