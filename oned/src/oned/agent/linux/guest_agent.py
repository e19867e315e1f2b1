"""Sends requests to the QEMU guest agent, through the script ``libvirt_api``.

virsh would show a user's command and input in the host's process list.
"""

from __future__ import annotations

import os
import sys
from typing import Any

from oned.agent.errors import Unavailable
from oned.agent.facets.guest_agent import GuestAgent
from oned.agent.linux import files, libvirt_api, programs
from oned.agent.system import Lock


class _GuestAgent:
    async def ask(self, uuid: str, request: str, lock: Lock) -> str:
        """Send a JSON request to a domain's guest agent, and return the reply or error as JSON."""
        return await _run(uuid, text=request, lock=lock)

    async def ask_into(self, uuid: str, request: str, path: str, lock: Lock) -> None:
        """Send a request, and write the reply to ``path`` even if the caller is cancelled or
        killed.
        """
        flags = os.O_WRONLY | os.O_CREAT | os.O_TRUNC | os.O_NOFOLLOW
        descriptor = await files.in_thread(os.open, path, flags, 0o600)
        try:
            await _run(uuid, text=request, lock=lock, stdout=descriptor)
        finally:
            os.close(descriptor)


def facet() -> GuestAgent:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _GuestAgent()


async def _run(uuid: str, **options: Any) -> str:
    """Run the script for a domain, and return its output. Raise ``Unavailable`` if it fails."""
    try:
        return await programs.run(
            sys.executable, "-IS", libvirt_api.__file__, uuid, outlives_agent=True, **options
        )
    except programs.ProgramFailed as error:
        raise Unavailable(f"libvirt does not answer: {error}") from error
