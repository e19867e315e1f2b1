"""The gateways of a host, as its leader sends them, and the roles that the host reports.

A *gateway* is a virtual router without VMs. It runs in a network namespace on each of two hosts,
which settle between themselves which one is active. A host keeps nothing across a reboot.

To move a gateway, wait until the other host reports it as ``standby``, and leave it out of this
host's ``wanted``. The other host then takes over at once.
"""

from __future__ import annotations

from typing import Literal, TypedDict

from oned.agent.protocol.links import Link, Tags

PORT_PREFIX = "onegw"
"""How the names of gateways' ports on a host's bridges begin."""

INSIDE = "inside"
OUTSIDE = "outside"
"""The names of a gateway's two interfaces in its namespace."""


class _ConnectionOptions(TypedDict, total=False):
    link: Link
    tags: Tags
    limits: dict[str, dict[str, int]]


class Side(_ConnectionOptions):
    """A gateway's NIC. ``backend``, ``bridge``, ``phydev``, ``link`` and ``tags`` are a ``Nic``'s.

    Attributes:
        mac: that of its lease. Only the active host uses it.
        mtu: the one that the network's guests have.
        addresses: IPv4 and IPv6, each with its prefix length, as in ``10.0.0.1/24``. The first
            IPv4 address of the outside is the source of the guests' connections. An address that
            is forwarded must be listed too.
        next_hops: the outside's routers, at most one for each family. Empty on the inside.
        limits: the outside's bandwidth limits, in the form of a ``Nic``'s.
    """

    backend: str
    bridge: str
    phydev: str
    mac: str
    mtu: int
    addresses: list[str]
    next_hops: list[str]


class Lease(TypedDict):
    """A guest's NIC on the inside. ``name`` is a DNS label, or empty. Addresses have no prefix."""

    mac: str
    addresses: list[str]
    name: str


class Forward(TypedDict):
    """Sends what arrives for the public ``address`` to ``target``, on the inside.

    Attributes:
        protocol: ``all`` forwards the whole address, which is then the source of the target's own
            connections too. Its ports are 0.
        first: the first public port, which leads to ``target_port``. Those up to ``last`` follow.
    """

    protocol: Literal["tcp", "udp", "all"]
    address: str
    first: int
    last: int
    target: str
    target_port: int


class Gateway(TypedDict):
    """The wanted state of a gateway on one host.

    Attributes:
        id: the virtual router's.
        generation: any short text that changes whenever another value does, such as a digest.
        host: this host's ID.
        peer: the ID of the other host, if there is one.
        rank: 0 on one host and 1 on the other. A host keeps its rank, so a new host takes the free
            one. If both start together, 0 becomes active. Neither displaces an active one.
        outside: None for a gateway that only serves DHCP and DNS.
        name_servers: those that it asks for names other than its guests'.
        domain: the search domain, in which its guests have their names. May be empty.
    """

    id: int
    generation: str
    host: int
    peer: int | None
    rank: int
    inside: Side
    outside: Side | None
    leases: list[Lease]
    name_servers: list[str]
    domain: str
    forwards: list[Forward]


class KeepGateways(TypedDict):
    """Set a host's gateways. Within a term, the highest ``serial`` wins.

    The result's ``details`` are ``Kept``. It is ``done`` even if single gateways have failed.

    Attributes:
        wanted: the generation of every gateway that the host is to have, by ID. It removes others.
        gateways: those whose wanted generation the host may lack. They can be spread over several
            queries: a wanted gateway that is not among them stays as it is.
        protected: the addresses or CIDR networks of the zone's hosts and servers, which no gateway
            may reach. The host adds its own.
    """

    query: Literal["gateways"]
    serial: int
    wanted: dict[str, str]
    gateways: list[Gateway]
    protected: list[str]


class SurveyGateways(TypedDict):
    """List a host's next few gateways with an ID above ``after``. The details are ``Surveyed``."""

    query: Literal["survey-gateways"]
    after: int


class Surveyed(TypedDict):
    """Gateways as a host was last sent them, but without leases, by rising ID. None are the end."""

    gateways: list[Gateway]


class Status(TypedDict):
    """A gateway's state on one host.

    Attributes:
        generation: the one that is in force; empty if none could be built. Send the gateway again
            while this is not the wanted one.
        role: a ``standby`` is ready to take over, which one that is ``starting`` is not yet.
        reason: why it has failed, or why the wanted generation is not in force.
    """

    generation: str
    role: Literal["starting", "active", "standby", "failed"]
    reason: str


class Kept(TypedDict):
    """The gateways that a host has, by ID. A report has the same in ``gateways``, unless empty."""

    gateways: dict[str, Status]


def port(gateway_id: int, side: str) -> str:
    """Return the name of the port on a host's bridge for a gateway's ``INSIDE`` or ``OUTSIDE``."""
    return f"{PORT_PREFIX}{gateway_id}{side[0]}"
