"""Reads and changes Linux bridges, Open vSwitch bridges (switches), and VLAN and VXLAN devices.

A Linux bridge that is ready costs no process and needs no sudo.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from oned.agent.errors import Failed, Unavailable
from oned.agent.facets.bridges import Bridges, Interface
from oned.agent.formats import ip_listing
from oned.agent.formats.ip_listing import Device
from oned.agent.linux import programs
from oned.agent.protocol.links import CLOSED_VLAN, Tags, Uplink
from oned.agent.protocol.requirements import SUDO_IP, SUDO_OVS
from oned.agent.system import Lock

_INTERFACES = Path("/sys/class/net")
_DATAPATHS = frozenset({"ovs-system", "ovs-netdev"})
"""One of these interfaces exists while Open vSwitch has a bridge."""
_IFF_UP = 1
_SECONDS = 30
_SHOWN = 200
"""Characters of a failed command in its error."""
ALLOW_SUDO = SUDO_IP.fix
_ALLOW_SWITCH = SUDO_OVS.fix


def existing() -> list[str]:
    """Return the names of the host's Linux bridges, sorted."""
    return sorted(path.parent.name for path in _INTERFACES.glob("*/bridge"))


def exists(name: str) -> bool:
    """Return True if the host has a network interface of this name, of any kind."""
    return (_INTERFACES / name).exists()


async def require_links() -> None:
    """Raise ``Failed`` unless the agent can run ``ip link`` with sudo."""
    await link(None, "show", "dev", "lo")


async def require_switch() -> None:
    """Raise ``Failed`` unless Open vSwitch runs, and the agent can use ovs-vsctl with sudo."""
    try:
        await vsctl(None, "list-br")
    except Failed as error:
        if "database connection failed" not in str(error):
            raise
        start = "sudo systemctl start openvswitch-switch"
        raise Failed(f"Open vSwitch does not run. Run on the host: {start}") from error


class _Bridges:
    async def inspect(self, name: str) -> Interface | None:
        """Return the state of a network interface, or None if it does not exist."""
        return _inspect(name)

    async def addresses(self, name: str) -> list[str]:
        """Return the host's global IP addresses on an interface."""
        query = ("-json", "address", "show", "dev", name, "scope", "global")
        links = json.loads(await programs.run("ip", *query, seconds=_SECONDS))
        return [info["local"] for link in links for info in link.get("addr_info", ()) if info]

    async def devices(self) -> dict[str, Device]:
        """Return all network interfaces by name, with their place in Open vSwitch if readable."""
        devices = ip_listing.devices(
            await programs.run("ip", "-json", "-details", "address", seconds=_SECONDS),
            await programs.run("ip", "-json", "route", "show", "table", "all", seconds=_SECONDS),
        )
        if devices.keys() & _DATAPATHS:
            with suppress(Failed, Unavailable):  # Only the networks on a switch need its sudo rule.
                await _add_switches(devices)
        return devices

    async def ports(self, bridge: str) -> list[str]:
        """Return the sorted names of a Linux bridge's ports."""
        return sorted(path.name for path in (_INTERFACES / bridge).glob("brif/*"))

    async def create_bridge(self, name: str, lock: Lock) -> None:
        await link(lock, "add", "name", name, "type", "bridge")

    async def create_uplink(self, uplink: Uplink, lock: Lock) -> None:
        """Create the VLAN or VXLAN device that ``uplink`` describes, which connects a bridge to
        other hosts.
        """
        phydev = uplink["phydev"]
        if uplink["kind"] == "vlan":
            device = ["link", phydev, "type", "vlan"]
        elif not uplink["is_routed"]:
            device = ["type", "vxlan", "dev", phydev]
        elif addresses := await self.addresses(phydev):
            device = ["type", "vxlan", "local", addresses[0]]
        else:
            raise Failed(f"PHYDEV {phydev} has no IP address, which VXLAN_TEP = local_ip needs")
        await link(lock, "add", "name", uplink["name"], *device, *uplink["options"])

    async def set_master(self, name: str, bridge: str, lock: Lock) -> None:
        """Add an interface to a Linux bridge, or remove it from its bridge if ``bridge`` is ""."""
        await link(lock, "set", "dev", name, *(("master", bridge) if bridge else ("nomaster",)))

    async def set_up(self, name: str, lock: Lock) -> None:
        """Bring a network interface up."""
        await link(lock, "set", "dev", name, "up")

    async def set_mtu(self, name: str, mtu: int, lock: Lock) -> None:
        await link(lock, "set", "dev", name, "mtu", str(mtu))

    async def delete(self, name: str, lock: Lock) -> None:
        """Delete a network interface, such as a Linux bridge or a VLAN device."""
        await link(lock, "delete", "dev", name)

    async def switch_ports(self, bridge: str) -> list[str]:
        return (await vsctl(None, "list-ports", bridge)).split()

    async def create_switch(self, name: str, options: Sequence[str], lock: Lock) -> None:
        settings = ("--", "set", "Bridge", name, *options) if options else ()
        await vsctl(lock, "--may-exist", "add-br", name, *settings)

    async def delete_switch(self, name: str, lock: Lock) -> None:
        await vsctl(lock, "--if-exists", "del-br", name)

    async def add_port(self, bridge: str, name: str, lock: Lock) -> None:
        """Add a port to a switch. Raise ``Failed`` if it is a port of another one."""
        await vsctl(lock, "--may-exist", "add-port", bridge, name)

    async def reserve_port(self, bridge: str, tap: str, lock: Lock) -> None:
        """Add a port named ``tap`` to a switch before that tap device exists.

        The port passes no traffic.

        An existing port is left as it is.
        """
        closed = f"trunks={CLOSED_VLAN}", "vlan_mode=trunk"
        await vsctl(lock, "--may-exist", "add-port", bridge, tap, *closed)

    async def remove_port(self, name: str, lock: Lock) -> None:
        """Remove a port from its switch, if it exists."""
        await vsctl(lock, "--if-exists", "del-port", name)

    async def tag_port(self, name: str, tags: Tags, lock: Lock) -> None:
        """Replace all VLAN settings of a switch port atomically, if the port exists.

        For QinQ, this also sets Open vSwitch's global ``vlan-limit`` to 2.
        """
        columns = {"tag": tags["vlan"] or "", "trunks": tags["trunks"], "cvlans": tags["inner"]}
        words = [f"{column}=[{value}]" for column, value in columns.items()]
        if tags["inner"]:
            words += ["vlan_mode=dot1q-tunnel", f"other_config:qinq-ethtype={tags['outer_type']}"]
            words += ["--", "set", "Open_vSwitch", ".", "other_config:vlan-limit=2"]
        elif tags["vlan"]:
            words.append("vlan_mode=native-untagged" if tags["trunks"] else "vlan_mode=access")
        else:
            words.append("vlan_mode=trunk")
        await vsctl(lock, "--if-exists", "set", "Port", name, *words)


