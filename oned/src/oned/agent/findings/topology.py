"""Decides whether a change to a network interface would cut the host itself off.

A *use* is an address or route of the host, as a clause for messages: "eth0 has a route of the host
(default)". ``ports`` are the bridge's current ports.
"""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping

from oned.agent.formats.ip_listing import Device
from oned.agent.protocol.links import Uplink

_IPV6_MIN_MTU = 1280
"""Below this, the kernel removes an interface's IPv6 addresses."""
_LOCAL_KINDS = ("tun", "dummy", "openvswitch")
"""Ports that do not lead to other hosts: taps, placeholders and Open vSwitch's internal ports."""


class Topology:
    """A snapshot of the host's interfaces, and of how they are stacked on each other."""

    def __init__(self, devices: Mapping[str, Device]) -> None:
        self._devices = devices
        self._children: dict[str, list[str]] = {}
        for name, device in devices.items():
            if device.kind != "veth":  # Its "parent" is its peer.
                self._children.setdefault(device.parent, []).append(name)

    def use_of(self, name: str, ports: Collection[str] = ()) -> str:
        """Return a use that depends on the interface or bridge ``name``, or "" if none does.

        The host may also reach a bridge through an internal port, or the peer of a veth port.
        """
        local = [
            device.parent if device.kind == "veth" else port
            for port in ports
            if (device := self._devices.get(port)) and device.kind in (*_LOCAL_KINDS, "veth")
        ]
        return self._first_use([name, *local])

    def refusal(self, bridge: str, ports: Collection[str], uplink: Uplink) -> str:
        """Return why attaching an uplink would cut the host off and what to do, or "" if safe."""
        name = uplink["name"]
        if use := self._use_of_vlan(uplink):
            return f"{use}, whose traffic {name} would take away. Choose another VLAN_ID"
        if name in ports:
            return ""
        if use := self._use_lost_in_a_bridge(name):
            other = "VLAN ID" if uplink["kind"] else "PHYDEV"
            return (
                f"{use}, which would be cut off with {name} in bridge {bridge}. In the host's own"
                " configuration, move it to that bridge, or remove it if it is not needed."
                f" Or set another {other} with `onevnet update`"
            )
        if (outward := self._outward(ports)) and (use := self.use_of(bridge, ports)):
            return (
                f"{use}, which depends on {outward[0]} in bridge {bridge}. Adding {name} could"
                " form a loop, or change the bridge's MAC address or MTU. Change its ports in the"
                " host's own configuration, or give the network another BRIDGE"
            )
        return ""

    def safe_mtu(self, bridge: str, ports: Collection[str], name: str, wanted: int) -> int:
        """Return the MTU nearest to ``wanted`` that keeps the host's own packets passing.

        ``name`` is the bridge or one of its ports. Ports matter because a bridge takes on their
        lowest MTU.
        """
        if name not in self._devices or bridge not in self._devices:
            return wanted
        current = self._devices[name].mtu
        if self.use_of(bridge, ports):
            outward = self._outward(ports)
            limits = [self._devices[port].mtu for port in outward if port in self._devices]
            in_use = min([self._devices[bridge].mtu, *limits]) if outward else _IPV6_MIN_MTU
            wanted = max(wanted, min(current, in_use))
            if name == bridge and wanted > current:
                return max(current, min([wanted, *limits]))
        stacked = [child for child in self._children.get(name, ()) if self.use_of(child)]
        return max([wanted, *(min(current, self._devices[child].mtu) for child in stacked)])

    def _first_use(self, names: Iterable[str]) -> str:
        """Return the first use of these interfaces, or of any that is stacked on them, or ""."""
        queue = list(names)
        for name in queue:
            if device := self._devices.get(name):
                if device.use:
                    return f"{name} has {device.use}"
                above = (device.master, *self._children.get(name, ()))
                queue.extend(upper for upper in above if upper not in queue)
        return ""

    def _use_lost_in_a_bridge(self, name: str) -> str:
        """Return a use that stops working once ``name`` is a port of a bridge, or "".

        VLAN devices on it keep working: the kernel gives them their frames before the bridge.
        """
        if (device := self._devices.get(name)) and device.use:
            return f"{name} has {device.use}"
        children = self._children.get(name, ())
        return self._first_use(child for child in children if not self._devices[child].vlan)

    def _use_of_vlan(self, uplink: Uplink) -> str:
        """Return a use whose frames the uplink's VLAN device would receive once created, or "".

        That is a use of the same VLAN on PHYDEV, or on a bond or bridge that contains PHYDEV.
        """
        if uplink["kind"] != "vlan" or uplink["name"] in self._devices:
            return ""
        vlan = uplink["options"][uplink["options"].index("id") + 1]
        children = []
        name = uplink["phydev"]
        while name in self._devices:
            children += self._children.get(name, [])
            name = self._devices[name].master
        return self._first_use(
            child for child in children if str(self._devices[child].vlan) == vlan
        )

    def _outward(self, ports: Collection[str]) -> list[str]:
        """Return the ports that may lead to other hosts. Open vSwitch's bonds have no interface."""
        return [
            port
            for port in ports
            if not port.startswith("one-")
            and (port not in self._devices or self._devices[port].kind not in _LOCAL_KINDS)
        ]
