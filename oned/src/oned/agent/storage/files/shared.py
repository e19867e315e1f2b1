"""A VM's directory on a file system that all hosts mount.

A host's journal cannot reject the orders of other hosts. So each placement of a VM on a host has a
higher epoch, and adds an empty file with that number to the VM's directory. The highest epoch owns
the disks. That needs no lock which a dead host could keep. QEMU's image lock covers the time
between a check and its effect.
"""

from __future__ import annotations

from hashlib import sha256
from posixpath import dirname

from oned.agent.errors import Failed
from oned.agent.execution.attempt import Attempt
from oned.agent.execution.mounts import SHARED_MARKER
from oned.agent.protocol import Machine
from oned.agent.storage import directories
from oned.agent.storage.files.local import LocalStore


class SharedStore(LocalStore):
    def __init__(self, attempt: Attempt, machine: Machine) -> None:
        """Open the store, and make ``attempt.check`` fail once a later epoch owns the directory."""
        self._epoch = machine["epoch"]
        # Each history counts for itself, because a restored zone repeats epochs.
        self._prefix = (
            f".epoch-{sha256(attempt.leader.token['history'].encode()).hexdigest()[:12]}-"
        )
        self._datastore = dirname(machine["directory"])
        super().__init__(attempt, machine)
        attempt.guards[self._directory] = lambda: self._check_epoch(self._directory)

    async def claim(self) -> None:
        """Mark the datastore as shared, create the VM's directory if needed, and record this epoch
        in it.

        Another VM's directory of that name is renamed to ``*.aside-*``.
        """
        await self._attempt.mounts.require_shared(self._datastore)
        await self._system.make_directory(self._datastore)
        await self._mark(f"{self._datastore}/{SHARED_MARKER}")
        await directories.claim(self._attempt, self._directory, f".new-{self._epoch}")
        await self.activate()

    async def require(self) -> None:
        """Raise ``Failed`` unless the directory is mounted, is this VM's, and has no later
        epoch.
        """
        await self._attempt.mounts.require_shared(self._datastore)
        await super().require()
        await self._check_epoch(self._directory)

    async def activate(self) -> None:
        """Record this placement's epoch in the VM's directory, which locks out earlier placements.

        Raises ``Failed`` unless the datastore is mounted, and the directory is this VM's and has no
        later epoch.
        """
        await self.require()
        await self._attempt.check()
        await self._mark(self.path(f"{self._prefix}{self._epoch}"))

    async def epoch(self) -> int:
        """Return the epoch that owns the directory, or 0 if it has none from this history."""
        return await self._owner(self._directory)

    async def delete_all(self) -> None:
        """Delete the VM's directory, unless it belongs to another VM.

        Files that the zone's database lacks are kept in a directory ``*.aside-*``. Raises
        ``Failed`` if a guest has a file open, or a later placement owns the directory.
        """
        await self._attempt.mounts.require_shared(self._datastore)
        await self._system.remove(
            directories.scratch_path(self._attempt, self._directory, f".new-{self._epoch}")
        )
        await directories.delete(
            self._attempt, self._directory, f".old-{self._epoch}", self._check_unused
        )

    async def _check_unused(self, directory: str) -> None:
        """Raise ``Failed`` if a later epoch owns the directory, or its files are unsafe to
        delete.
        """
        await self._check_epoch(directory)
        await super()._check_unused(directory)

    async def _check_epoch(self, directory: str) -> None:
        """Raise ``Failed`` if the directory has a later epoch than the order's."""
        owner = await self._owner(directory)
        if owner > self._epoch:
            raise Failed(
                f"The VM has moved on: {self._directory} belongs to its placement of epoch {owner},"
                f" and this request is from epoch {self._epoch}"
            )

    async def _owner(self, directory: str) -> int:
        """Return the highest epoch that is recorded in a directory, or 0."""
        numbers = (
            name.removeprefix(self._prefix)
            for name in await self._system.names(directory)
            if name.startswith(self._prefix)
        )
        return max(map(int, filter(str.isdecimal, numbers)), default=0)

    async def _mark(self, path: str) -> None:
        """Create an empty file durably, unless it exists."""
        if not await self._system.exists(path):
            await self._system.write(path, b"")
        await self._system.sync(dirname(path))
