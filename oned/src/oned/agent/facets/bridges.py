"""The host interface for Linux bridges, Open vSwitch bridges (switches) and their uplinks."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from oned.agent.formats.ip_listing import Device
from oned.agent.protocol.links import Tags, Uplink
from oned.agent.system import Facet, Lock


class Interface(NamedTuple):
    """A network interface.

    ``kind`` is the kernel's device type, such as ``bridge``. ``master`` is the device that it is a
    port of, or empty.
    """

    kind: str
    master: str
    mtu: int
    is_up: bool


class Bridges(Protocol):
    """Reads and changes network interfaces. Reading needs no sudo, except from Open vSwitch."""

    async def inspect(self, name: str) -> Interface | None:
        """Return the state of a network interface, or None if it does not exist."""

    async def addresses(self, name: str) -> list[str]:
        """Return the host's global IP addresses on an interface."""

    async def devices(self) -> dict[str, Device]:
        """Return all network interfaces by name. Unlike ``inspect``, this runs programs."""

    async def ports(self, bridge: str) -> list[str]:
        """Return the names of a Linux bridge's ports."""

    async def create_bridge(self, name: str, lock: Lock) -> None: ...

    async def create_uplink(self, uplink: Uplink, lock: Lock) -> None:
        """Create the VLAN or VXLAN device of an uplink."""

    async def set_master(self, name: str, bridge: str, lock: Lock) -> None:
        """Add an interface to a Linux bridge, or remove it from its bridge if ``bridge`` is ""."""

    async def set_up(self, name: str, lock: Lock) -> None:
        """Bring a network interface up."""

    async def set_mtu(self, name: str, mtu: int, lock: Lock) -> None: ...

    async def delete(self, name: str, lock: Lock) -> None:
        """Delete a network interface, such as a Linux bridge or a VLAN device."""

    # Open vSwitch. Each change may be repeated.

    async def switch_ports(self, bridge: str) -> list[str]:
        """Return the names of a switch's ports."""

    async def create_switch(self, name: str, options: Sequence[str], lock: Lock) -> None: ...

    async def delete_switch(self, name: str, lock: Lock) -> None: ...

    async def add_port(self, bridge: str, name: str, lock: Lock) -> None:
        """Add a port to a switch. Raise ``Failed`` if it is a port of another one."""

    async def reserve_port(self, bridge: str, tap: str, lock: Lock) -> None:
        """Add a port named ``tap`` to a switch before that tap device exists.

        The port passes no traffic.

        An existing port is left as it is.
        """

    async def remove_port(self, name: str, lock: Lock) -> None:
        """Remove a port from its switch, if it exists."""

    async def tag_port(self, name: str, tags: Tags, lock: Lock) -> None:
        """Replace all VLAN settings of a switch port atomically."""


BRIDGES = Facet[Bridges]("bridges")
