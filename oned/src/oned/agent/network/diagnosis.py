"""Gathers the facts with which network backends check a host."""

from __future__ import annotations

from collections.abc import Sequence
from contextlib import suppress

from oned.agent.errors import Failed, Unavailable
from oned.agent.facets.bridges import BRIDGES
from oned.agent.facets.health import HEALTH, Firewall
from oned.agent.findings import firewalls
from oned.agent.findings.networks import Interfaces
from oned.agent.findings.topology import Topology
from oned.agent.protocol.checks import NetworkNeed
from oned.agent.system import System

_TAPS = ("one-", "vnet")


class Survey:
    """Serves one check, and runs each program once, however many networks need it."""

    def __init__(self, system: System) -> None:
        self.skipped: list[str] = []
        self._host = system.facet(BRIDGES)
        self._health = system.facet(HEALTH)
        self._tools: dict[str, list[str]] = {}
        self._addressed: dict[str, bool] = {}
        self._switches: dict[str, list[str]] = {}
        self._firewall: Firewall | None = None
        self._topology: Topology | None = None

    async def tools(self, programs: Sequence[str]) -> list[str]:
        """Return an error message for each of ``programs`` that the agent cannot use as root.

        Each program is tested once, and the result is cached.
        """
        for program in programs:
            if program not in self._tools:
                self._tools[program] = []
                try:
                    if unchecked := await self._health.require_tool(program):
                        self.skipped.append(unchecked)
                except (Failed, Unavailable) as error:
                    self._tools[program] = [str(error)]
        return [finding for it in programs for finding in self._tools[it]]

    async def blocked(self, need: NetworkNeed, *, is_switch: bool = False) -> list[str]:
        """Return messages if the host's firewall drops a network's bridged or VXLAN packets.

        There are none if the agent may not read the firewall.
        """
        if self._firewall is None:
            self._firewall = Firewall({}, frozenset())
            with suppress(Failed, Unavailable):  # ``tools`` says so, where a network needs nft.
                self._firewall = await self._health.firewall()
        findings = [] if is_switch else firewalls.bridge(self._firewall, need["bridge"])
        if (uplink := need["uplink"]) and uplink["kind"] == "vxlan":
            findings += firewalls.vxlan(self._firewall, uplink)
        return findings

    async def interfaces(self, need: NetworkNeed, *, is_switch: bool = False) -> Interfaces:
        """Return the state of a network's bridge, its ports except taps, and its physical and
        VLAN devices.
        """
        inspect = self._host.inspect
        uplink = need["uplink"]
        bridge = await inspect(need["bridge"])
        names = await self._ports(need["bridge"], is_switch=is_switch) if bridge else []
        ports = {
            name: port
            for name in names
            if not name.startswith(_TAPS) and (port := await inspect(name))
        }
        if uplink is None:
            return Interfaces(bridge, None, None, ports, frozenset())
        phydev = await inspect(uplink["phydev"])
        device = await inspect(uplink["name"])
        if is_switch and uplink["name"] in names and bridge:  # A bond has no interface.
            ports.setdefault(uplink["name"], bridge)
        asked = [uplink["phydev"]] if phydev and uplink["is_routed"] else []
        addressed = frozenset([name for name in asked if await self._has_address(name)])
        self._topology = self._topology or Topology(await self._host.devices())
        refusal = self._topology.refusal(need["bridge"], names, uplink)
        return Interfaces(bridge, phydev, device, ports, addressed, refusal)

    async def _ports(self, bridge: str, *, is_switch: bool) -> list[str]:
        """Return the names of a bridge's ports. Those of Open vSwitch are cached."""
        if not is_switch:
            return await self._host.ports(bridge)
        if bridge not in self._switches:
            self._switches[bridge] = []
            with suppress(Failed):  # It is another kind of interface.
                self._switches[bridge] = await self._host.switch_ports(bridge)
        return self._switches[bridge]

    async def _has_address(self, name: str) -> bool:
        """Return True if the host has a global IP address on an interface. This is cached."""
        if name not in self._addressed:
            self._addressed[name] = bool(await self._host.addresses(name))
        return self._addressed[name]
