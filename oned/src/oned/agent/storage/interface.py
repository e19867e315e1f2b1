"""What a storage backend implements on a host. ``content`` has the operations on a volume's data.

Every method inspects first, so it can be killed anywhere and called again.
"""

from __future__ import annotations

import re
from abc import ABC, abstractmethod
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from typing import ClassVar, NamedTuple, Protocol

from oned.agent.execution.action import Action
from oned.agent.execution.attempt import Attempt
from oned.agent.execution.mounts import Mounts
from oned.agent.facets.backups import DiskFile
from oned.agent.protocol import Disk, Location, Machine, Measure, Result, Work
from oned.agent.protocol.checks import Stamp
from oned.agent.storage.content import Content
from oned.agent.storage.guest import Guest

ORPHANS_MAX = 100
"""In the result of a measurement."""

CHECKPOINT_PREFIX = "onezone-backup-"
CHECKPOINT_NAME = re.compile(rf"{CHECKPOINT_PREFIX}\w+|one-[0-9]+-[0-9]+|one_backup_[0-9]+")
"""Matches the checkpoints of backups, also those that OpenNebula has left on a disk."""


class Fetched(NamedTuple):
    """A chain of backups as local qcow2 files, the full copy first, and the size that it needs."""

    chain: list[str]
    size_mb: int


Fetch = Callable[[], Awaitable[Fetched]]


class Store(Protocol):
    """A VM's directory and the files in it. A VM has one with every backend."""

    def path(self, name: str) -> str:
        """The path of a file in the VM's directory."""

    async def claim(self) -> None:
        """Create the VM's directory unless it exists, and activate it."""

    async def require(self) -> None:
        """Raise ``Failed`` unless the directory is this VM's and no later epoch owns it."""

    async def activate(self) -> None:
        """As ``require``, and reject earlier epochs from now on. This cannot be undone."""

    async def create(self, disk: Disk) -> None:
        """Create an empty volume or clone an image. An existing volume stays as it is."""

    async def delete(self, name: str) -> None:
        """Delete a volume and its unfinished copies, but never its image."""

    async def delete_all(self) -> None:
        """Delete the VM's directory, except unexpected files. That of another VM stays."""


class Tracked(Protocol):
    """One disk of a backup, with the checkpoints from which its changes are known."""

    @property
    def open_file(self) -> DiskFile | None:
        """The file that a guest has open, if only libvirt's backup job can copy the disk."""

    @property
    def exports_checkpoint(self) -> bool:
        """Whether ``export`` reads the checkpoint, so that even a full backup needs one."""

    async def checkpoints(self) -> dict[str, bool] | None:
        """Return whether each checkpoint is valid; None if the disk can have none."""

    async def add(self, name: str) -> None: ...

    async def remove(self, name: str) -> None: ...

    async def export(self, name: str, since: str, path: str) -> None:
        """Copy the content at the checkpoint that was just added, or its changes ``since``."""


class Replacement(Protocol):
    """Replaces a disk's content with a backup. The former content stays until ``commit``."""

    async def begin(self) -> None: ...

    async def write(self, chain: list[str]) -> str:
        """Write the backup. Return the file that ``commit`` needs; empty if it needs none."""

    async def commit(self, written: str) -> None: ...

    async def settle(self) -> None:
        """Discard whatever is not committed."""


class Volume(ABC):
    """One disk of a VM.

    The methods with a default are for disks outside the VM's directory. The ``Store`` does the
    same for the files in it.
    """

    @abstractmethod
    async def create(self) -> None:
        """Create an empty volume or clone an image, and activate it. An existing one stays."""

    @abstractmethod
    async def open(self, guest: Guest | None) -> Content:
        """Return its data, or raise ``Failed`` if this placement may not change it."""

    @abstractmethod
    async def verify(self) -> None:
        """Raise ``Failed`` if a change of this disk would reach other data."""

    @abstractmethod
    async def set_aside(self) -> None:
        """Rename what an earlier disk with this ID has left, unless a guest uses it."""

    @abstractmethod
    async def delete(self) -> None:
        """Delete the volume and its unfinished copies, but not its image or unexpected data."""

    @abstractmethod
    async def track(self, device: str) -> Tracked:
        """Open it for a backup. ``device`` is its name in the domain; empty if none runs."""

    @abstractmethod
    async def replace(self) -> Replacement:
        """Open it for a restore, or raise ``Failed`` if this placement may not change it."""

    async def prepare_arrival(self) -> None:  # noqa: B027
        """Let this host open it for a migration, while its source still has it."""

    async def expect_guest(self) -> None:  # noqa: B027
        """After ``prepare_arrival``, if the guest arrives running. The VM's directory exists."""

    async def moves_while_paused(self) -> bool:
        """Whether a migrating guest must wait for ``deactivate`` here, and ``activate`` there.

        Raises ``Failed`` if the guest cannot move with this volume while it runs.
        """
        return False

    async def save(self, image: Location) -> None:
        """Replace the file of a persistent image, of which this disk is a copy."""
        raise NotImplementedError

    async def activate(self, *, is_open: bool) -> None:  # noqa: B027
        """Take it over, and reject earlier epochs. ``is_open`` if the guest already runs here."""

    async def deactivate(self) -> None:  # noqa: B027
        """Give it up when the VM leaves this host. Another may own it, or it may be deleted."""

    async def evict(self) -> None:  # noqa: B027
        """Take it from the guest of a fenced host, before ``activate``."""

    async def adopt(self) -> None:  # noqa: B027
        """Mark a volume of OpenNebula as this VM's."""


