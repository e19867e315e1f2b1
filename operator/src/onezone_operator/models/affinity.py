"""Affinity and topology spread constraints, spelled as in a pod: parts of spec.scheduling."""

from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from onezone_operator.models.base import ATOMIC, Model, rules
from onezone_operator.models.networkpolicy import LabelSelector

TERMS_MAX = 8
"""Entries in each list of terms, expressions or constraints."""

_FEW = Field(max_length=TERMS_MAX, json_schema_extra=ATOMIC)
_SOME = Field(min_length=1, max_length=TERMS_MAX, json_schema_extra=ATOMIC)
_Key = Annotated[str, Field(min_length=1, max_length=317)]
_Value = Annotated[
    str, Field(max_length=63, pattern="^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$")
]
_Namespace = Annotated[str, Field(max_length=63, pattern="^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")]
_Weight = Annotated[int, Field(ge=1, le=100)]


class NodeRequirement(Model):
    """One condition on a node's labels."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                (
                    "(self.operator in ['Exists', 'DoesNotExist'])"
                    " != (has(self.values) && size(self.values) > 0)"
                ),
                "Exists and DoesNotExist have no values, and the other operators need some",
            ),
            (
                (
                    "!(self.operator in ['Gt', 'Lt']) || has(self.values)"
                    " && size(self.values) == 1 && self.values[0].matches('^[0-9]{1,18}$')"
                ),
                "Gt and Lt need one value, a whole number",
            ),
        )
    )

    key: _Key
    """Key of the label. The chart's allowed.nodeLabels must list it."""

    operator: Literal["In", "NotIn", "Exists", "DoesNotExist", "Gt", "Lt"]
    """How its value is compared."""

    values: Annotated[list[_Value], Field(max_length=64, json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """Values to compare with."""


class NodeTerm(Model):
    """Conditions that a node must all meet."""

    match_expressions: Annotated[list[NodeRequirement], _SOME]
    """The conditions."""


class NodeTerms(Model):
    """Terms of which a node must match one."""

    node_selector_terms: Annotated[list[NodeTerm], _SOME]
    """The terms."""


class WeightedNodeTerm(Model):
    """A preference for some nodes."""

    weight: _Weight
    """Added to the score of a node that matches."""

    preference: NodeTerm
    """The nodes."""


class NodeAffinity(Model):
    """Nodes, selected by their labels."""

    required_during_scheduling_ignored_during_execution: NodeTerms | None = None
    """What a node must match."""

    preferred_during_scheduling_ignored_during_execution: Annotated[
        list[WeightedNodeTerm], _FEW
    ] = Field(default_factory=list)
    """What a node should match."""

    @property
    def keys(self) -> list[str]:
        """The keys of the node labels in the required and preferred terms."""
        required = self.required_during_scheduling_ignored_during_execution
        terms = [
            weighted.preference
            for weighted in self.preferred_during_scheduling_ignored_during_execution
        ]
        terms += required.node_selector_terms if required else []
        return [requirement.key for term in terms for requirement in term.match_expressions]


class PodTerm(Model):
    """The failure domains in which some pods run."""

    label_selector: LabelSelector
    """The pods."""

    topology_key: _Key
    """Node label that defines a failure domain. The chart's allowed.nodeLabels must list it."""

    namespaces: Annotated[list[_Namespace], _FEW] = Field(default_factory=list)
    """Namespaces of the pods; the zone's own when absent. The chart's allowed.affinityNamespaces
    must list the others."""


class WeightedPodTerm(Model):
    """A preference concerning some pods."""

    weight: _Weight
    """Its weight in the score of a node."""

    pod_affinity_term: PodTerm
    """The pods."""


class PodAffinity(Model):
    """Other pods, selected by their labels."""

    required_during_scheduling_ignored_during_execution: Annotated[list[PodTerm], _FEW] = Field(
        default_factory=list
    )
    """Terms that must all be met."""

    preferred_during_scheduling_ignored_during_execution: Annotated[list[WeightedPodTerm], _FEW] = (
        Field(default_factory=list)
    )
    """Terms that should be met."""

    @property
    def terms(self) -> list[PodTerm]:
        """The required and the preferred terms."""
        preferred = self.preferred_during_scheduling_ignored_during_execution
        required = self.required_during_scheduling_ignored_during_execution
        return [*required, *(weighted.pod_affinity_term for weighted in preferred)]


class Affinity(Model):
    """A pod's affinity, without matchFields, namespaceSelector and matchLabelKeys."""

    node_affinity: NodeAffinity | None = None
    """Nodes for all pods of the zone."""

    pod_affinity: PodAffinity | None = None
    """Pods that the servers run close to."""

    pod_anti_affinity: PodAffinity | None = None
    """Pods that the servers stay away from."""

    @property
    def pod_terms(self) -> list[PodTerm]:
        """The terms of affinity and anti-affinity."""
        both = (self.pod_affinity, self.pod_anti_affinity)
        return [term for affinity in both if affinity is not None for term in affinity.terms]


class SpreadConstraint(Model):
    """A topology spread constraint of the servers."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                (
                    "!has(self.minDomains) || !has(self.whenUnsatisfiable)"
                    " || self.whenUnsatisfiable == 'DoNotSchedule'"
                ),
                "minDomains needs whenUnsatisfiable: DoNotSchedule",
            ),
        )
    )

    max_skew: Annotated[int, Field(ge=1, le=1000)] = 1
    """Greatest difference between the numbers of pods in two domains."""

    topology_key: _Key
    """Node label that defines a failure domain. The chart's allowed.nodeLabels must list it."""

    when_unsatisfiable: Literal["DoNotSchedule", "ScheduleAnyway"] = "DoNotSchedule"
    """Whether it is a requirement or a preference."""

    label_selector: LabelSelector | None = None
    """The pods that are counted; the zone's servers when absent."""

    min_domains: Annotated[int, Field(ge=1, le=1000)] | None = None
    """Number of domains that must exist."""

    node_affinity_policy: Literal["Honor", "Ignore"] | None = None
    """Whether nodes that nodeSelector and nodeAffinity exclude are left out; Honor by default."""

    node_taints_policy: Literal["Honor", "Ignore"] = "Honor"
    """Whether tainted nodes are left out. With Ignore, a drained node may keep its server from
    running elsewhere."""
