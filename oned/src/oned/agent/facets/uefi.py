"""The firmware that libvirt chooses for a domain."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet


class Uefi(Protocol):
    async def variables_template(self, xml: str) -> str:
        """The file with the first UEFI variables of this domain; empty if it is not known."""


UEFI = Facet[Uefi]("uefi")
