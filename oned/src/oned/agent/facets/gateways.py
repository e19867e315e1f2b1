"""The host interface to the keeper, which runs the host's gateways. A reboot ends them all."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Protocol

from oned.agent.protocol.gateways import Gateway, Status
from oned.agent.system import Facet, Lock


class Gateways(Protocol):
    def statuses(self) -> dict[str, Status]:
        """Return the state of each gateway that the keeper has, by ID. This is cheap."""

    def stored(self, gateway_id: str) -> Gateway | None:
        """Return what the keeper was last given of a gateway, or None if it is to remove that."""

    async def start(self, *, replaces: bool) -> None:
        """Start the keeper unless it runs, or with ``replaces`` unless this version of it runs."""

    async def create_port(self, name: str, mtu: int, lock: Lock) -> None:
        """Create a port that is up. It passes nothing until the keeper takes its other end."""

    async def protect(self, networks: Sequence[str]) -> None:
        """Keep all gateways from reaching these CIDR networks, and this host."""

    async def put(self, gateway: Gateway) -> None:
        """Have the keeper build or update a gateway, whose ports exist."""

    async def remove(self, gateway_id: str) -> None:
        """Have the keeper end a gateway, if it has that. An active one has its peer take over."""

    async def settle(self) -> None:
        """Wait until the keeper has done all that it was given, or raise ``Unavailable``."""


GATEWAYS = Facet[Gateways]("gateways")
