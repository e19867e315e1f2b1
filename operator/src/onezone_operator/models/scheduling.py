"""The resources and placement of servers: parts of a OneZone's spec."""

from typing import Annotated, Literal

from pydantic import Field

from onezone_operator.models.affinity import TERMS_MAX, Affinity, SpreadConstraint
from onezone_operator.models.base import (
    ATOMIC,
    Model,
    Name,
    StringMap,
)
from onezone_operator.models.quantity import Quantity


class Amounts(Model):
    """Amounts of resources."""

    cpu: Quantity | None = None
    """CPUs, such as 1 or 500m."""

    memory: Quantity | None = None
    """Memory, such as 256Mi or 1Gi."""

    ephemeral_storage: Annotated[Quantity | None, Field(alias="ephemeral-storage")] = None
    """Bytes of the node's disk."""


class Resources(Model):
    """What a server's container requests and may use."""

    requests: Amounts = Field(default_factory=lambda: Amounts(cpu="100m", memory="128Mi"))
    """Reserved for the server. Absent: 100m CPU and 128Mi."""

    limits: Amounts = Field(default_factory=lambda: Amounts(memory="1Gi"))
    """Upper bounds. Absent: 1Gi of memory and no bound on CPU, whose throttling would look like a
    lost leader."""


class Toleration(Model):
    """A taint that the servers tolerate."""

    key: Name | None = None
    """Key of the taint; every key when absent."""
    operator: Literal["Exists", "Equal"] | None = None
    """Exists or Equal (the default)."""
    value: Name | None = None
    """Value that Equal compares with."""
    effect: Literal["NoSchedule", "PreferNoSchedule", "NoExecute"] | None = None
    """Effect of the taint; every effect when absent."""
    toleration_seconds: Annotated[int, Field(ge=0)] | None = None
    """Seconds that NoExecute is tolerated."""


class Scheduling(Model):
    """Where the servers run."""

    spread: Literal["Required", "Preferred", "Off"] = "Required"
    """How servers are spread over nodes.

    Required: evenly (five servers on three nodes are 2, 2, 1), and with no majority on one node or
    in one availability zone if there are three. Preferred: evenly if possible. Off: no constraint.
    """

    topology_key: Annotated[str, Field(max_length=317)] = "kubernetes.io/hostname"
    """Node label that defines the failure domain, such as host name or availability zone."""

    node_selector: Annotated[StringMap, Field(max_length=32)] = Field(default_factory=dict)
    """Labels that a node must have."""

    tolerations: Annotated[list[Toleration], Field(max_length=32, json_schema_extra=ATOMIC)] = (
        Field(default_factory=list)
    )
    """Taints that are tolerated."""

    priority_class_name: Name | None = None
    """PriorityClass of the pods."""

    affinity: Affinity | None = None
    """Affinity to nodes and to other pods."""

    topology_spread_constraints: Annotated[
        list[SpreadConstraint], Field(max_length=TERMS_MAX, json_schema_extra=ATOMIC)
    ] = Field(default_factory=list)
    """Constraints on the servers, in addition to that of spread."""

    @property
    def constraints(self) -> list[SpreadConstraint]:
        """The servers' topology spread constraints: an even spread, followed by the user's own.

        The even spread is left out if ``spread`` is Off. Unlike anti-affinity, it allows more
        servers than nodes: five on three are placed as 2, 2, 1. It ignores cordoned and tainted
        nodes, so ``models.placement`` adds limits that keep a drain from putting a majority on one
        node.
        """
        spread = SpreadConstraint.model_construct(
            topology_key=self.topology_key,
            when_unsatisfiable="DoNotSchedule" if self.spread == "Required" else "ScheduleAnyway",
        )
        return [*([] if self.spread == "Off" else [spread]), *self.topology_spread_constraints]
