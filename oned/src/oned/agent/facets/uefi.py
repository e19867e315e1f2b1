"""The firmware that libvirt chooses for a domain."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet


class Uefi(Protocol):
    async def for_libvirt(self, xml: str) -> str:
        """Return a domain's XML, with its firmware chosen if this host's libvirt is too old to.

        Raises ``Failed`` if it is, and no firmware fits.
        """

    async def variables_template(self, xml: str) -> str:
        """Return the path of the template for a domain's UEFI variables, or "" if unknown."""


UEFI = Facet[Uefi]("uefi")
