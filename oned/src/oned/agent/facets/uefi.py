"""The firmware that libvirt chooses for a domain."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet


class Uefi(Protocol):
    async def variables_template(self, xml: str) -> str:
        """Return the path of the template for a domain's UEFI variables, or "" if unknown."""


UEFI = Facet[Uefi]("uefi")
