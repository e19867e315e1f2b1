"""The source's record of a live migration: empty files in the VM's directory.

They outlive a lost journal. The handover itself is a rename, which works on a full disk.
"""

from __future__ import annotations

from oned.agent.errors import Failed, Stale
from oned.agent.execution.attempt import Attempt
from oned.agent.protocol.migration import Send
from oned.agent.storage import disks

_PREFIX = ".outgoing-"


class Handover:
    """Records the move of a whole VM, or of one ``device``."""

    def __init__(self, attempt: Attempt, work: Send, device: str = "vm") -> None:
        self._attempt = attempt
        self._system = attempt.system
        self._directory = work["machine"]["directory"]
        self._own = f"{_PREFIX}{work['migration']}."
        self.marker = f"{self._directory}/{self._own}{device}.begun"
        self.receipt = f"{self._directory}/{self._own}{device}.moved"

    async def has_begun(self) -> bool:
        return await self._system.exists(self.marker) or await self._system.exists(self.receipt)

    async def begin(self) -> None:
        """Record the beginning, and delete the records of earlier migrations."""
        await self._attempt.check()
        for name in await self._system.names(self._directory):
            if name.startswith(_PREFIX) and not name.startswith(self._own):
                await self._system.remove(f"{self._directory}/{name}")
        await self._system.write(self.marker, b"")
        await self._system.remove(self.receipt)
        await self._system.sync(self._directory)
        try:
            await self._attempt.check()
        except Stale:
            await self._system.remove(self.marker)  # the next leader may begin
            raise

    async def commit(self) -> None:
        """Record the handover durably. virsh's wrapper may be doing the same."""
        try:
            await self._system.rename(self.marker, self.receipt)
        except Failed:
            if not await self._system.exists(self.receipt):
                raise
        await self._system.sync(self._directory)

    async def is_committed(self) -> bool:
        return await disks.is_published(self._system, self.receipt)
