"""The leader's Service: a part of a OneZone's spec."""

from __future__ import annotations

from typing import Annotated, Literal

from pydantic import ConfigDict, Field

from onezone_operator.models.base import (
    Model,
    Name,
    StringMap,
    rules,
)


class MetalLB(Model):
    """How MetalLB chooses the address."""

    address: Annotated[str, Field(max_length=100)] | None = None
    """Address to pin, or two of them (IPv4,IPv6) separated by a comma."""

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
