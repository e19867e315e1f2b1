"""Primitives that talk to the QEMU guest agent."""

from __future__ import annotations

from typing import Protocol

from oned.agent.system import Facet, Lock

REFUSED = "unable to execute QEMU agent command"
"""Part of libvirt's error if the guest agent has refused.

After others, the command may have run.
"""


class GuestAgent(Protocol):
    """Requests are JSON. So are replies, with ``return``, or with libvirt's text as ``error``."""

    async def ask(self, uuid: str, request: str, lock: Lock) -> str:
        """Send a JSON request to a domain's guest agent, and return the reply or error as JSON."""

    async def ask_into(self, uuid: str, request: str, path: str, lock: Lock) -> None:
        """Send a request, and write the reply to ``path`` even if the caller is cancelled or
        killed.
        """


GUEST_AGENT = Facet[GuestAgent]("guest_agent")
