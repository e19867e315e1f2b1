"""The network backends: the steps around the creation and removal of a NIC's tap device.

``Backend`` changes nothing, ``Bridged`` manages a bridge, and ``Switched`` adds the steps for Open
vSwitch. A *filtered* NIC has firewall rules.
"""

from __future__ import annotations

from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress

from oned.agent import files
from oned.agent.errors import Failed
from oned.agent.facets.bridges import BRIDGES
from oned.agent.findings import networks
from oned.agent.network import firewall, uplinks
from oned.agent.network.actor import Actor
from oned.agent.network.bridge import LinuxBridge, OpenVSwitch
from oned.agent.network.diagnosis import Survey
from oned.agent.network.segment import Segment, directory
from oned.agent.protocol import Nic
from oned.agent.protocol.checks import NetworkNeed
from oned.agent.protocol.links import Uplink


class Backend:
    """Leaves the network to the administrator. Subclasses override the steps that they need.

    Each step may be repeated, and ``clean`` may run without the others.
    """

    async def before(self, attempt: Actor, nic: Nic, former: Uplink | None = None) -> None:  # noqa: ARG002
        """Prepare the host before libvirt creates the NIC's tap.

        When a network's settings are updated, ``former`` is its previous uplink. The base class
        only raises ``Failed`` if the NIC is filtered, and nftables would not see its frames.
        """
        if nic.get("is_filtered"):
            bridge = await attempt.system.facet(BRIDGES).inspect(nic["bridge"])
            if bridge and bridge.kind != "bridge":
                raise Failed(_cannot_filter(nic["bridge"]))

    async def after(self, attempt: Actor, nic: Nic) -> None:
        """Configure the NIC's tap after libvirt has created it. The base class does nothing."""

    async def clean(self, attempt: Actor, nic: Nic) -> None:
        """Remove the host's setup that only this NIC needed, once its tap is gone.

        The base class does nothing.
        """

    async def diagnose(self, survey: Survey, need: NetworkNeed) -> list[str]:
        """Return a message for each problem with a network's bridge or the host's firewall.

        Change nothing.
        """
        interfaces = await survey.interfaces(need)
        is_linux = interfaces.bridge is not None and interfaces.bridge.kind == "bridge"
        is_unfit = need["is_filtered"] and interfaces.bridge is not None and not is_linux
        return [
            *networks.existing_bridge(need, interfaces),
            *([_cannot_filter(need["bridge"])] if is_unfit else []),
            *await survey.tools([LinuxBridge.FILTER] if need["is_filtered"] else []),
            *await survey.blocked(need, is_switch=not is_linux),
        ]


def _cannot_filter(bridge: str) -> str:
    """Return the message that the driver ``dummy`` cannot enforce security groups on a bridge."""
    return (
        f"{bridge} is not a Linux bridge, so security groups cannot apply. Use the driver ovswitch,"
        " or set BRIDGE_FILTERING = NO with `onevnet update`"
    )


class Bridged(Backend):
    """Creates a bridge of one kind, and connects it to the NIC's uplink."""

    def __init__(self, kind: type[LinuxBridge]) -> None:
        self._kind = kind

    async def before(self, attempt: Actor, nic: Nic, former: Uplink | None = None) -> None:
        """Create the NIC's bridge and attach its uplink, replacing the ``former`` one if needed."""
        if "link" not in nic and not nic["phydev"]:
            await self._kind(attempt, nic["bridge"], attempt.lock).create(())
            return
        async with self._segment(attempt, nic) as segment:
            await segment.connect(nic.get("link") or uplinks.plain(nic), nic["tap"], former)

    async def after(self, attempt: Actor, nic: Nic) -> None:
        """Set the VLAN tags and MTU of the NIC's tap, if the order has its network's settings."""
        if "link" in nic:
            async with self._segment(attempt, nic) as segment:
                await segment.configure(nic)

    async def clean(self, attempt: Actor, nic: Nic) -> None:
        """Delete the NIC's bridge and its VLAN or VXLAN device, if the bridge is now unused and no
        network keeps it.

        ``Failed`` is not raised, but only reported as a line of progress.
        """
        if "link" in nic:
            try:
                async with self._segment(attempt, nic) as segment:
                    await segment.leave(nic["tap"])
            except Failed as error:  # A leftover bridge must not keep a VM from stopping.
                await attempt.say(f"{nic['bridge']} was not cleaned up: {error}")

    async def diagnose(self, survey: Survey, need: NetworkNeed) -> list[str]:
        """Return the problems with a network's bridge, uplink, programs and the host's firewall."""
        is_switch = self._kind.IS_SWITCH
        if is_switch and (findings := await survey.tools(["ovs-vsctl"])):
            return findings
        interfaces = await survey.interfaces(need, is_switch=is_switch)
        tools = ["ip"] if networks.changes_links(need, interfaces, is_switch=is_switch) else []
        if need["is_filtered"]:
            tools.append(self._kind.FILTER)
        return [
            *networks.managed_bridge(need, interfaces, is_switch=is_switch),
            *await survey.tools(tools),
            *await survey.blocked(need, is_switch=is_switch),
        ]

    @asynccontextmanager
    async def _segment(self, attempt: Actor, nic: Nic) -> AsyncIterator[Segment]:
        """Lock the host's bridges, and yield the NIC's bridge with its stored settings.

        One lock covers all bridges, because an uplink may move between two.
        """
        await attempt.system.make_directory(directory(attempt))
        async with files.locked(attempt.system, f"{directory(attempt)}.lock") as lock:
            await attempt.check()
            yield await Segment.load(self._kind(attempt, nic["bridge"], lock))


class Switched(Bridged):
    """The backend for Open vSwitch.

    Flows name a port by its number, so a filtered NIC gets its port before it has a tap.
    """

    def __init__(self) -> None:
        super().__init__(OpenVSwitch)

    async def before(self, attempt: Actor, nic: Nic, former: Uplink | None = None) -> None:
        """Prepare the bridge. For a filtered NIC without a tap, also add its port and rules."""
        await super().before(attempt, nic, former)
        if await self._has_only_a_port(attempt, nic):
            host = attempt.system.facet(BRIDGES)
            await host.reserve_port(nic["bridge"], nic["tap"], attempt.lock)
            await firewall.require(attempt.system, [nic])
            async with self._segment(attempt, nic) as segment:
                await segment.tag(nic)

    async def clean(self, attempt: Actor, nic: Nic) -> None:
        """Try to remove the port of a filtered NIC whose tap is gone, then clean up the bridge.

        The filter later removes the patch ports of such a tap, and its own port if that remains.
        """
        if await self._has_only_a_port(attempt, nic):
            await attempt.check()
            with suppress(Failed):  # The filter also removes the port, with its rules.
                await attempt.system.facet(BRIDGES).remove_port(nic["tap"], attempt.lock)
        await super().clean(attempt, nic)

    async def _has_only_a_port(self, attempt: Actor, nic: Nic) -> bool:
        """Return True if the NIC is filtered, and no device has its tap's name.

        After a restore of the zone, an existing tap of this name may be another tenant's.
        """
        host = attempt.system.facet(BRIDGES)
        return nic.get("is_filtered", False) and not await host.inspect(nic["tap"])
