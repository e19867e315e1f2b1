"""Enforces security groups on Open vSwitch, with OpenFlow flows that ``ovs-ofctl`` loads.

It puts a pair of patch ports between each filtered tap and its switch. Flows are lost when
ovs-vswitchd stops, but its database persists. There a filtered tap has only a VLAN that no network
uses, so a restart cuts its guest off instead of leaving it unfiltered.
"""

from __future__ import annotations

import hashlib
import re
import time
from collections.abc import Mapping
from contextlib import suppress
from functools import cache
from pathlib import Path

from oned.agent.errors import Failed
from oned.agent.facets.packet_filter import PacketFilter
from oned.agent.facets.switch_filter import SwitchFilters
from oned.agent.formats import openflow
from oned.agent.linux import bridges, programs
from oned.agent.linux.switch_ports import Ports
from oned.agent.protocol.requirements import SUDO_OFCTL
from oned.agent.protocol.rulesets import Ruleset
from oned.agent.system import Lock

ALLOW_SUDO = SUDO_OFCTL.fix
_SECONDS = 60
_SOCKETS = Path("/run/openvswitch")
_COOKIE, _COOKIE_MASK = "0x4f6e5a", "0xffffff0000000000"
"""The first bits of our flows' cookie. The others are a digest of all of them."""
_OF_OPENNEBULA = re.compile(
    r"cookie=0x0,.* priority=100,in_port=(\d+) actions=note:[\da-f.]+,resubmit\(,10\)"
)


class _Flows:
    """Changes only the flows that have our cookie, and those of OpenNebula that they replace."""

    def __init__(self, bridge: str) -> None:
        self._bridge = bridge
        self._rendered: tuple[object, list[str]] = None, []
        self._seen: tuple[object, float] = None, 0.0

    async def load(
        self, ruleset: Ruleset, _zones: Mapping[str, int], lock: Lock, max_age_seconds: float = 0
    ) -> None:
        """Apply a rule set to the bridge, or raise ``Failed``. Do nothing if the bridge is gone.

        Unchanged flows that were verified within ``max_age_seconds`` are not checked again.
        """
        try:
            if await _is_switch(self._bridge):
                await self._converge(ruleset, lock, max_age_seconds)
        except Failed as error:
            if await _is_switch(self._bridge):  # or its last guest has just left
                raise Failed(
                    f"Cannot load the firewall rules of {self._bridge}: {error}"
                ) from error

    async def _converge(self, ruleset: Ruleset, lock: Lock, max_age_seconds: float) -> None:
        """Make the bridge's flows and patch ports match a rule set, replacing OpenNebula's flows.

        This is skipped if it was done within ``max_age_seconds``, and nothing has changed since.
        Flows come before ports: if they cannot be loaded, a running guest stays as it is.
        """
        ports = await Ports.read(self._bridge)
        numbers = ports.numbers(ruleset["ports"])
        wanted = ruleset, numbers, ports.host_macs()
        if self._rendered[0] != wanted:
            self._rendered = wanted, openflow.render(*wanted)
        changes = ports.changes(numbers)
        seen, seen_at = self._seen
        state = wanted, _starts()
        if not changes and seen == state and time.monotonic() - seen_at < max_age_seconds:
            return
        await self._replace(self._rendered[1], lock)
        if changes:
            for tap in numbers.keys() - ports.patched():  # Another guest may have had the zone.
                await self._ofctl(lock, "ct-flush-zone", str(numbers[tap]))
            await bridges.vsctl(lock, *changes)
            ports = await Ports.read(self._bridge)
            ports.check(numbers)
        await self._remove_opennebulas(ports.on_switch(), lock)
        self._seen = state, time.monotonic()

    async def _replace(self, flows: list[str], lock: Lock) -> None:
        """Replace all our flows on the bridge atomically, unless these are already loaded."""
        cookie = _COOKIE + hashlib.sha256("\n".join(flows).encode()).hexdigest()[:10]
        if flows:
            summary = await self._ofctl(lock, "dump-aggregate", f"cookie={cookie}/-1")
            if f"flow_count={len(flows)}" in summary.split():
                return
        lines = [f"delete cookie={_COOKIE}{'0' * 10}/{_COOKIE_MASK}"]
        await self._change([*lines, *(f"add cookie={cookie},{it}" for it in flows)], lock)

    async def _remove_opennebulas(self, numbers: set[int], lock: Lock) -> None:
        """Delete the flows that OpenNebula installed for the OpenFlow ports ``numbers``.

        Those flows would allow only the addresses that a NIC had under OpenNebula.
        """
        flows = await self._ofctl(lock, "dump-flows", "table=0,cookie=0/-1") if numbers else ""
        lines = []
        for number in sorted(numbers.intersection(map(int, _OF_OPENNEBULA.findall(flows)))):
            own = f"cookie=0/-1,in_port={number}"
            lines += [f"delete table={table},{own}" for table in (10, 20)]
            lines.append(f"delete_strict table=0,priority=100,{own}")
        if lines:
            await self._change(lines, lock)

    async def _change(self, lines: list[str], lock: Lock) -> None:
        """Apply these additions and deletions of flows in one atomic bundle."""
        await self._ofctl(lock, "add-flows", "-", "--bundle", text="\n".join(lines))

    async def _ofctl(self, lock: Lock, verb: str, *arguments: str, text: str = "") -> str:
        """Run an ovs-ofctl command on this bridge with ``text`` as input, and return its output."""
        options = "--no-names", f"--timeout={_SECONDS - 5}", "--protocols=OpenFlow13,OpenFlow14"
        return await _sudo(lock, verb, *options, verb, self._bridge, *arguments, text=text)

    def has_tap(self, name: str) -> bool:
        """Return True if a tap device of this name exists on the host."""
        return bridges.exists(name)


