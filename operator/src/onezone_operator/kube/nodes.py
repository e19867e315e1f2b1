"""Reads the cluster's nodes, and where the servers' volumes can be mounted.

The operator may lack the right to read either. So a failed read never fails a reconciliation: the
facts are then absent.
"""

import contextlib
from collections.abc import Iterable, Mapping

from onezone_operator.errors import KubeError
from onezone_operator.kube.interface import KubeApi
from onezone_operator.models.nodes import NodeSelectorTerm, ObservedNode, Taint
from onezone_operator.models.observed import Manifest


async def observe_nodes(kube: KubeApi, namespace: str) -> tuple[ObservedNode, ...]:
    """Return all nodes in the order of their names, or none if they cannot be read."""
    try:
        manifests = await kube.list_objects("Node", namespace, selector="")
    except KubeError:
        return ()
    return tuple(sorted(map(parse_node, manifests), key=lambda node: node.name))


def parse_node(live: Manifest) -> ObservedNode:
    """Parse a Node's name, labels, readiness, cordon, and the taints that exclude pods."""
    spec = live.get("spec") or {}
    conditions = (live.get("status") or {}).get("conditions") or ()
    return ObservedNode(
        name=live["metadata"]["name"],
        labels=live["metadata"].get("labels") or {},
        taints=tuple(
            Taint(taint["key"], taint.get("value") or "", taint["effect"])
            for taint in spec.get("taints") or ()
            if taint["effect"] != "PreferNoSchedule"
        ),
        is_ready=any((state["type"], state["status"]) == ("Ready", "True") for state in conditions),
        is_cordoned=bool(spec.get("unschedulable")),
    )


def is_abandoned(conditions: Mapping[str, Manifest]) -> bool:
    """Whether a pod's conditions, by type, show that its node has stopped reporting.

    The node controller then resets only Ready, whereas a kubelet also resets ContainersReady.
    """
    ready = conditions.get("Ready", {})
    if ready.get("status") != "False" or ready.get("reason") == "ReadinessGatesNotReady":
        return False
    return conditions.get("ContainersReady", {}).get("status") == "True"


async def observe_volume_affinity(
    kube: KubeApi, namespace: str, claims: Iterable[Manifest]
) -> dict[str, tuple[NodeSelectorTerm, ...]]:
    """Return the node affinity of each PVC's volume, if it is bound and can be read."""
    affinities = {}
    for claim in claims:
        if name := (claim.get("spec") or {}).get("volumeName"):
            with contextlib.suppress(KubeError):
                volume = await kube.get("PersistentVolume", namespace, name)
                required = (volume["spec"].get("nodeAffinity") or {}).get("required") or {}
                terms = required.get("nodeSelectorTerms") or ()
                affinities[claim["metadata"]["name"]] = tuple(terms)
    return affinities
