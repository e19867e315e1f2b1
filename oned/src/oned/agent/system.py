"""What the agent needs from its host: ``linux`` is a real one, and the simulator has another.

These primitives know nothing about orders. Every rule is above them, where the simulator tests it.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Generic, Literal, NamedTuple, Protocol, TypeVar

from oned.agent.protocol import Location, Reading, Report, Space

Signal = Literal["shutdown", "destroy", "reboot", "reset"]

IO_ERROR, ASLEEP, CRASHED = "paused (I/O error)", "pmsuspended", "crashed"
"""States of a halted domain, in virsh's words. The others are ``paused`` with another reason."""

T = TypeVar("T")


class Facet(Generic[T]):
    """Names a further group of primitives, whose protocol ``T`` is in ``oned.agent.facets``.

    ``oned.agent.linux`` and the simulator each have a module of this name with a function
    ``facet`` that returns their implementation. A storage backend keeps the protocol and the real
    implementation in its own folder, and names that module as ``linux``.
    """

    def __init__(self, name: str, *, linux: str = "") -> None:
        self.name = name
        self.linux = linux or f"oned.agent.linux.{name}"


class Lock(Protocol):
    """Held until it is released, or until its process and the programs that inherited it end."""

    def release(self) -> None: ...


class ImageInfo(NamedTuple):
    """What a user's file is as a disk; ``external`` if it has a backing file or a data file."""

    format: str
    size_mb: int
    external: bool = False


class Storage(NamedTuple):
    """The parts of a ``Report`` about the directory of the datastores."""

    space: Space
    problems: list[str]
    warnings: list[str]


class System(Protocol):
    """Each method may raise ``Failed``, and ``Unavailable`` if it needs libvirt or another host.

    A program that is given a ``lock`` inherits it, because it may outlive a killed agent.
    A ``host`` is that of a ``Location``.
    """

    @property
    def home(self) -> str:
        """The home directory of oneadmin."""

    def facet(self, facet: Facet[T]) -> T: ...

    def now(self) -> float:
        """Seconds since the epoch, for the journal. All waiting is done with asyncio."""

    async def try_lock(self, path: str) -> Lock | None:
        """An exclusive lock; None if anybody holds it, this process included."""

    # Files. A power failure may undo whatever was not synced.

    async def read(self, path: str) -> bytes | None:
        """The content of a small file; None if it is missing."""

    async def write(self, path: str, content: bytes) -> None:
        """Create or overwrite a file; not atomic."""

    async def exists(self, path: str, host: str = "") -> bool: ...

    async def names(self, directory: str, host: str = "") -> list[str]:
        """The entries, sorted; none if it is missing or not a directory."""

    async def make_directory(self, path: str) -> None:
        """Create a directory and its parents durably, unless they exist."""

    async def sync(self, path: str, host: str = "") -> None:
        """Make the content of a file, or the entries of a directory, durable. May be cancelled."""

    async def rename(self, path: str, target: str, host: str = "") -> None:
        """Rename a file or a directory atomically; a file at ``target`` is replaced."""

    async def remove(self, path: str, host: str = "") -> None:
        """Delete a file or a tree, if it exists."""

    async def real_path(self, path: str) -> str:
        """The path with symbolic links and ``..`` resolved; it need not exist."""

    async def real_user_path(self, path: str) -> str:
        """As ``real_path``, but cancelling it leaves nothing blocked on a hanging mount."""

    async def space(self, directory: str) -> Space:
        """Of the file system where the directory is, or would be created."""

    # Disks. These may be cancelled: they stop first, and may leave a partial file.

    async def copy(self, source: Location, target: Location, lock: Lock) -> None:
        """Copy a file with its holes. At most one of the two is on another host."""

    async def create_disk(
        self, path: str, disk_format: str, size_mb: int, filesystem: str, lock: Lock
    ) -> None:
        """Create an empty disk. The names of scratch files begin with ``path``."""

    async def grow_disk(self, path: str, disk_format: str, size_mb: int, lock: Lock) -> None:
        """Grow a disk if it is smaller."""

    async def examine(
        self, source: str, safe_addresses: Sequence[str], reading: Reading
    ) -> ImageInfo:
        """What ``fetch`` would return."""

    async def fetch(
        self,
        source: str,
        target: str,
        limit_mb: int,
        safe_addresses: Sequence[str],
        reading: Reading,
    ) -> ImageInfo:
        """Copy, unpack and convert a real path or a URL. Fails once it is clearly above the limit.

        The names of scratch files begin with ``target``.
        """

    # libvirt. A start or a destroy is never cancelled: libvirt might still carry it out later.

    async def domains(self) -> dict[str, str]:
        """The UUIDs of the active domains, by name."""

    async def halted_domains(self, uuid: str = "") -> dict[str, str]:
        """The states of the active domains whose guests do not run, by name.

        While a mount hangs, only that of the domain with this UUID is sure to be current.
        """

    async def resume_domain(self, uuid: str, state: str) -> None:
        """Continue a domain that is halted in this state."""

    async def domains_version(self) -> int | None:
        """A number that is cheap to get and changes with the domains; None if there is none."""

    async def start_domain(self, xml: str, lock: Lock, *, validate: bool = False) -> None:
        """Start a transient domain. With ``validate``, the XML must match libvirt's schema."""

    async def signal_domain(self, uuid: str, signal: Signal, lock: Lock) -> None:
        """Fails if there is no such domain. ``shutdown`` only presses the power button."""

    # The host.

    async def check_storage(self, datastores: str) -> Storage: ...

    async def describe(self, hypervisor: str, *, is_first: bool) -> Report:
        """A new report. The agent fills in its ``space``, ``domains`` and ``directories``.

        The first of a stream repeats the costly checks that have passed before.
        """
