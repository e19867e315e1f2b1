"""The limits that keep a majority of the servers out of one failure domain.

They depend on the cluster's nodes and on earlier attempts, so they are recorded on the StatefulSet.
"""

from collections.abc import Mapping
from typing import Annotated, Any

from pydantic import AwareDatetime, Field, ValidationError

from onezone_operator import naming
from onezone_operator.models.affinity import SpreadConstraint
from onezone_operator.models.base import Model
from onezone_operator.models.nodes import AVAILABILITY_ZONE, HOSTNAME
from onezone_operator.models.scheduling import Scheduling

DOMAINS_MIN = 3
"""With fewer failure domains, the loss of one can always cost the quorum."""


class Attempt(Model):
    """The last attempt to spread the servers, recorded so that a futile one is not repeated."""

    nodes: str
    """A hash of the nodes that were usable."""
    excess: int = 0
    """How many servers had to move; 0 if the attempt was given up."""
    pod: str = ""
    """The uid of the pod that is deleted for it."""
    time: AwareDatetime | None = None
    """When the last move began."""


class Placement(Model):
    """What the operator adds to the constraints of the spec."""

    keys: tuple[str, ...] = ()
    """The node labels whose domains are limited."""
    limit: Annotated[int, Field(ge=1, le=100)] = 1
    """The most servers in one domain."""
    is_even: bool = False
    """Whether there are enough domains for an even spread, which implies the limit."""
    is_pinned: bool = False
    """Whether volumes rule out an even spread, so that requiring it would strand a server."""
    attempt: Attempt | None = None

    def constraints(self, scheduling: Scheduling) -> list[SpreadConstraint]:
        """Return the topology spread constraints for the servers' pods.

        They are those of ``scheduling``, plus a limit of ``self.limit`` servers per domain for the
        node labels in ``self.keys``. The even spread of ``scheduling.spread`` becomes a preference
        or is dropped if a limit has the same label, or if volumes prevent it. If an even spread
        already implies the limits, it is kept with a ``minDomains``, and no limits are added.
        """
        keys = [key for key in limitable_keys(scheduling) if key in self.keys]
        stated = scheduling.constraints
        if scheduling.topology_key in keys or (self.is_pinned and scheduling.spread == "Required"):
            spread, *stated = stated
            if self.is_even and not self.is_pinned:
                return [spread.model_copy(update={"min_domains": DOMAINS_MIN}), *stated]
            # Kubernetes allows one requirement and one preference for each key.
            if all(other.topology_key != spread.topology_key for other in stated):
                stated.append(spread.model_copy(update={"when_unsatisfiable": "ScheduleAnyway"}))
        # With fewer domains than minDomains, the scheduler measures the skew from zero. With more,
        # one of them is empty. Either way, maxSkew is an absolute limit.
        limits = [
            SpreadConstraint.model_construct(
                topology_key=key,
                max_skew=self.limit,
                min_domains=2 * self.limit + 1,
                node_taints_policy="Ignore",  # A server on a cordoned node counts too.
            )
            for key in keys
        ]
        return [*limits, *stated]


def domain_keys(scheduling: Scheduling) -> tuple[str, ...]:
    """Return the node labels that define failure domains, the widest first."""
    return tuple(dict.fromkeys((AVAILABILITY_ZONE, scheduling.topology_key, HOSTNAME)))


def limitable_keys(scheduling: Scheduling) -> tuple[str, ...]:
    """Return the failure domain labels for which the operator may limit servers per domain.

    Those with a DoNotSchedule constraint of the user's are excluded. There are none unless
    ``spread`` is Required.
    """
    if scheduling.spread != "Required":
        return ()
    taken = {
        constraint.topology_key
        for constraint in scheduling.topology_spread_constraints
        if constraint.when_unsatisfiable == "DoNotSchedule"
    }
    return tuple(key for key in domain_keys(scheduling) if key not in taken)


def read_placement(stateful_set: Mapping[str, Any] | None) -> Placement | None:
    """Parse the StatefulSet's placement annotation. Return None if it is missing or invalid."""
    annotations = (stateful_set or {}).get("metadata", {}).get("annotations") or {}
    if (text := annotations.get(naming.PLACEMENT_ANNOTATION)) is None:
        return None
    try:
        return Placement.model_validate_json(text)
    except ValidationError:
        return None
