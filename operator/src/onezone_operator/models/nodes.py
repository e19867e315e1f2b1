"""Facts about the cluster's nodes, and which of them a zone's servers may use."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from onezone_operator.models.scheduling import Scheduling, Toleration

HOSTNAME = "kubernetes.io/hostname"
AVAILABILITY_ZONE = "topology.kubernetes.io/zone"

_STATE_TAINTS = "node.kubernetes.io/"
"""The prefix of the taints that Kubernetes derives from a node's state."""

NodeSelectorTerm = Mapping[str, Any]
"""As JSON, from a pod or a PersistentVolume."""


@dataclass(frozen=True, slots=True)
class Taint:
    """A taint that keeps pods off a node."""

    key: str
    value: str
    effect: str

    def is_tolerated(self, tolerations: Iterable[Toleration]) -> bool:
        return any(
            toleration.key in {None, "", self.key}
            and toleration.effect in {None, self.effect}
            and (toleration.operator == "Exists" or (toleration.value or "") == self.value)
            for toleration in tolerations
        )


@dataclass(frozen=True, slots=True)
class ObservedNode:
    """A node. Its free CPU and memory are not known."""

    name: str
    labels: Mapping[str, str] = field(default_factory=dict)
    taints: tuple[Taint, ...] = ()
    is_ready: bool = True
    is_cordoned: bool = False

    def is_eligible(self, scheduling: Scheduling) -> bool:
        """Return True if the node fits the selector, affinity and tolerations of ``scheduling``.

        Temporary states, such as being cordoned or down, are ignored.
        """
        affinity = scheduling.affinity.node_affinity if scheduling.affinity else None
        terms = affinity.required_during_scheduling_ignored_during_execution if affinity else None
        if terms and not self.matches(terms.model_dump(by_alias=True)["nodeSelectorTerms"]):
            return False
        return scheduling.node_selector.items() <= self.labels.items() and all(
            taint.key.startswith(_STATE_TAINTS) or taint.is_tolerated(scheduling.tolerations)
            for taint in self.taints
        )

    def is_usable(self, scheduling: Scheduling) -> bool:
        """Return True if the node is ready, is not cordoned, and fits ``scheduling`` with all
        its taints.
        """
        return (
            self.is_ready
            and not self.is_cordoned
            and all(taint.is_tolerated(scheduling.tolerations) for taint in self.taints)
            and self.is_eligible(scheduling)
        )

    def matches(self, terms: Iterable[NodeSelectorTerm]) -> bool:
        """Return True if the node meets all requirements of at least one of the selector
        ``terms``.
        """
        fields = {"metadata.name": self.name}
        return any(
            all(_meets(self.labels, rule) for rule in term.get("matchExpressions") or ())
            and all(_meets(fields, rule) for rule in term.get("matchFields") or ())
            for term in terms
        )


def _meets(labels: Mapping[str, str], requirement: Mapping[str, Any]) -> bool:
    """Return True if ``labels`` satisfy one requirement of a node selector."""
    value = labels.get(requirement["key"])
    values = requirement.get("values") or []
    operator = requirement["operator"]
    if operator in {"In", "NotIn"}:
        return (value in values) is (operator == "In")
    if operator in {"Exists", "DoesNotExist"}:
        return (value is not None) is (operator == "Exists")
    try:
        difference = int(value or "") - int(values[0])
    except ValueError, IndexError:
        return False
    return difference > 0 if operator == "Gt" else difference < 0
