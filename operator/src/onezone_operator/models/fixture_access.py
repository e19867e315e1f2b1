"""The kinds of fixtures that say who reaches what: security groups and VDCs."""

from typing import Annotated, Literal

from pydantic import Field

from onezone_operator.models.base import ATOMIC, Model
from onezone_operator.models.fixture import Fixture, FixtureSpec, LoginSpec, Reference, References

EVERY = "*"
"""In a list of a VDC's resources: all of that kind."""


class SecurityRule(Model):
    """Connections that are allowed, with their replies."""

    direction: Literal["Inbound", "Outbound"]
    """Inbound: to the VM."""

    protocol: Literal["TCP", "UDP", "ICMP", "ICMPv6", "IPsec", "All"]
    """The protocol."""

    ports: (
        Annotated[
            str, Field(max_length=1024, pattern="^[0-9]+([:-][0-9]+)?(,[0-9]+([:-][0-9]+)?)*$")
        ]
        | None
    ) = None
    """Destination ports of TCP or UDP in quotes, such as "22,8000-8080"; all when absent."""

    icmp_type: Annotated[int, Field(ge=0, le=255)] | None = None
    """The type of ICMP or ICMPv6; all when absent."""

    cidr: Annotated[str, Field(min_length=1, max_length=49)] | None = None
    """The other side's addresses, such as 192.0.2.0/24. Without cidr and network: any address."""

    network: Reference | None = None
    """Instead of cidr: the addresses of this network."""


class SecurityGroupSpec(LoginSpec):
    """The security group as it should be."""

    rules: Annotated[list[SecurityRule], Field(max_length=500, json_schema_extra=ATOMIC)] = Field(
        default_factory=list
    )
    """All its rules. Without any, it allows nothing."""


class OneSecurityGroup(Fixture[SecurityGroupSpec]):
    """A security group of a zone. Changes of its rules reach running VMs."""


class VdcSpec(FixtureSpec):
    """The VDC as it should be. An absent list is empty. Other zones' resources are left alone."""

    groups: References | None = None
    """All groups that may use its resources. If absent, the VDC default keeps those that join."""

    clusters: References = Field(default_factory=list)
    """Clusters, each with all its hosts, datastores and networks. "*" stands for all."""

    hosts: References = Field(default_factory=list)
    """Further hosts, or "*"."""

    datastores: References = Field(default_factory=list)
    """Further datastores, or "*"."""

    networks: References = Field(default_factory=list)
    """Further networks, or "*"."""


class OneVDC(Fixture[VdcSpec]):
    """A virtual data center, which lets groups use hosts, datastores and networks."""
