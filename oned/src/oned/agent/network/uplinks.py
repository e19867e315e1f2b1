"""Manages a bridge's uplink to other hosts: PHYDEV itself, or a VLAN or VXLAN device on it."""

from __future__ import annotations

from oned.agent.errors import Failed
from oned.agent.findings import networks
from oned.agent.network.bridge import LinuxBridge
from oned.agent.protocol import Nic
from oned.agent.protocol.links import ETHERNET_MTU, VXLAN_HEADERS, Link, Uplink


def plain(nic: Nic) -> Link:
    """Return default network settings, with PHYDEV as uplink, for a NIC that comes without any."""
    name = nic["phydev"]
    return Link(
        network="",
        version=0,
        uplink=Uplink(name=name, kind="", phydev=name, options=[], is_routed=False),
        mtu=ETHERNET_MTU,
        keeps_bridge=True,
        bridge_options=[],
    )


async def usable_mtu(bridge: LinuxBridge, uplink: Uplink | None, wanted: int) -> int:
    """Return the ``wanted`` MTU, reduced to what the uplink's physical device can carry.

    Raises ``Failed`` if an MTU above Ethernet's default does not fit. The default itself is reduced
    silently, because clients send it without the user asking.
    """
    if uplink is None or not (phydev := await bridge.host.inspect(uplink["phydev"])):
        return wanted
    overhead = VXLAN_HEADERS if uplink["kind"] == "vxlan" else 0
    if wanted > max(phydev.mtu - overhead, ETHERNET_MTU):
        raise Failed(
            f"MTU {wanted} needs an MTU of {wanted + overhead} on PHYDEV {uplink['phydev']},"
            f" which has {phydev.mtu}"
        )
    return min(wanted, phydev.mtu - overhead)


async def check(bridge: LinuxBridge, uplink: Uplink) -> None:
    """Raise ``Failed`` unless the uplink can be attached to the bridge, or already is.

    That includes an uplink that would cut off an address or route of the host. Changes nothing.
    """
    name = uplink["name"]
    advice = "To see the interfaces, run on the host: ip link"
    interface = await bridge.host.inspect(name)
    ports = await bridge.ports()
    is_port = name in ports
    if is_port and not uplink["kind"]:
        return
    if not await bridge.host.inspect(uplink["phydev"]):
        raise Failed(f"PHYDEV {uplink['phydev']} is missing. {advice}")
    if interface and uplink["kind"] not in ("", interface.kind):
        raise Failed(f"{name} exists, and is not a {uplink['kind']} device. {advice}")
    if interface and is_port:
        return
    if interface and interface.master:
        raise Failed(networks.already_a_port(name, interface.master, bridge.name))
    if refusal := (await bridge.topology()).refusal(bridge.name, ports, uplink):
        raise Failed(refusal)


async def attach(bridge: LinuxBridge, uplink: Uplink, mtu: int = 0) -> None:
    """Create the uplink's device if needed, bring it up, and add it to the bridge.

    A VLAN or VXLAN device first gets ``mtu``, if given, because the bridge takes on its MTU.
    """
    name = uplink["name"]
    if uplink["kind"]:
        await bridge.bring_up(uplink["phydev"])
        if not await bridge.host.inspect(name):
            await bridge.host.create_uplink(uplink, bridge.lock)
        if mtu:
            await bridge.set_mtu(name, mtu, may_lower=True)
        await bridge.bring_up(name)
    if name not in await bridge.ports():
        await bridge.bring_up(name)
        await bridge.add(name)


async def detach(bridge: LinuxBridge, uplink: Uplink) -> None:
    """Remove an uplink from the bridge, and delete it if it is an unused VLAN or VXLAN device."""
    name = uplink["name"]
    if name in await bridge.ports():
        await bridge.remove(name)
    interface = await bridge.host.inspect(name)
    is_ours = (
        interface and uplink["kind"] and interface.kind == uplink["kind"] and not interface.master
    )
    if is_ours and not (await bridge.topology()).use_of(name):
        await bridge.host.delete(name, bridge.lock)
