"""The security groups and spoofing filters of a host, as its leader sends them."""

from __future__ import annotations

import re
from typing import Literal, TypedDict

from oned.agent.protocol import oldest

CHECK_SECONDS = 30.0
"""The interval between checks that a host still has its rules."""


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


class PortGateway(TypedDict):
    """The addresses of a network's gateway on that network."""

    mac: str
    ips: list[str]


class _PortOptions(TypedDict, total=False):
    gateway: PortGateway
    is_on_switch: bool
    has_vlans: bool
    peers: str
    is_untagged: bool


class Port(_PortOptions):
    """A filtered NIC.

    Attributes:
        macs: its allowed sources, like ``ips``; empty without that filter.
        gateway: that of its network. The guest may always use its DHCP and DNS, also from a random
            link-local address, and may never answer DHCP or advertise a router itself.
        is_on_switch: its bridge is one of Open vSwitch.
        has_vlans: its network names VLANs that the guest tags itself.
        peers: a key of the rule set's ``peers``. Everything from those MAC addresses is let in.
        is_untagged: it is in no VLAN, so a tag of its own would take the guest into one.
    """

    bridge: str
    groups: list[str]
    macs: list[str]
    ips: list[str]


class _RulesetOptions(TypedDict, total=False):
    peers: dict[str, list[str]]


class Ruleset(_RulesetOptions):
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


def refusal(errors: str) -> str:
    """Return the finding for the errors of ``nft -c``, which may be joined into one line."""
    first = re.search(r"Error: (.*?)(?: \^| \S*Error: |$)", errors)
    return (
        f"nft refuses the rules of security groups ({first[1] if first else errors:.200})."
        f" They need {oldest.NFTABLES} or later, and the kernel's modules for conntrack"
    )
