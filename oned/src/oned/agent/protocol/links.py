"""The parts of an order that say how a NIC is connected."""

from __future__ import annotations

from typing import Literal, TypedDict

ETHERNET_MTU = 1500
CLOSED_VLAN = 4095
"""The only VLAN of a filtered tap on Open vSwitch. 802.1Q reserves it, so no network has it."""
VXLAN_HEADERS = 50


class Uplink(TypedDict):
    """The port that leads to other hosts. Without a ``kind`` it is ``phydev`` itself.

    Attributes:
        options: for ``ip link add``, after the type.
        is_routed: a VXLAN has the address of ``phydev``, but is not bound to that interface.
    """

    name: str
    kind: Literal["", "vlan", "vxlan"]
    phydev: str
    options: list[str]
    is_routed: bool


class Link(TypedDict):
    """The settings that the NICs of a network share on a bridge. A higher ``version`` wins."""

    network: str
    version: int
    uplink: Uplink | None
    mtu: int
    keeps_bridge: bool
    bridge_options: list[str]


class Tags(TypedDict):
    """The VLANs of an Open vSwitch port; 0 or empty if it has none. ``inner`` is for QinQ.

    In ``trunks``, 0 stands for untagged frames. A port with neither setting passes all VLANs.
    """

    vlan: int
    trunks: str
    inner: str
    outer_type: str


def switch_port(tap: str) -> str:
    """Return the name of the Open vSwitch patch port that carries a filtered tap's VLANs."""
    return f"{tap}+net"


def filter_port(tap: str) -> str:
    """Return the name of the guest-side Open vSwitch patch port, the peer of ``switch_port``."""
    return f"{tap}+vm"
