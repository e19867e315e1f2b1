"""The security groups and spoofing filters of a host, as its leader sends them."""

from __future__ import annotations

from typing import Literal, TypedDict


class Rule(TypedDict):
    """Allows traffic. An empty value matches everything.

    Attributes:
        protocol: a value of PROTOCOL.
        spans: first and last of each range of destination ports or ICMP types.
        addresses: the first and the last address of the remote side.
        network: the remote side, as a key of the rule set's ``networks``.
    """

    is_inbound: bool
    protocol: str
    spans: list[list[int]]
    addresses: list[str]
    network: str


class Port(TypedDict):
    """A filtered NIC. ``macs`` and ``ips`` are its allowed sources; empty without that filter."""

    bridge: str
    groups: list[str]
    macs: list[str]
    ips: list[str]


class Ruleset(TypedDict):
    """Ports by tap; rules by group ID; first and last address of each range by network ID."""

    ports: dict[str, Port]
    groups: dict[str, list[Rule]]
    networks: dict[str, list[list[str]]]


class _EnforceOptions(TypedDict, total=False):
    is_imported: bool


class Enforce(_EnforceOptions):
    """Replace the host's rule set. Within a term, the highest ``serial`` wins.

    In a zone that ``is_imported``, guests may be running before the host's first rule set.
    """

    query: Literal["enforce"]
    serial: int
    ruleset: Ruleset