async def require() -> None:
    """Raise ``Failed`` unless the agent can run ovs-ofctl with sudo."""
    await _sudo(None, "--version", "--version")


async def _sudo(lock: Lock | None, verb: str, *arguments: str, text: str = "") -> str:
    """Run ovs-ofctl with sudo, and return its output. ``verb`` is only for the error message."""
    command = "sudo", "-n", programs.find("ovs-ofctl"), *arguments
    try:
        return await programs.run(*command, text=text, lock=lock, seconds=_SECONDS)
    except programs.ProgramFailed as error:
        advice = f". To allow it, run on the host: {ALLOW_SUDO}" if "sudo" in str(error) else ""
        raise Failed(f"sudo ovs-ofctl {verb} failed: {error}{advice}") from error


async def _is_switch(name: str) -> bool:
    """Return True if the interface exists and is not a Linux bridge."""
    interface = await bridges.facet().inspect(name)
    return interface is not None and interface.kind != "bridge"


def _starts() -> set[str]:
    """Return the name and ctime of each bridge's OpenFlow socket, to detect restarts.

    ovs-vswitchd creates the socket together with the bridge.
    """
    starts = set()
    with suppress(OSError):
        for path in _SOCKETS.glob("*.mgmt"):
            starts.add(f"{path.name} {path.stat().st_ctime_ns}")
    return starts


class _SwitchFilters:
    starts = staticmethod(_starts)

    def __init__(self) -> None:
        self._bridges: dict[str, _Flows] = {}

    def of(self, bridge: str) -> PacketFilter:
        """Return a bridge's cached filter, and drop those of bridges that no longer exist."""
        self._bridges = {
            name: flows for name, flows in self._bridges.items() if bridges.exists(name)
        }
        return self._bridges.setdefault(bridge, _Flows(bridge))

    async def release(self, bridge: str, tap: str, lock: Lock) -> None:
        """Stop filtering a tap, by deleting its patch ports from ``bridge``, if it has any.

        If the tap device is gone, its own port is deleted too. No flows are loaded, so this works
        even if loading them fails.
        """
        if await _is_switch(bridge) and (changes := (await Ports.read(bridge)).release(tap)):
            await bridges.vsctl(lock, *changes)


@cache
def facet() -> SwitchFilters:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _SwitchFilters()
