"""Primitives for bridges, their uplinks and Open vSwitch."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from oned.agent.protocol.links import Tags, Uplink
from oned.agent.system import Facet, Lock


class Interface(NamedTuple):
    """``kind`` is the kernel's device type, such as ``bridge``; ``master`` may be empty."""

    kind: str
    master: str
    mtu: int
    is_up: bool


class Bridges(Protocol):
    """Reading needs no sudo, except from Open vSwitch."""

    async def inspect(self, name: str) -> Interface | None: ...

    async def addresses(self, name: str) -> list[str]:
        """The host's global IP addresses on an interface."""

    async def ports(self, bridge: str) -> list[str]: ...

    async def create_bridge(self, name: str, lock: Lock) -> None: ...

    async def create_uplink(self, uplink: Uplink, lock: Lock) -> None: ...

    async def set_master(self, name: str, bridge: str, lock: Lock) -> None:
        """An empty ``bridge`` takes the interface out of its bridge."""

    async def set_up(self, name: str, lock: Lock) -> None: ...

    async def set_mtu(self, name: str, mtu: int, lock: Lock) -> None: ...

    async def delete(self, name: str, lock: Lock) -> None: ...

    # Open vSwitch. Each change may be repeated.

    async def switch_ports(self, bridge: str) -> list[str]: ...

    async def create_switch(self, name: str, options: Sequence[str], lock: Lock) -> None: ...

    async def delete_switch(self, name: str, lock: Lock) -> None: ...

    async def add_port(self, bridge: str, name: str, lock: Lock) -> None:
        """Fails if it is a port of another bridge."""

    async def reserve_port(self, bridge: str, tap: str, lock: Lock) -> None:
        """Add a port that passes nothing, unless it exists. libvirt's tap then takes it over."""

    async def remove_port(self, name: str, lock: Lock) -> None: ...

    async def tag_port(self, name: str, tags: Tags, lock: Lock) -> None:
        """Replace all its tags at once."""


BRIDGES = Facet[Bridges]("bridges")
