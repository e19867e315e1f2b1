"""Checks whether a host can connect the NICs of a virtual network, and describes the problems.

``need`` has the network's settings, and ``Interfaces`` the host's state. ``is_switch`` means Open
vSwitch.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from oned.agent.facets.bridges import Interface
from oned.agent.protocol.checks import NetworkNeed
from oned.agent.protocol.links import ETHERNET_MTU, VXLAN_HEADERS, Uplink

_SWITCH = "ovs-system"
"""The master of all ports of Open vSwitch."""
_NAMED_MAX = 5
_LIST = "To see the interfaces, run on the host: ip link"


class Interfaces(NamedTuple):
    """The interfaces that a network names, each None if it is missing.

    Attributes:
        ports: the bridge's ports that lead to other hosts, by name.
        addressed: has the name of ``phydev`` if the uplink needs an address on it, and it has one.
        refusal: why attaching the uplink would cut the host off, or empty.
    """

    bridge: Interface | None
    phydev: Interface | None
    uplink: Interface | None
    ports: Mapping[str, Interface]
    addressed: frozenset[str]
    refusal: str = ""


def named(ids: Sequence[int]) -> str:
    """Return a label such as ``Networks 1, 2``, which lists five IDs and counts any others."""
    listed = ", ".join(map(str, ids[:_NAMED_MAX]))
    more = len(ids) - _NAMED_MAX
    text = f"Networks {listed}" if len(ids) > 1 else f"Network {listed}"
    return f"{text} and {more} more" if more > 0 else text


def already_a_port(name: str, master: str, bridge: str) -> str:
    """Return the message for an uplink that belongs to ``master``, so cannot join ``bridge``."""
    owner = "Open vSwitch" if master == _SWITCH else master
    return (
        f"{name} is in another bridge than {bridge}, or in a bond: it belongs to {owner}."
        f" Name that bridge as BRIDGE, or that bond as PHYDEV. {_LIST}"
    )


def existing_bridge(need: NetworkNeed, found: Interfaces) -> Iterator[str]:
    """Yield the problems of a bridge that the administrator has to create."""
    if found.bridge is None:
        yield f"bridge {need['bridge']} is missing. Create it in the host's own configuration"
    elif found.bridge.kind == "bridge" and not found.bridge.is_up:
        name = need["bridge"]
        yield f"bridge {name} is down. Run on the host: sudo ip link set dev {name} up"
    else:
        yield from _bridge_mtu(need, found)


def managed_bridge(need: NetworkNeed, found: Interfaces, *, is_switch: bool) -> Iterator[str]:
    """Yield the problems of a bridge that the driver creates if it is missing."""
    name = need["bridge"]
    uplink = need["uplink"]
    if found.bridge and (found.bridge.kind == "bridge") == is_switch:
        kind = "an Open vSwitch bridge" if is_switch else "a Linux bridge"
        yield f"{name} is not {kind}. Set another BRIDGE with `onevnet update`"
    elif uplink and (uplink["kind"] or uplink["name"] not in found.ports):
        yield from _uplink(need, uplink, found)
    elif found.bridge:
        yield from _bridge_mtu(need, found)
    elif need["is_named"]:
        yield (
            f"bridge {name} is missing, and would be created with no connection to other hosts."
            " Create it in the host's own configuration, or set PHYDEV with `onevnet update`"
        )


def changes_links(need: NetworkNeed, found: Interfaces, *, is_switch: bool) -> bool:
    """Return True if booting a guest on this network may have to run ``ip link``.

    That always holds for a VLAN or VXLAN, whose bridge is deleted with its last guest.
    """
    uplink = need["uplink"]
    bridge = found.bridge
    if (uplink and uplink["kind"]) or need["mtu"] > max(bridge.mtu if bridge else 0, ETHERNET_MTU):
        return True
    is_new_port = uplink is not None and uplink["name"] not in found.ports
    if is_switch:
        return is_new_port and found.phydev is not None and not found.phydev.is_up
    return is_new_port or bridge is None or not bridge.is_up


def _uplink(need: NetworkNeed, uplink: Uplink, interfaces: Interfaces) -> Iterator[str]:
    """Yield the problems that keep an uplink from being added to the bridge, or from working."""
    name = uplink["name"]
    phydev = uplink["phydev"]
    device = interfaces.uplink
    if interfaces.phydev is None:
        yield f"PHYDEV {phydev} is missing. {_LIST}"
        return
    master = device.master if device and name not in interfaces.ports else ""
    is_reclaimable = uplink["kind"] and master.startswith(("onebr", _SWITCH))  # from a leftover
    if device and uplink["kind"] not in ("", device.kind):
        yield f"{name} exists, and is not a {uplink['kind']} device. {_LIST}"
    elif master and not is_reclaimable:
        yield already_a_port(name, master, need["bridge"])
    elif interfaces.refusal:
        yield interfaces.refusal
    if uplink["is_routed"] and phydev not in interfaces.addressed:
        yield f"PHYDEV {phydev} has no IP address, which VXLAN_TEP = local_ip needs"
    yield from _mtu(
        need, phydev, interfaces.phydev, VXLAN_HEADERS if uplink["kind"] == "vxlan" else 0
    )


def _bridge_mtu(need: NetworkNeed, interfaces: Interfaces) -> Iterator[str]:
    """Yield a problem for each port whose MTU is too small, or else for the bridge's MTU.

    The agent raises a bridge's MTU only for a network with large frames, and never a port's.
    """
    if of_ports := [
        problem for name, port in interfaces.ports.items() for problem in _mtu(need, name, port, 0)
    ]:
        yield from of_ports
    elif interfaces.bridge and (need["mtu"] <= ETHERNET_MTU or need["backend"] == "dummy"):
        yield from _mtu(need, need["bridge"], interfaces.bridge, 0)


def _mtu(need: NetworkNeed, name: str, device: Interface, overhead: int) -> Iterator[str]:
    """Yield a problem if the network's packets plus ``overhead`` bytes exceed a device's MTU."""
    largest = max(need["guest_mtu"], need["mtu"] if need["mtu"] > ETHERNET_MTU else 0)
    if (wanted := largest + overhead) > device.mtu:
        setting = "MTU" if need["mtu"] > ETHERNET_MTU else "GUEST_MTU"
        yield (
            f"{name} has an MTU of {device.mtu}, but packets of {largest} bytes need {wanted}."
            f" Set the network's {setting} to {device.mtu - overhead}, or raise the MTU on the"
            f" switch and here. Run on the host: sudo ip link set dev {name} mtu {wanted}"
        )
