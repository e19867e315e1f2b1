"""Simulated volume groups on a disk that all hosts share, and each host's devices for them.

As with LVM, nothing keeps hosts apart. What would destroy data is recorded for the judge.
"""

import random
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Literal

from oned.agent.errors import Failed
from proof.sim.cloud.files import Content, Directory, DiskImage, File, FileSystem, Link

ROOT = "/lvm"
"""Checks and tests read the shared disk here, as ``/lvm/GROUP/VOLUME``. Agents use ``DEVICES``."""
DEVICES = "/dev"
EXTENT_MB = 4

ONE_WRITER = "one host at a time changes a volume group"
ONE_POOL = "a thin pool is active on one host"
NO_EARLIER_DATA = "a new volume shows no earlier data"

Kind = Literal["thick", "thin", "pool"]


@dataclass(slots=True, eq=False)
class Volume(File):
    """A logical volume. What is written to it is durable at once.

    Attributes:
        earlier: the megabytes that still have the data of a former volume.
        grown_from_mb: its size before it was last extended.
        skips_activation: an adoption has set that flag. No simulated boot activates anything.
    """

    name: str = ""
    kind: Kind = "thick"
    size_mb: int = 0
    tags: frozenset[str] = frozenset()
    pool: Volume | None = None
    origin: Volume | None = None
    external_origin: Volume | None = None
    is_read_only: bool = False
    earlier: frozenset[int] = frozenset()
    grown_from_mb: int = 0
    skips_activation: bool = False

    @property
    def image(self) -> DiskImage:
        assert isinstance(self.content, DiskImage)
        return self.content

    def store(self, image: DiskImage) -> None:
        self.content = self.synced = image


class StandIn(File):
    """A device that loses all writes, until it passes them to a volume."""

    def __init__(self, size_mb: int) -> None:
        self.size_mb, self.is_mirror = size_mb, False
        self.volume: Volume | None = None

    def _read(self) -> Content:
        return self.volume.content if self.volume else DiskImage(complete=False)

    def _write(self, content: Content) -> None:
        if self.volume:
            self.volume.content = self.volume.synced = content

    content = synced = property(_read, _write)


@dataclass(slots=True, eq=False)
class San(Directory):
    """The shared disk, with a directory for each group.

    Attributes:
        commands: those that are changing metadata: group, host, and the host's count of boots.
        violations: each rule that was broken, with what was seen.
    """

    commands: list[tuple[str, str, int]] = field(default_factory=list)
    violations: list[tuple[str, str]] = field(default_factory=list)
    sector_bytes: int = 512

    def add_group(self, group: str) -> None:
        self.entries[group] = Directory(is_shared=True)

    def add(self, group: str, name: str, image: DiskImage, kind: Kind = "thick") -> Volume:
        """Create a volume without an agent."""
        volume = Volume(image, image, name=name, kind=kind, size_mb=image.size_mb)
        self.directory(group).entries[name] = volume
        return volume

    def directory(self, group: str) -> Directory:
        if not isinstance(found := self.entries.get(group), Directory):
            raise Failed(f'Volume group "{group}" not found')
        return found


@dataclass(slots=True, eq=False)
class Devices(Directory):
    """A host's device mapper.

    Attributes:
        sizes: of each active volume, when it was activated or last extended from this host.
        foreign: the volume below each device that other software has built, by its path.
    """

    sizes: dict[Volume, int] = field(default_factory=dict)
    foreign: dict[str, Volume] = field(default_factory=dict)

    def directory(self, name: str) -> dict[str, File | Directory]:
        found = self.entries.setdefault(name, Directory())
        assert isinstance(found, Directory)
        return found.entries

    def lose_power(self, chance: random.Random) -> None:  # noqa: ARG002
        self.entries.clear()
        self.sizes.clear()
        self.foreign.clear()


def connect(hosts: Iterable[FileSystem], groups: Iterable[str]) -> San:
    """Give these hosts a new shared disk with empty groups."""
    san = San(is_shared=True)
    for group in groups:
        san.add_group(group)
    for files in hosts:
        files.mount(ROOT, san)
        files.mount(DEVICES, Devices())
    return san


def san_of(files: FileSystem) -> San:
    if not isinstance(found := files.find(ROOT), San):
        raise Failed("lvm is not installed")
    return found


def devices_of(files: FileSystem) -> Devices:
    found = files.find(DEVICES)
    assert isinstance(found, Devices)
    return found


def volumes(files: FileSystem) -> Iterator[tuple[str, Volume]]:
    """All volumes, by names such as ``vg-one-0/lv-one-3-0``."""
    for path, volume in files.walk(ROOT):
        assert isinstance(volume, Volume)
        yield path.removeprefix(f"{ROOT}/"), volume


def follow(files: FileSystem, path: str) -> File:
    """Open a file, a device, or a link to one."""
    file = files.open(path)
    return files.open(file.content.decode()) if isinstance(file.content, Link) else file


def open_device(files: FileSystem, path: str) -> File:
    """Open a block device for a guest."""
    file = follow(files, path)
    if isinstance(file, Volume):
        show_to_guest(files, file, devices_of(files).sizes[file])
    return file


def show_to_guest(files: FileSystem, device: Volume | StandIn, size_mb: int) -> None:
    """Let a guest read the first megabytes of a device."""
    sizes = devices_of(files).sizes
    if size_mb > (device.size_mb if isinstance(device, StandIn) else sizes[device]):
        raise Failed("Cannot grow device files")
    if volume := device.volume if isinstance(device, StandIn) else device:
        expose(files, volume, size_mb)


def expose(files: FileSystem, volume: Volume, size_mb: int) -> None:
    if earlier := [it for it in volume.earlier if it < size_mb]:
        san_of(files).violations.append((NO_EARLIER_DATA, f"{volume.name} at {min(earlier)} MB"))


def snapshot_name(volume: str, snapshot_id: str) -> str:
    return f"{volume}{'' if '/lv-one-' in volume else '_one'}_s{snapshot_id}"
