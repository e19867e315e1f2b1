"""The host interface that moves a running domain to another host, or its disks to other files."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import AbstractAsyncContextManager
from typing import NamedTuple, Protocol

from oned.agent.protocol import Location
from oned.agent.system import Facet, Lock

ARRIVED = "paused (user)"
"""The state of a domain that has arrived completely, and has not run on its target yet."""
IN_TRANSIT = "paused (migrating)"
"""The state of a domain that is still arriving, and of its source from the last pass on."""


class Transfer(NamedTuple):
    """A live migration.

    Attributes:
        devices: the disks to copy into existing files, such as ``vda``.
        port: the console's port on the target; 0 if it stays the same.
        marker: a file that is renamed to ``receipt`` on success, unless it is gone by then.
        directories: maps the VM's directory to that on the target, if they differ.
        bases: the backing file that the target's copy already has, for each thin device.
        address: where to send memory and disks, if not to the name ``host``.
    """

    uuid: str
    host: str
    devices: list[str]
    port: int
    marker: str
    receipt: str
    directories: Mapping[str, str] = {}
    bases: Mapping[str, str] = {}
    address: str = ""


class Progress(NamedTuple):
    """Bytes of memory and disks, passes over the memory, and the throttle in percent.

    From the first pass on, ``remaining`` and ``total`` count only the memory.
    """

    sent: int
    remaining: int
    total: int
    passes: int = 0
    throttle: int = 0


class Drive(NamedTuple):
    """The file behind a running domain's disk, and the state of its mirror if it has one.

    With ``ends_first``, QEMU loses its access to this disk's mirror when another mirror ends.
    """

    path: str
    mirror: Progress | None = None
    is_in_sync: bool = False
    ends_first: bool = False


class Peer(Protocol):
    """An open connection to libvirt on another host. Its methods may raise ``Unavailable``."""

    async def has_arrived(self, uuid: str) -> bool:
        """Return True if the domain has fully arrived on the target, and is still paused."""

    async def resume(self, uuid: str) -> None:
        """Try to resume a domain. A refusal is not reported."""


class Migrations(Protocol):
    def connect(self, host: str) -> AbstractAsyncContextManager[Peer]:
        """Return a context manager that holds a connection to libvirt on another host."""

    async def migrate(self, transfer: Transfer, lock: Lock) -> None:
        """Live-migrate a domain to ``transfer.host``, and leave it paused there.

        The migration continues, and keeps ``lock``, even if the agent is killed. On success, the
        file ``transfer.marker`` is renamed to ``transfer.receipt``, and the source domain is gone
        or, rarely, still paused (``IN_TRANSIT``). After an error, the source domain may be running,
        paused or gone, and the target may have a paused copy.
        """

    async def wait_until_exited(self, uuid: str) -> None:
        """Wait until the domain's QEMU process has exited.

        If the process cannot be observed, wait forever.
        """

    async def progress(self, uuid: str) -> Progress | None:
        """Return the progress of a domain's job, such as a migration; None if it is missing or
        has no job.
        """

    async def abort(self, uuid: str) -> None:
        """Ask libvirt to cancel a migration. Fails if there is none, or if it is too late."""

    async def state(self, uuid: str) -> str:
        """Return a domain's state, such as ``running (booted)``, or raise ``Failed`` if it is
        gone.
        """

    async def create_blank(self, like: Location, path: str, disk_format: str, lock: Lock) -> None:
        """Create an empty disk at ``path`` with exactly the size of the disk ``like``, which may be
        in use.

        The call is safe to cancel.
        """

    async def drives(self, uuid: str) -> dict[str, Drive]:
        """Return a domain's disks by device name. Raise ``Failed`` if there is no such domain."""

    async def start_mirror(
        self,
        uuid: str,
        device: str,
        path: str,
        disk_format: str,
        lock: Lock,
        *,
        may_lag: bool = False,
    ) -> None:
        """Start to mirror a disk's top layer into an existing file.

        Once the mirror is in sync, the guest's writes wait for both files. A libvirt before 8.0
        lacks that mode, so this raises ``Failed`` unless the copy ``may_lag`` until its end.
        """

    async def end_mirror(self, uuid: str, device: str, lock: Lock, *, pivot: bool) -> None:
        """End a disk's mirror job.

        With ``pivot``, the guest switches to the copy; otherwise it keeps the original.
        """

    async def renew_access(self, uuid: str, lock: Lock) -> None:
        """Update a domain's AppArmor profile, if it has one, after the paths of its disks have
        changed.
        """

    async def relocate_checkpoint(self, path: str, former: str, port: int, lock: Lock) -> None:
        """Edit the domain XML in a checkpoint that was moved from the directory ``former``.

        Paths in ``former`` get the checkpoint's present directory, and the console gets ``port``
        unless that is 0.
        """


MIGRATIONS = Facet[Migrations]("migrations")
