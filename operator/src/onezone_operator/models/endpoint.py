"""The leader's Service: a part of a OneZone's spec."""

from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from onezone_operator.models.base import (
    ATOMIC,
    Model,
    Name,
    StringMap,
    rules,
)
from onezone_operator.models.networkpolicy import Cidr

IpFamily = Literal["IPv4", "IPv6"]
IpFamilyPolicy = Literal["SingleStack", "PreferDualStack", "RequireDualStack"]


class MetalLB(Model):
    """How MetalLB chooses the address."""

    address: Annotated[str, Field(max_length=100)] | None = None
    """Address to pin, or two of them (IPv4,IPv6) separated by a comma. Two need a dual-stack
    cluster."""

    pool: Name | None = None
    """IPAddressPool to take the address from."""


class Endpoint(Model):
    """The Service that routes to the leader."""

    model_config = ConfigDict(
        json_schema_extra=rules(
            (
                "!has(self.nodePort) || self.type != 'ClusterIP'",
                "endpoint.nodePort needs endpoint.type NodePort or LoadBalancer",
            ),
            (
                "!has(self.metallb) || self.type == 'LoadBalancer'",
                "endpoint.metallb needs endpoint.type LoadBalancer",
            ),
            (
                "!has(self.loadBalancerIP) || self.type == 'LoadBalancer'",
                "endpoint.loadBalancerIP needs endpoint.type LoadBalancer",
            ),
            (
                "!has(self.loadBalancerIP) || !has(self.metallb) || !has(self.metallb.address)",
                "give the address once: endpoint.metallb.address or endpoint.loadBalancerIP",
            ),
            (
                "!has(self.externalTrafficPolicy) || self.type != 'ClusterIP'",
                "endpoint.externalTrafficPolicy needs endpoint.type NodePort or LoadBalancer",
            ),
            *(
                (
                    f"!has(self.{name}) || self.type == 'LoadBalancer'",
                    f"endpoint.{name} needs endpoint.type LoadBalancer",
                )
                for name in ("loadBalancerClass", "loadBalancerSourceRanges")
            ),
            (
                (
                    "!has(self.ipFamilies) || size(self.ipFamilies) == 1"
                    " || self.ipFamilies[0] != self.ipFamilies[1]"
                    " && (!has(self.ipFamilyPolicy) || self.ipFamilyPolicy != 'SingleStack')"
                ),
                "two endpoint.ipFamilies must differ, and cannot be SingleStack",
            ),
            (
                (
                    "!has(self.metallb) || !has(self.metallb.address) || (has(self.ipFamilyPolicy)"
                    " ? self.ipFamilyPolicy =="
                    " (self.metallb.address.contains(',') ? 'RequireDualStack' : 'SingleStack')"
                    " : !has(self.ipFamilies) || size(self.ipFamilies) == 1"
                    " || self.metallb.address.contains(','))"
                ),
                (
                    "MetalLB needs one address for each IP family: give endpoint.metallb.address"
                    " one with SingleStack, or two with RequireDualStack"
                ),
            ),
        )
    )

    type: Literal["ClusterIP", "NodePort", "LoadBalancer"] = "ClusterIP"
    """Type of the Service."""

    node_port: Annotated[int, Field(ge=1, le=65535)] | None = None
    """Port on every node; chosen by the cluster when absent."""

    load_balancer_ip: Annotated[
        Annotated[str, Field(max_length=45)] | None, Field(alias="loadBalancerIP")
    ] = None
    """Address to ask the cloud's load balancer for (MetalLB: use metallb.address)."""

    load_balancer_class: (
        Annotated[str, Field(max_length=317, pattern="^([-a-z0-9.]+/)?[-A-Za-z0-9_.]+$")] | None
    ) = None
    """The load balancer's implementation. The chart's allowed.loadBalancerClasses must list it.
    After a change, delete the Service: Kubernetes cannot change its class."""

    load_balancer_source_ranges: Annotated[
        Annotated[list[Cidr], Field(max_length=64)] | None, Field(json_schema_extra=ATOMIC)
    ] = None
    """Networks whose clients the load balancer admits, on all its ports; any when absent."""

    ip_families: Annotated[
        Annotated[list[IpFamily], Field(min_length=1, max_length=2)] | None,
        Field(json_schema_extra=ATOMIC),
    ] = None
    """IP families of the Service; the pods' first when absent. After a change of the first one,
    delete the Service."""

    ip_family_policy: IpFamilyPolicy | None = None
    """Absent: RequireDualStack with two ipFamilies or two MetalLB addresses, else SingleStack.
    Adding or removing a family restarts the servers one by one."""

    metallb: MetalLB | None = None
    """Settings for MetalLB."""

    external_traffic_policy: Literal["Cluster", "Local"] | None = None
    """Cluster: every node forwards to the leader. Local: only the leader's node takes traffic, so
    that the address moves with the leader and clients' addresses are kept. Absent: Local with
    metallb, else Cluster."""

    annotations: Annotated[StringMap, Field(max_length=32)] = Field(default_factory=dict)
    """Annotations of the Service, for other load balancers."""

    @property
    def is_load_balancer(self) -> bool:
        return self.type == "LoadBalancer"

    @property
    def family_policy(self) -> IpFamilyPolicy:
        """The Service's ipFamilyPolicy: the configured one, or else a default.

        The default is RequireDualStack with two IP families or two MetalLB addresses, and otherwise
        SingleStack. MetalLB withdraws a Service's address if it is asked for one of a family that
        the Service lacks. With RequireDualStack, Kubernetes refuses that change before MetalLB sees
        it.
        """
        pinned = (self.metallb.address if self.metallb else None) or ""
        has_two = len(self.ip_families or ()) > 1 or "," in pinned
        return self.ip_family_policy or ("RequireDualStack" if has_two else "SingleStack")
