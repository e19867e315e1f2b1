"""The operations of a storage backend on a host."""

from __future__ import annotations

from typing import Protocol

from oned.agent.protocol import Disk
from oned.agent.storage.content import Content
from oned.agent.storage.guest import Guest


class Volume(Protocol):
    """One disk of a VM. Each method inspects first, so it can be repeated after a crash."""

    async def create(self) -> None:
        """Create an empty volume or clone an image. An existing volume stays as it is."""

    async def open(self, guest: Guest | None) -> Content:
        """Return its data, or raise ``Failed`` if this placement may not change it."""

    async def verify(self) -> None:
        """Raise ``Failed`` if a change of this disk would reach other data."""

    async def set_aside(self) -> None:
        """Rename what an earlier disk with this ID has left, unless a guest uses it."""

    async def delete(self) -> None:
        """Delete the volume and its unfinished copies, but never its image."""


class Store(Protocol):
    """A VM's directory and the files in it. Each method can be repeated after a crash."""

    def path(self, name: str) -> str:
        """The path of a file in the VM's directory."""

    async def claim(self) -> None:
        """Create the VM's directory unless it exists, and activate it."""

    async def require(self) -> None:
        """Raise ``Failed`` unless the directory is this VM's and no later epoch owns it."""

    async def activate(self) -> None:
        """As ``require``, and reject earlier epochs from now on. This cannot be undone."""

    async def create(self, disk: Disk) -> None:
        """Create an empty volume or clone an image. An existing volume stays as it is."""

    async def delete(self, name: str) -> None:
        """Delete a volume and its unfinished copies, but never its image."""

    async def delete_all(self) -> None:
        """Delete the VM's directory. That of another VM stays."""
