"""The host interface that tracks the changes of disks, copies them, and restores the copies."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import NamedTuple, Protocol

from oned.agent.facets.migrations import Progress
from oned.agent.protocol import Location
from oned.agent.system import Facet, Lock


class DiskFile(NamedTuple):
    """A file, with the domain that has it open and its device there, if there is one."""

    path: str
    format: str
    uuid: str = ""
    device: str = ""


class DiskBackups(Protocol):
    """Backs up and restores disks. Copies are qcow2 files without a backing file."""

    async def checkpoints(self, file: DiskFile) -> dict[str, bool] | None:
        """Return a map from the name of each checkpoint in ``file`` to whether it is valid.

        Return None if the file's format does not support checkpoints.
        """

    async def add_checkpoint(self, path: str, name: str, lock: Lock) -> None:
        """Begin to track the changes of a file that no guest has open."""

    async def remove_checkpoint(self, file: DiskFile, name: str, lock: Lock) -> None: ...

    async def export(
        self, disk: Location, disk_format: str, since: str, path: str, lock: Lock
    ) -> None:
        """Copy a disk that no guest has open to a new qcow2 file at ``path``.

        If ``since`` names a checkpoint, copy only the changes after it.
        """

    async def start_job(
        self, copies: Mapping[DiskFile, str], since: str, checkpoint: str, lock: Lock
    ) -> None:
        """Start a backup job that copies a running domain's disks as they are now.

        ``copies`` maps each disk to the path for its copy. If ``since`` names a checkpoint, only
        the changes after it are copied. A new checkpoint is added unless ``checkpoint`` is empty.
        """

    async def job(self, uuid: str) -> Progress | None:
        """Return the progress of a domain's backup job, or None once it has succeeded.

        Raises ``Failed`` if it has failed or was aborted.
        """

    async def end_job(self, uuid: str, lock: Lock) -> None:
        """Abort a domain's backup job if it runs, and drop libvirt's metadata of checkpoints.

        The files keep their checkpoints.
        """

    async def pause(self, uuid: str, lock: Lock) -> None:
        """Stop the guest's CPUs."""

    async def flatten(self, chain: Sequence[str], path: str, disk_format: str, lock: Lock) -> None:
        """Create a standalone disk from a full copy and the changes that follow it."""

    async def overwrite(
        self, chain: Sequence[str], disk: Location, disk_format: str, lock: Lock
    ) -> None:
        """Write a chain's content, zeros included, over an existing disk.

        The disk may be anything large enough that QEMU can open.
        """


BACKUPS = Facet[DiskBackups]("backups")
