"""Primitives that track the changes of disks, copy them, and put them together again."""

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
    """A *checkpoint* is a dirty bitmap in a qcow2 file. Copies are qcow2 without a backing file."""

    async def checkpoints(self, file: DiskFile) -> dict[str, bool] | None:
        """Return whether each checkpoint has all changes; None if the file can have none."""

    async def add_checkpoint(self, path: str, name: str, lock: Lock) -> None:
        """Begin to track the changes of a file that no guest has open."""

    async def remove_checkpoint(self, file: DiskFile, name: str, lock: Lock) -> None: ...

    async def export(
        self, disk: Location, disk_format: str, since: str, path: str, lock: Lock
    ) -> None:
        """Copy a closed file; with ``since``, only the changes after that."""

    async def start_job(
        self, copies: Mapping[DiskFile, str], since: str, checkpoint: str, lock: Lock
    ) -> None:
        """Have a domain copy its disks as they are now, and add a checkpoint unless it is empty."""

    async def job(self, uuid: str) -> Progress | None:
        """Return how far a domain's copy is; None once it has succeeded, or raise ``Failed``."""

    async def end_job(self, uuid: str, lock: Lock) -> None:
        """Abort the copy if it runs. libvirt forgets the checkpoints, and the files keep them."""

    async def pause(self, uuid: str, lock: Lock) -> None:
        """Stop the guest's CPUs."""

    async def flatten(self, chain: Sequence[str], path: str, disk_format: str, lock: Lock) -> None:
        """Create a standalone disk from a full copy and the changes that follow it."""

    async def overwrite(
        self, chain: Sequence[str], disk: Location, disk_format: str, lock: Lock
    ) -> None:
        """Write the same content, zeros included, to anything large enough that QEMU opens."""


BACKUPS = Facet[DiskBackups]("backups")
