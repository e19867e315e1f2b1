"""Primitives that talk to the QEMU guest agent."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet, Lock

REFUSED = "unable to execute QEMU agent command"
"""In libvirt's error if the guest agent itself has refused. After others, the outcome is open."""


class GuestAgent(Protocol):
    """Requests are JSON. So are replies, with ``return``, or with libvirt's text as ``error``."""

    async def ask(self, uuid: str, request: str, lock: Lock) -> str: ...

    async def ask_into(self, uuid: str, request: str, path: str, lock: Lock) -> None:
        """Write the reply to a file, even if the caller is cancelled or killed."""


GUEST_AGENT = Facet[GuestAgent]("guest_agent")
