"""The host interface that saves a guest's memory to a file, and restores the guest from it."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet, Lock


class Checkpoints(Protocol):
    """A save or a restore is never cancelled: libvirt might still carry it out."""

    async def save(self, uuid: str, path: str, lock: Lock) -> None:
        """Save a domain's memory to the existing file ``path``, and stop the domain.

        If saving fails, the domain keeps running.
        """

    async def is_complete(self, path: str) -> bool:
        """Whether libvirt has finished writing this existing file."""

    async def restore(self, path: str, lock: Lock) -> None:
        """Start a domain from a file, paused."""

    async def set_clock(self, uuid: str) -> None:
        """Try to set the guest's clock to the host's time.

        Ignore errors, such as no guest agent.
        """


CHECKPOINTS = Facet[Checkpoints]("checkpoints")
