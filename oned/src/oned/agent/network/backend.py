"""The steps of a network backend."""

from __future__ import annotations

from oned.agent.protocol import Nic
from oned.agent.system import System


class Backend:
    """Leaves the network to the administrator. Subclasses override the steps that they need.

    Each step may be repeated, and ``clean`` may run without the others.
    """

    async def before(self, system: System, nic: Nic) -> None:
        """Prepare the host, before libvirt creates the tap."""

    async def after(self, system: System, nic: Nic) -> None:
        """Configure the tap, which exists now."""

    async def clean(self, system: System, nic: Nic) -> None:
        """Remove what only this NIC needed. Its tap is gone."""
