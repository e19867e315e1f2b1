"""The file system of a host. As POSIX allows, a power failure may undo what is not synced."""

import random
from collections.abc import Iterator
from dataclasses import dataclass, field, replace
from functools import lru_cache
from posixpath import split

from oned.agent.errors import Failed


@dataclass(frozen=True, slots=True)
class Internal:
    """A snapshot inside a qcow2 file."""

    name: str
    time: int
    writes: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class DiskImage:
    """The content of a disk; ``writes`` has a number for each time that a guest wrote to it.

    A checkpoint is one too, with its domain's ``xml`` and the last write. ``checkpoints`` has the
    number of writes before each dirty bitmap, and ``base`` the writes that an increment leaves out.
    """

    format: str = "raw"
    size_mb: int = 1
    external: bool = False
    complete: bool = True
    writes: tuple[int, ...] = ()
    xml: str = ""
    internal: tuple[Internal, ...] = ()
    checkpoints: tuple[tuple[str, int], ...] = ()
    base: tuple[int, ...] = ()


class Link(bytes):
    """The content of a symbolic link: its target. Only ``real_path`` follows it."""


Content = bytes | DiskImage


@dataclass(slots=True, eq=False)
class File:
    content: Content = b""
    synced: Content = b""
    is_mirror: bool = False

    def lose_power(self, chance: random.Random) -> None:
        if (new := self.content) != self.synced:
            torn = new[: len(new) // 2] if isinstance(new, bytes) else replace(new, complete=False)
            outcomes: tuple[Content, ...] = (self.synced, torn, new)
            self.content = self.synced = chance.choice(outcomes)


@dataclass(slots=True, eq=False)
class Directory:
    """``versions`` has its entries at the last sync, and after each change since then.

    One that ``is_shared`` is on a file server, which keeps its power.
    """

    versions: list[dict[str, File | Directory]] = field(default_factory=lambda: [{}])
    is_shared: bool = False

    @property
    def entries(self) -> dict[str, File | Directory]:
        return self.versions[-1]

    def change(self, changes: dict[str, File | Directory | None]) -> None:
        merged = {**self.entries, **changes}
        self.versions.append({name: node for name, node in merged.items() if node})

    def lose_power(self, chance: random.Random) -> None:
        if self.is_shared:
            return
        self.versions = [chance.choice(self.versions)]
        for node in self.entries.values():
            node.lose_power(chance)


@lru_cache(maxsize=1024)
def _names_in(path: str) -> tuple[str, ...]:
    return tuple(filter(None, path.split("/")))


class FileSystem:
    """Paths are absolute and normalized. Errors are ``Failed``, as the agent gets them."""

    def __init__(self) -> None:
        self.root = Directory()

    def find(self, path: str, *, synced: bool = False) -> File | Directory | None:
        """What is at a path now, or what was when each directory on the way was last synced."""
        node: File | Directory | None = self.root
        for name in _names_in(path):
            if not isinstance(node, Directory):
                return None
            node = node.versions[0 if synced else -1].get(name)
        return node

    def read(self, path: str, *, synced: bool = False) -> Content | None:
        node = self.find(path, synced=synced)
        if not isinstance(node, File):
            return None
        return node.synced if synced else node.content

    def open(self, path: str) -> File:
        if not isinstance(file := self.find(path), File):
            raise Failed(f"Cannot access storage file '{path}': No such file or directory")
        return file

    def mount(self, path: str, directory: Directory) -> None:
        parent, name = self._parent(path)
        parent.change({name: directory})
        self.sync(split(path)[0])

    def names(self, path: str) -> list[str]:
        node = self.find(path)
        return sorted(node.entries) if isinstance(node, Directory) else []

    def walk(self, path: str) -> Iterator[tuple[str, File]]:
        """All files below a directory."""
        found = self.find(path)
        for name, node in found.entries.items() if isinstance(found, Directory) else ():
            if isinstance(node, File):
                yield f"{path}/{name}", node
            else:
                yield from self.walk(f"{path}/{name}")

    def write(self, path: str, content: Content) -> File:
        parent, name = self._parent(path)
        if name not in parent.entries:
            parent.change({name: File()})
        file = parent.entries[name]
        if not isinstance(file, File):
            raise Failed(f"{path}: Is a directory")
        file.content = content
        return file

    def put(self, path: str, content: Content) -> None:
        """Create a durable file, with its directories."""
        self.make_directory(split(path)[0])
        self.write(path, content)
        self.sync(path)
        self.sync(split(path)[0])

    def make_directory(self, path: str) -> None:
        if self.find(path) is None:
            self.make_directory(split(path)[0])
            parent, name = self._parent(path)
            parent.change({name: Directory()})
            self.sync(split(path)[0])

    def sync(self, path: str) -> None:
        node = self._existing(path)
        if isinstance(node, File):
            node.synced = node.content
        else:
            del node.versions[:-1]

    def rename(self, path: str, target: str) -> None:
        node, (parent, name) = self._existing(path), self._parent(path)
        assert split(path)[0] == split(target)[0], "only renames within a directory are simulated"
        if path != target and self.names(target):
            raise Failed(f"{target}: Directory not empty")
        parent.change({name: None, split(target)[1]: node})

    def remove(self, path: str) -> None:
        if self.find(path):
            parent, name = self._parent(path)
            parent.change({name: None})

    def _existing(self, path: str) -> File | Directory:
        node = self.find(path)
        if node is None:
            raise Failed(f"{path}: No such file or directory")
        return node

    def _parent(self, path: str) -> tuple[Directory, str]:
        directory, name = split(path)
        parent = self._existing(directory)
        if not isinstance(parent, Directory):
            raise Failed(f"{directory}: Not a directory")
        return parent, name
