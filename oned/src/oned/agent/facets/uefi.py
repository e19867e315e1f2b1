"""The firmware that libvirt chooses for a domain, and the files in which it keeps its state."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple, Protocol

from oned.agent.system import Facet


class Stray(NamedTuple):
    """A domain's UEFI variables outside its VM's directory.

    Attributes:
        name: the file in that directory that they belong in, if a note names it.
    """

    path: str
    modified_ns: int
    name: str = ""


class Uefi(Protocol):
    async def for_libvirt(self, xml: str) -> str:
        """Return a domain's XML, with its firmware chosen if this host's libvirt is too old to.

        Raises ``Failed`` if it is, and no firmware fits.
        """

    async def variables_template(self, xml: str) -> str:
        """Return the path of the template for a domain's UEFI variables, or "" if unknown."""

    async def strays(self, notes: str) -> dict[str, Stray]:
        """Return the visible variables in libvirt's folder and in ``notes``, by domain name.

        Each file in the directory ``notes`` has a domain's name, and the lines ``name`` and
        ``path``.
        """

    async def update(self, copy: str, source: str) -> None:
        """Replace or create ``copy`` atomically and durably, unless it is newer than ``source``.

        It gets the time of ``source``, so that the clock of a file server does not matter. A
        ``source`` that is still the firmware's template replaces nothing.
        """

    async def newest(self, paths: Sequence[str]) -> str:
        """Return the one of the files that was modified last, or "" if none exists."""


UEFI = Facet[Uefi]("uefi")
