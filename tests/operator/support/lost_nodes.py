"""A node that dies and returns, and the reclaiming of volumes, for the model of Kubernetes."""

from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from tests.operator.support.cluster import Cluster

_UNREACHABLE = {"key": "node.kubernetes.io/unreachable", "effect": "NoSchedule"}


def lose_node(world: Cluster, name: str) -> None:
    """Stop a node. Its pods are "stranded": they neither run nor finish terminating."""
    node = world.objects["Node", name]
    node["status"]["conditions"] = [{"type": "Ready", "status": "Unknown"}]
    node["spec"]["taints"] = [*node["spec"]["taints"], _UNREACHABLE]
    for pod in _pods_on(world, name):
        pod["stranded"] = True
        pod["status"]["conditions"] = [
            {"type": "Ready", "status": "False", "lastTransitionTime": world.now.isoformat()},
            {"type": "ContainersReady", "status": "True"},
        ]


def return_node(world: Cluster, name: str) -> None:
    node = world.objects["Node", name]
    node["status"]["conditions"] = [{"type": "Ready", "status": "True"}]
    node["spec"]["taints"] = [taint for taint in node["spec"]["taints"] if taint != _UNREACHABLE]
    for pod in _pods_on(world, name):
        pod.pop("stranded", None)


def reclaim_volumes(world: Cluster) -> list[str]:
    """Apply the reclaim policy of the volumes without a PVC, and return those that remain."""
    claims = [live for (kind, _), live in world.objects.items() if kind == "PersistentVolumeClaim"]
    bound = {claim["spec"].get("volumeName") for claim in claims}
    released = []
    for (kind, name), volume in list(world.objects.items()):
        if kind != "PersistentVolume" or name in bound:
            continue
        if volume["spec"]["persistentVolumeReclaimPolicy"] == "Delete":
            del world.objects[kind, name]
        else:
            volume["status"] = {"phase": "Released"}
            released.append(name)
    return released


def _pods_on(world: Cluster, node: str) -> list[dict[str, Any]]:
    pods = [live for (kind, _), live in world.objects.items() if kind == "Pod"]
    return [pod for pod in pods if pod["spec"].get("nodeName") == node]