def facet() -> Bridges:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _Bridges()


async def _add_switches(devices: dict[str, Device]) -> None:
    """Make each switch the master of its interfaces in ``devices``, which the kernel does not show.

    A tagged port that the host uses becomes a VLAN device on the switch.
    """
    for switch in (await vsctl(None, "--real", "list-br")).split():
        for name in devices.keys() & (await vsctl(None, "list-ifaces", switch)).split():
            device = devices[name]._replace(master=switch)
            if device.use:
                tag = (await vsctl(None, "--if-exists", "get", "Port", name, "tag")).strip()
                if tag.isdigit():
                    device = device._replace(parent=switch, vlan=int(tag))
            devices[name] = device


def _inspect(name: str) -> Interface | None:
    """Read an interface's state from sysfs; None if missing. An invalid name raises ``Failed``."""
    if not re.fullmatch(r"\w[\w.-]{0,14}", name, re.ASCII):
        raise Failed(f"{name!r} is not a valid name for a network interface")
    path = _INTERFACES / name
    try:
        kind = re.search(r"^DEVTYPE=(.*)", (path / "uevent").read_text(), re.MULTILINE)
        master = (path / "master").resolve().name if (path / "master").exists() else ""
        mtu, flags = (int((path / file).read_text(), 0) for file in ("mtu", "flags"))
    except OSError:
        return None
    return Interface(kind[1] if kind else "", master, mtu, bool(flags & _IFF_UP))


async def link(lock: Lock | None, *arguments: str) -> None:
    """Run ``ip link`` with sudo."""
    await _sudo(lock, ALLOW_SUDO, "ip", "link", *arguments)


async def vsctl(lock: Lock | None, *arguments: str) -> str:
    """Run ovs-vsctl with sudo, and return its output."""
    programs.find("ovs-vsctl")
    return await _sudo(lock, _ALLOW_SWITCH, "ovs-vsctl", "-t", "20", "--", *arguments)


async def _sudo(lock: Lock | None, rule: str, *command: str) -> str:
    """Run a command with sudo, and return its output or raise ``Failed``.

    If sudo refuses, the error suggests ``rule``, the shell command that adds the missing
    permission.
    """
    try:
        return await programs.run("sudo", "-n", *command, lock=lock, seconds=_SECONDS)
    except programs.ProgramFailed as error:
        advice = f". To allow it, run on the host: {rule}" if "sudo" in str(error) else ""
        raise Failed(f"sudo {' '.join(command)[:_SHOWN]} failed: {error}{advice}") from error
