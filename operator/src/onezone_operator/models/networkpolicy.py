"""Who may reach the servers of a zone: a part of a OneZone's spec.

Peers are spelled as in Kubernetes' own NetworkPolicy.
"""

from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from onezone_operator.models.base import ATOMIC, Model, rules

_Value = Annotated[
    str, Field(max_length=63, pattern="^(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?$")
]
_Key = Annotated[str, Field(min_length=1, max_length=317)]
_Port = Annotated[int, Field(ge=1, le=65535)]
Cidr = Annotated[str, Field(max_length=43, json_schema_extra={"format": "cidr"})]


class LabelRequirement(Model):
    """One condition on labels."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                (
                    "(self.operator == 'In' || self.operator == 'NotIn')"
                    " == (has(self.values) && size(self.values) > 0)"
                ),
                "In and NotIn need values, Exists and DoesNotExist have none",
            ),
        )
    )

    key: _Key
    """Key of the label."""

    operator: Literal["In", "NotIn", "Exists", "DoesNotExist"]
    """How its value is compared."""

    values: Annotated[list[_Value], Field(max_length=32, json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """Values of In and NotIn."""


class LabelSelector(Model):
    """A label selector. All conditions must match; an empty selector matches everything."""

    match_labels: Annotated[dict[_Key, _Value], Field(max_length=32)] = Field(default_factory=dict)
    """Labels with exactly these values."""

    match_expressions: Annotated[
        list[LabelRequirement], Field(max_length=32, json_schema_extra=ATOMIC)
    ] = Field(default_factory=list)
    """Set-based conditions on labels."""


class IpBlock(Model):
    """Addresses, of the cluster or outside of it."""

    cidr: Cidr
    """The network, 192.0.2.0/24 or 2001:db8::/64."""

    except_: Annotated[
        list[Cidr],
        Field(alias="except", max_length=32, json_schema_extra=ATOMIC),
    ] = Field(default_factory=list)
    """Subnets that are excluded."""


class NetworkPeer(Model):
    """Pods, selected by their labels and namespaces, or a block of addresses."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                "has(self.ipBlock) != (has(self.podSelector) || has(self.namespaceSelector))",
                "a peer needs ipBlock alone, or podSelector and namespaceSelector or one of them",
            ),
        )
    )

    pod_selector: LabelSelector | None = None
    """Pods: of the OneZone's namespace, or of those that namespaceSelector selects."""

    namespace_selector: LabelSelector | None = None
    """Namespaces: all their pods, or those that podSelector selects."""

    ip_block: IpBlock | None = None
    """Addresses."""


class NetworkPolicy(Model):
    """NetworkPolicies of the zone.

    They block all traffic that is neither listed here nor needed by the servers themselves. Needs a
    CNI plugin that enforces them.
    """

    enabled: bool = False
    """Create the policies. On a running zone this cuts off clients that are not allowed."""

    clients_from: Annotated[list[NetworkPeer], Field(max_length=32, json_schema_extra=ATOMIC)] = (
        Field(default_factory=list)
    )
    """Who may call the API. Empty: everyone, with valid credentials. Calls through a node port may
    come from the node's address."""

    console_from: Annotated[list[NetworkPeer], Field(max_length=32, json_schema_extra=ATOMIC)] = (
        Field(default_factory=list)
    )
    """Who may reach the console in addition to clientsFrom, such as the ingress controller.

    The console shares the API's port.
    """

    metrics_from: Annotated[list[NetworkPeer], Field(max_length=32, json_schema_extra=ATOMIC)] = (
        Field(default_factory=list)
    )
    """Who may read metrics and status in addition to the operator, such as Prometheus.

    Empty: nobody.
    """

    events_from: Annotated[list[NetworkPeer], Field(max_length=32, json_schema_extra=ATOMIC)] = (
        Field(default_factory=list)
    )
    """Who may subscribe to events, if spec.events is enabled. Empty: nobody."""

    one_gate_from: Annotated[list[NetworkPeer], Field(max_length=32, json_schema_extra=ATOMIC)] = (
        Field(default_factory=list)
    )
    """Who may call OneGate, if spec.oneGate is set: the guests' networks. Empty: everybody."""

    federation_from: Annotated[
        list[NetworkPeer], Field(max_length=32, json_schema_extra=ATOMIC)
    ] = Field(default_factory=list)
    """Who may reach the federation's port, if spec.federation is set. Empty: everybody, with a
    zone's certificate or a token."""

    hook_ports: Annotated[list[_Port], Field(max_length=32, json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """TCP ports that the scripts of spec.hooks may connect to, at any address."""

    operator_namespace: Annotated[str, Field(max_length=63)] | None = None
    """Namespace of the operator's pods. Absent: the one that the operator runs in."""
