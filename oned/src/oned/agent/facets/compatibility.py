"""The host interface that asks libvirt whether this host can run a domain, without starting it."""

from __future__ import annotations

from typing import Protocol

from oned.agent.protocol.migration import Candidate
from oned.agent.system import Facet


class Compatibility(Protocol):
    async def objection(self, uuid: str, candidate: Candidate) -> str:
        """Return why this host cannot run the domain, or "" if libvirt names no obstacle.

        Raises ``Failed`` or ``Unavailable`` if the domain's definition cannot be read, or libvirt
        does not answer.
        """


COMPATIBILITY = Facet[Compatibility]("compatibility")
