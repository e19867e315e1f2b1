"""The interface through which the agent uses its host's files, disks and libvirt.

``linux`` implements it for a real host, and the simulator for a simulated one. These primitives
contain no logic about orders: that is in their callers, where the simulator tests it.

An empty ``host`` means this host.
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
    """The key with which ``System.facet`` looks up a further interface ``T`` to the host.

    The interfaces are in ``oned.agent.facets``. ``oned.agent.linux`` and the simulator each have a
    module called ``name``, with a function ``facet`` that returns their implementation. A storage
    backend keeps the interface and the real implementation in its own folder, and passes that
    module's name as ``linux``.
    """

    def __init__(self, name: str, *, linux: str = "") -> None:
        self.name = name
        self.linux = linux or f"oned.agent.linux.{name}"


class Lock(Protocol):
    """A file lock, held until this process releases it or ends, and programs that inherited it
    end.
    """

    def release(self) -> None: ...


class ImageInfo(NamedTuple):
    """The format and size of a user's image. ``external`` means it has a backing or data file."""

    format: str
    size_mb: int
    external: bool = False


class Storage(NamedTuple):
    """The parts of a ``Report`` about the directory of the datastores."""

    space: Space
    problems: list[str]
    warnings: list[str]


class System(Protocol):
    """The basic operations on a host.

    Each method may raise ``Failed``, and ``Unavailable`` if it needs libvirt or another host. A
    program that is given a ``lock`` inherits it, because it may outlive a killed agent. A ``host``
    is that of a ``Location``.
    """

    @property
    def home(self) -> str:
        """The home directory of oneadmin."""

    def facet(self, facet: Facet[T]) -> T:
        """Return this host's implementation of the interface that ``facet`` names.

        A facet is a group of operations beyond those of ``System``, such as those on network
        bridges.
        """

    def now(self) -> float:
        """Return the Unix time, for the journal. All waiting is done with asyncio."""

    async def try_lock(self, path: str) -> Lock | None:
        """Lock a file exclusively. Return None if it is locked already, even by this process."""

    # Files. A power failure may undo whatever was not synced.

    async def read(self, path: str) -> bytes | None:
        """Return the content of a small file, or None if it is missing."""

    async def write(self, path: str, content: bytes) -> None:
        """Create or overwrite a file; not atomic."""

    async def exists(self, path: str, host: str = "") -> bool: ...

    async def names(self, directory: str, host: str = "") -> list[str]:
        """Return a directory's entries, sorted; none if it is missing or not a directory."""

    async def make_directory(self, path: str) -> None:
        """Create a directory and its parents durably, unless they exist."""

    async def sync(self, path: str, host: str = "") -> None:
        """Make the content of a file, or the entries of a directory, durable. May be cancelled."""

    async def rename(self, path: str, target: str, host: str = "") -> None:
        """Rename a file or a directory atomically; a file at ``target`` is replaced."""

    async def remove(self, path: str, host: str = "") -> None:
        """Delete a file or a tree, if it exists."""

    async def real_path(self, path: str) -> str:
        """Return the path with symbolic links and ``..`` resolved. It need not exist."""

    async def real_user_path(self, path: str) -> str:
        """Resolve the symbolic links and ``..`` in a path that a user gave.

        Unlike with ``real_path``, cancelling this leaves nothing blocked on a hanging mount.
        """

    async def space(self, directory: str) -> Space:
        """Measure the file system where the directory is, or would be created."""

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
        """Return the format and size that the file or URL ``source`` would have once imported as a
        disk image.

        ``safe_addresses`` lists the otherwise restricted addresses that a URL may reach.
        ``reading`` has the options for reading the source.
        """

    async def fetch(
        self,
        source: str,
        target: str,
        limit_mb: int,
        safe_addresses: Sequence[str],
        reading: Reading,
    ) -> ImageInfo:
        """Copy the file or URL ``source`` to ``target``, unpack and convert it, and return its
        format and size.

        A path must have its symbolic links resolved. ``safe_addresses`` lists the otherwise
        restricted addresses that a URL may reach. ``reading`` has the options for reading the
        source. The names of scratch files begin with ``target``.

        Raises ``Failed`` once the image is clearly above ``limit_mb``.
        """

    # libvirt. A start or a destroy is never cancelled: libvirt might still carry it out later.

    async def domains(self) -> dict[str, str]:
        """Return the UUIDs of the active domains, by name."""

    async def halted_domains(self, uuid: str = "") -> dict[str, str]:
        """Return the states of the paused, sleeping and crashed domains, by name.

        While a mount hangs, only the state of the domain with this UUID is sure to be current.
        """

    async def resume_domain(self, uuid: str, state: str) -> None:
        """Continue a domain that is halted in this state."""

    async def domains_version(self) -> int | None:
        """Return a number that changes when a domain starts or stops, or None if it is unavailable.

        Reading it is cheaper than listing the domains.
        """

    async def start_domain(
        self, xml: str, lock: Lock, *, validate: bool = False, paused: bool = False
    ) -> None:
        """Start a transient domain. With ``validate``, the XML must match libvirt's schema."""

    async def signal_domain(self, uuid: str, signal: Signal, lock: Lock) -> None:
        """Shut down, destroy, reboot or reset a domain. Raise ``Failed`` if it does not exist.

        ``shutdown`` only presses the power button.
        """

    # The host.

    async def check_storage(self, datastores: str) -> Storage:
        """Return the space, problems and warnings of the directory that holds the datastores."""

    async def describe(self, hypervisor: str, *, is_first: bool) -> Report:
        """Return a new report on the host.

        The agent fills in its ``space``, ``domains`` and ``directories``. With ``is_first``, for
        the first report of a stream, costly checks are repeated even if they have passed before.
        """
