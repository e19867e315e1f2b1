"""The source host's record of a live migration: empty files in the VM's directory.

A file, the *handover marker*, says that the move has begun. The handover, from which the VM belongs
to the target, renames it to the receipt. A rename works on a full disk, and the files outlive a
lost journal.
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
        """Choose the paths of the marker and the receipt, for the whole VM or for one disk
        ``device``.
        """
        self._attempt = attempt
        self._system = attempt.system
        self._directory = work["machine"]["directory"]
        self._own = f"{_PREFIX}{work['migration']}."
        self.marker = f"{self._directory}/{self._own}{device}.begun"
        self.receipt = f"{self._directory}/{self._own}{device}.moved"

    async def has_begun(self) -> bool:
        """Return True if the marker or the receipt exists."""
        return await self._system.exists(self.marker) or await self._system.exists(self.receipt)

    async def begin(self) -> None:
        """Create the marker, and delete any receipt and the records of earlier migrations.

        If a newer leader arrives meanwhile, remove the marker again and raise ``Stale``.
        """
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
        """Record the handover durably, by renaming the marker to the receipt.

        It is no error if the script that runs ``virsh migrate`` has already renamed it.
        """
        try:
            await self._system.rename(self.marker, self.receipt)
        except Failed:
            if not await self._system.exists(self.receipt):
                raise
        await self._system.sync(self._directory)

    async def is_committed(self) -> bool:
        """Return True if the receipt exists, after making it durable."""
        return await disks.is_published(self._system, self.receipt)
