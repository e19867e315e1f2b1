"""The interfaces that a storage backend implements on a host, besides ``content.Content``.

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
from oned.agent.protocol import Disk, Location, Machine, Measure, Result, Work
from oned.agent.protocol.checks import Stamp
from oned.agent.storage.content import Capturable, Content
from oned.agent.storage.guest import Guest

ORPHANS_MAX = 100
"""The most orphans (leftovers of unknown VMs) that the measurement of a datastore lists."""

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
        """Take the VM's directory over for this placement.

        On shared storage, that permanently locks out earlier ones.

        Raises ``Failed`` if the directory is not this VM's or, on shared storage, a later placement
        owns it.
        """

    async def epoch(self) -> int:
        """Return the epoch that owns the directory; 0 unless this zone has activated a shared one.

        A restored zone does not see the epochs from before its restore.
        """

    async def create(self, disk: Disk) -> None:
        """Create an empty volume or clone an image. An existing volume stays as it is."""

    async def delete(self, name: str) -> None:
        """Delete the disk ``name`` and its unfinished copies, but never the image that it came
        from.
        """

    async def delete_all(self) -> None:
        """Delete the VM's directory, unless it belongs to another VM.

        Files that the leader's order does not list as known are kept.
        """


class Tracked(Capturable, Protocol):
    """One disk of a backup, with the checkpoints from which its changes are known."""

    async def checkpoints(self) -> dict[str, bool] | None:
        """Return a map from the name of each checkpoint to whether it is valid, or None if the
        disk supports none.
        """

    async def export(self, name: str, since: str, path: str) -> None:
        """Copy the disk, as of the new checkpoint ``name``, to a qcow2 file at ``path``.

        If ``since`` names an earlier checkpoint, copy only the changes after it.
        """


class Replacement(Protocol):
    """Replaces a disk's content with a backup. The former content stays until ``commit``."""

    async def begin(self) -> None:
        """Prepare for ``write``, so that the disk's present content can still be recovered."""

    async def write(self, chain: list[str]) -> str:
        """Write a chain as the disk's new content, and return the name to pass to ``commit``.

        That is a temporary file or volume, or "" if the backend needs none.
        """

    async def commit(self, written: str) -> None:
        """Make the new content permanent. ``written`` is what ``write`` returned."""

    async def settle(self) -> None:
        """Discard any new content that is not committed, and delete temporary data."""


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
        """Return the disk's ``Content``, or raise ``Failed`` if this placement may not change it.

        ``guest`` is the running guest that has the disk open, if any.
        """

    @abstractmethod
    async def verify(self) -> None:
        """Raise ``Failed`` if changing this disk would change another disk's or image's data."""

    @abstractmethod
    async def set_aside(self) -> None:
        """Free the disk's name by renaming the data of an earlier disk with this ID.

        A backend may delete data that is provably this VM's leftover. Raises ``Failed`` if a guest
        uses the data.
        """

    @abstractmethod
    async def delete(self) -> None:
        """Delete the disk and its unfinished copies.

        The image that it came from is kept, and so is data that the leader's order does not list as
        known.
        """

    @abstractmethod
    async def track(self, device: str) -> Tracked:
        """Open the disk for a backup. ``device`` is its name in the domain, or "" if none runs."""

    @abstractmethod
    async def replace(self) -> Replacement:
        """Open the disk for a restore, or raise ``Failed`` if this placement may not change it."""

    async def prepare_arrival(self) -> None:  # noqa: B027
        """Prepare this host for the disk's migration, while the source host still owns it."""

    async def expect_guest(self) -> None:  # noqa: B027
        """Let the QEMU of an incoming live migration open the disk.

        This is called after ``prepare_arrival``, when the VM's directory exists.
        """

    async def moves_while_paused(self) -> bool:
        """Return True if a migrating guest must stay paused until the disk has changed hosts.

        That takes ``deactivate`` on the source, and ``activate`` on the target. Raises ``Failed``
        if the disk allows no live migration.
        """
        return False

    async def save(self, image: Location) -> None:
        """Copy the disk back over the file of its persistent image."""
        raise NotImplementedError

    async def activate(self, *, is_open: bool) -> None:  # noqa: B027
        """Take the disk over for this placement, and lock out earlier ones. By default, do nothing.

        ``is_open`` means that the guest already runs on this host.
        """

    async def deactivate(self) -> None:  # noqa: B027
        """Release the disk when the VM leaves this host.

        Another host may already own the disk, or it may have been deleted.
        """

    async def evict(self) -> None:  # noqa: B027
        """Revoke the access of the VM's former host, which was fenced, so that this host can
        activate the disk.

        By default, do nothing.
        """

    async def adopt(self) -> None:  # noqa: B027
        """Record this VM as the owner of a disk that OpenNebula created. By default, do nothing."""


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
    def volume(self, attempt: Attempt, machine: Machine, disk: Disk) -> Volume:
        """Return the ``Volume`` for a VM's disk, which need not exist yet."""

    async def connect(self, attempt: Attempt, disks: Sequence[Disk]) -> None:  # noqa: B027
        """Give libvirt what it needs to open these disks of a VM, such as keys."""

    @abstractmethod
    async def measure(self, mounts: Mounts, query: Measure) -> Result:
        """Return a result with a datastore's ``space``.

        If the query lists the known VMs, the result also has up to ``ORPHANS_MAX`` ``orphans``: the
        names of other VMs' data, and of data that was renamed to ``*.aside-*``.
        """

    async def diagnose(self, mounts: Mounts, place: Measure) -> list[str]:
        """Check that this host can use a datastore, and return a message for each problem.

        Change nothing.

        A problem may also be raised, as ``Failed`` or ``Unavailable``. By default, this only
        measures the datastore.
        """
        await self.measure(mounts, place)
        return []

    async def stamp(self, mounts: Mounts, place: Measure) -> Stamp | None:  # noqa: ARG002
        """Return a value by which the leader can tell whether hosts share a datastore, or None."""
        return None

    @abstractmethod
    async def import_image(self, attempt: Attempt, work: Work) -> Result:
        """Create an image from a user's file or URL, and report its format and size."""

    @abstractmethod
    async def create_image(self, attempt: Attempt, work: Work) -> Result:
        """Create an empty image or a clone, and report its format and size."""

    @abstractmethod
    async def remove_image(self, attempt: Attempt, work: Work) -> Result:
        """Delete an image with its snapshots and unfinished copies, if it exists."""

    @abstractmethod
    async def restore_image(self, attempt: Attempt, work: Work, fetch: Fetch) -> None:
        """Create an image from the chain that ``fetch`` downloads, unless the image exists."""

    @abstractmethod
    async def adopt_image(self, attempt: Attempt, work: Work) -> None:
        """Take over an image that OpenNebula created, converting or marking it as needed."""

    @abstractmethod
    async def open_image(self, attempt: Attempt, image: Location, disk_format: str) -> Content:
        """Return the ``Content`` through which the data and snapshots of an image that no VM uses
        are changed.

        A backend that records owners raises ``Failed`` if the volume at ``image`` belongs to
        another image or VM of this zone.
        """

    @asynccontextmanager
    async def reading(self, attempt: Attempt, image: Location) -> AsyncIterator[None]:  # noqa: ARG002
        """Make an image readable on this host during the block, for ``export_image``."""
        yield

    async def release_image(self, attempt: Attempt, image: Location) -> None:  # noqa: B027
        """End this host's access to an image that an interrupted order was reading.

        By default, do nothing.
        """

    async def abandon_image(self, attempt: Attempt, image: Location) -> None:  # noqa: B027
        """Clean up after an interrupted export of a disk to ``image``, even one that a fenced host
        began.

        By default, do nothing.
        """

    async def export_image(self, attempt: Attempt, image: Location, path: str) -> None:
        """Copy an image to a new file. The default is for images that are files."""
        await attempt.system.copy(image, Location(host="", path=path), attempt.lock)

    async def adopt_checkpoint(self, attempt: Attempt, volume: Location, directory: str) -> None:  # noqa: B027
        """Move a guest's memory, which OpenNebula saved in ``volume``, to a file in ``directory``.

        The server's ``locate_checkpoint`` names that volume. By default, this does nothing.
        """