class Exports(NamedTuple):
    """A backend's own format of backups, which OpenNebula wrote in place of qcow2.

    Attributes:
        full: the suffix of a full copy, after the disk's name.
        increment: the suffix of an increment, after the disk's name and its ID.
        convert: turns such a chain into one new qcow2 file.
    """

    full: str
    increment: str
    convert: Callable[[Attempt, Sequence[str], str], Awaitable[None]]


class Backend(ABC):
    """The host's half of a backend: ``BACKEND`` in its folder.

    A work for an image that is not a file has its location as ``volume``. Its ``path`` is then a
    file for staging.

    Attributes:
        stores: the kind of directory that a VM gets, by the backend's name on the server.
        actions: further actions that only this backend has.
    """

    stores: ClassVar[Mapping[str, Callable[[Attempt, Machine], Store]]]
    actions: ClassVar[Mapping[str, Action]] = {}
    exports: ClassVar[Exports | None] = None

    @abstractmethod
    def volume(self, attempt: Attempt, machine: Machine, disk: Disk) -> Volume: ...

    async def connect(self, attempt: Attempt, disks: Sequence[Disk]) -> None:  # noqa: B027
        """Give libvirt what it needs to open these disks of a VM, such as keys."""

    @abstractmethod
    async def measure(self, mounts: Mounts, query: Measure) -> Result: ...

    async def diagnose(self, mounts: Mounts, place: Measure) -> list[str]:
        """Return why this host cannot use a datastore's volumes, or raise it. Change nothing.

        Each finding is as in ``oned.agent.protocol.checks``.
        """
        await self.measure(mounts, place)
        return []

    async def stamp(self, mounts: Mounts, place: Measure) -> Stamp | None:  # noqa: ARG002
        """Identify a datastore's storage, so that the leader can tell whether hosts share it."""
        return None

    @abstractmethod
    async def import_image(self, attempt: Attempt, work: Work) -> Result:
        """Carry out an ``Import``."""

    @abstractmethod
    async def create_image(self, attempt: Attempt, work: Work) -> Result:
        """Carry out a ``Create``."""

    @abstractmethod
    async def remove_image(self, attempt: Attempt, work: Work) -> Result:
        """Carry out a ``Remove``."""

    @abstractmethod
    async def restore_image(self, attempt: Attempt, work: Work, fetch: Fetch) -> None:
        """Create the image of a ``RestoreImage``, unless it exists."""

    @abstractmethod
    async def adopt_image(self, attempt: Attempt, work: Work) -> None:
        """Carry out an ``AdoptImage``."""

    @abstractmethod
    async def open_image(self, attempt: Attempt, image: Location, disk_format: str) -> Content:
        """Return the data of an image that no VM uses, or raise ``Failed`` if it is another's."""

    @asynccontextmanager
    async def reading(self, attempt: Attempt, image: Location) -> AsyncIterator[None]:  # noqa: ARG002
        """Let this host read an image with ``export_image``."""
        yield

    async def release_image(self, attempt: Attempt, image: Location) -> None:  # noqa: B027
        """Give up an image that an interrupted order was reading on this host."""

    async def abandon_image(self, attempt: Attempt, image: Location) -> None:  # noqa: B027
        """Clean up after an ``export`` to this image, which a fenced host may have begun."""

    async def export_image(self, attempt: Attempt, image: Location, path: str) -> None:
        """Copy an image to a new file. The default is for images that are files."""
        await attempt.system.copy(image, Location(host="", path=path), attempt.lock)

    async def adopt_checkpoint(self, attempt: Attempt, volume: Location, directory: str) -> None:  # noqa: B027
        """Move a guest's memory from where the server's ``locate_checkpoint`` says to a file."""
