"""Writes and lists CD images: ISO 9660, with Rock Ridge for Unix and Joliet for Windows.

So hosts need no mkisofs. The same input gives the same bytes.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Awaitable, Callable, Iterable, Iterator, Mapping
from typing import NamedTuple

from oned.agent.protocol.context_cd import fits

_SECTOR = 2048
_DATE = bytes([100, 1, 1, 0, 0, 0, 0])  # 2000-01-01, UTC
_NO_DATE = b"0" * 16 + b"\0"

TRAILER = bytes(32 * _SECTOR)
"""Ends an image. Some readers read ahead, and fail at the end of the disc."""

_FIRST_FREE = 19
"""Sectors 0 to 15 are unused, and 16 to 18 have the volume descriptors."""
_DIRECTORY = 2
_RECORD = struct.Struct("<BxI4xI11xB6xB")
_ENTRIES_READ_MAX = 16384


class Extent(NamedTuple):
    """The place of a file, directory or path table in an image, in bytes."""

    offset: int = 0
    size: int = 0

    @property
    def sector(self) -> int:
        """The number of the extent's first sector."""
        return self.offset // _SECTOR

    @property
    def end(self) -> int:
        """The byte offset of the first sector after the extent."""
        return self.offset + _sectors(self.size) * _SECTOR


def build(label: str, name: str, content: bytes) -> bytes:
    """Return an image with the volume label ``label``, and one file ``name`` that holds
    ``content``.
    """
    return header(label, {name: len(content)}) + content + padding(len(content)) + TRAILER


def header(label: str, sizes: Mapping[str, int]) -> bytes:
    """Return the part of an image before the file data: descriptors, path tables and directories.

    ``sizes`` maps each path to its size in bytes. A path that ends in a slash is a directory, and
    every directory of a file must be listed. The caller appends the files in the same order, each
    with its ``padding``, and then ``TRAILER``.
    """
    trees = [_Tree(sizes, is_primary=True), _Tree(sizes, is_primary=False)]
    # The length of a table or directory does not depend on the sector numbers in it.
    end = _FIRST_FREE * _SECTOR
    for tree in trees:
        tree.table = Extent(end, len(tree.path_table("<")))
        end = Extent(tree.table.end, tree.table.size).end
    for tree in trees:
        for path in tree.directories:
            tree.places[path] = place = Extent(end, len(tree.directory(path)))
            end = place.end
    for path, size in sizes.items():
        if not path.endswith("/"):
            trees[0].places[path] = trees[1].places[path] = place = Extent(end, size)
            end = place.end
    parts = [
        bytes(16 * _SECTOR),
        *(_descriptor(tree, label, _sectors(end + len(TRAILER))) for tree in trees),
        b"\xffCD001\x01",
        *(tree.path_table(order) for tree in trees for order in "<>"),
        *(tree.directory(path) for tree in trees for path in tree.directories),
    ]
    return b"".join(map(_whole_sectors, parts))


def padding(size: int) -> bytes:
    """Return the zero bytes that fill up the last sector of a file of ``size`` bytes."""
    return bytes(-size % _SECTOR)


class _Tree:
    """The directories of the primary volume, with Rock Ridge, or those of Joliet."""

    def __init__(self, paths: Iterable[str], *, is_primary: bool) -> None:
        """Arrange ``paths`` as the directory tree of the primary (Rock Ridge) or the Joliet
        volume.
        """
        self.is_primary = is_primary
        self.encoding = "ascii" if is_primary else "utf-16-be"
        self._keys = {
            path: _short_name(path, number) if is_primary else _name(path).encode(self.encoding)
            for number, path in enumerate(paths)
        }
        self._children: dict[str, list[str]] = {}
        for path in sorted(self._keys, key=self._keys.__getitem__):
            self._children.setdefault(_parent(path), []).append(path)
        self.directories = [""]
        for path in self.directories:  # breadth first, as path tables need it
            self.directories += [it for it in self._children.get(path, ()) if it.endswith("/")]
        self.table = Extent()
        self.places = dict.fromkeys(["", *self._keys], Extent())

    def path_table(self, byte_order: str) -> bytes:
        """Encode the table of all directories.

        ``byte_order`` is ``<`` or ``>``, as in ``struct``.
        """
        numbers = {path: number for number, path in enumerate(self.directories, 1)}
        table = b""
        for path in self.directories:
            key = self._keys.get(path, b"\0")
            parent = numbers[_parent(path)]
            table += struct.pack(f"{byte_order}BxIH", len(key), self.places[path].sector, parent)
            table += _padded(key, 2)
        return table

    def directory(self, path: str) -> bytes:
        """Encode the records of a directory, padded to full sectors.

        The first two are ``.`` (named 0) and ``..`` (named 1).
        """
        rock_ridge = _field(b"SP", b"\xbe\xef\0") + _field(b"ER", b"\x0a\0\0\x01RRIP_1991A")
        data = self._record(b"\0", path, b"" if path else rock_ridge)
        data += self._record(b"\1", _parent(path))
        for child in self._children.get(path, ()):
            name = _field(b"NM", b"\0" + _name(child).encode())
            record = self._record(self._keys[child], child, after=name)
            if len(data) % _SECTOR + len(record) > _SECTOR:  # No record may span two sectors.
                data = _whole_sectors(data)
            data += record
        return _whole_sectors(data)

    def _record(self, key: bytes, path: str, before: bytes = b"", after: bytes = b"") -> bytes:
        """Encode the directory record of ``path``, with ``key`` as its file identifier.

        ``before`` and ``after`` are Rock Ridge fields around the file mode. Joliet omits all three.
        """
        is_directory = not path or path.endswith("/")
        unix = before + _mode(0o040555 if is_directory else 0o100555) + after
        flags = _DIRECTORY if is_directory else 0
        return _record(key, self.places[path], flags, unix if self.is_primary else b"")


def _name(path: str) -> str:
    """Return the last component of a path, without a trailing slash."""
    return path.rstrip("/").rpartition("/")[2]


def _parent(path: str) -> str:
    """Return a path's parent directory with a trailing slash, or "" for the root directory."""
    return "".join(path.rstrip("/").rpartition("/")[:2])


def _short_name(path: str, number: int) -> bytes:
    """Return a unique 8.3 name, for readers without Rock Ridge and Joliet."""
    if path.endswith("/"):
        return f"DIR{number}".encode()
    is_short = re.fullmatch(r"[a-z0-9_]{1,8}\.[a-z0-9_]{1,3}", name := _name(path))
    return f"{name.upper() if is_short else f'FILE{number}.'};1".encode()


async def contents(read: Callable[[int, int], Awaitable[bytes]]) -> dict[str, Extent]:
    """Return the extent of each file and directory of an image, by its Rock Ridge path.

    Directories end in a slash, as for ``header``. Links are left out. ``read`` takes an offset and
    a size. The result is empty if the data is not an ISO 9660 image.

    Paths that a VM's context CD does not allow are left out too. No further directory is read after
    ``_ENTRIES_READ_MAX`` entries.
    """
    volume = await read(16 * _SECTOR, _SECTOR)
    extents = dict[str, Extent]()
    if len(volume) < _SECTOR or not volume.startswith(b"\x01CD001"):
        return extents
    _, sector, size, *_ = _RECORD.unpack_from(volume, 156)
    pending = [("", Extent(sector * _SECTOR, size))]
    while pending and len(extents) < _ENTRIES_READ_MAX:
        parent, place = pending.pop()
        data = await read(place.offset, min(place.size, _ENTRIES_READ_MAX * 256))
        for name, flags, extent in _records(data):
            if "/" not in name and fits(path := parent + name):
                if flags & _DIRECTORY:
                    pending.append((path := f"{path}/", extent))
                extents[path] = extent
    return extents


def _records(data: bytes) -> Iterator[tuple[str, int, Extent]]:
    """Parse a directory, and yield the Rock Ridge name, flags and extent of each entry.

    Symbolic links and entries without a Rock Ridge name are skipped.
    """
    for start in range(0, len(data), _SECTOR):
        rest = data[start : start + _SECTOR]
        while len(rest) >= _RECORD.size and rest[0]:
            length, sector, size, flags, key_length = _RECORD.unpack_from(rest)
            extensions = rest[_RECORD.size + (key_length | 1) : length]
            rest = rest[length:]
            fields = {}
            while extensions[2:3] > b"\3":
                fields[extensions[:2]] = extensions[4 : extensions[2]]
                extensions = extensions[extensions[2] :]
            if b"NM" in fields and b"SL" not in fields:
                name = fields[b"NM"][1:].decode(errors="replace")
                yield name, flags, Extent(sector * _SECTOR, size)


def _sectors(size: int) -> int:
    """Return the number of sectors that ``size`` bytes need."""
    return -(-size // _SECTOR)


def _descriptor(tree: _Tree, label: str, total_sectors: int) -> bytes:
    """Encode the primary or the Joliet volume descriptor, depending on ``tree``."""

    def text(value: str, size: int) -> bytes:
        """Encode a text field, padded with spaces or truncated to ``size`` bytes."""
        return value.ljust(size).encode(tree.encoding)[:size]

    fields = [
        bytes([1 if tree.is_primary else 2]) + b"CD001\x01\0",
        text("", 32),  # system
        text(label, 32),
        bytes(8),
        _both("I", total_sectors),
        (b"" if tree.is_primary else b"%/E").ljust(32, b"\0"),
        _both("H", 1) * 2,  # volume 1 of 1
        _both("H", _SECTOR),
        _both("I", tree.table.size),
        struct.pack("<II", tree.table.sector, 0),
        struct.pack(">II", _sectors(tree.table.end), 0),
        _record(b"\0", tree.places[""], _DIRECTORY),
        text("", 128) * 4,  # volume set, publisher, preparer, application
        text("", 37) * 3,  # copyright, abstract, bibliography
        _NO_DATE * 4,
        b"\x01",  # version of the file structure
    ]
    return b"".join(fields)


def _record(name: bytes, place: Extent, flags: int, extensions: bytes = b"") -> bytes:
    """Encode a directory record. ``extensions`` are its Rock Ridge fields."""
    body = _both("I", place.sector) + _both("I", place.size) + _DATE + bytes([flags, 0, 0])
    body += _both("H", 1) + _padded(bytes([len(name)]) + name, 2) + _padded(extensions, 2)
    return bytes([len(body) + 2, 0]) + body


def _mode(mode: int) -> bytes:
    """Encode the Rock Ridge PX field of a file with this mode, one link, and root as its owner."""
    return _field(b"PX", b"".join(_both("I", number) for number in (mode, 1, 0, 0)))


def _field(signature: bytes, data: bytes) -> bytes:
    """Encode a Rock Ridge field: its two-letter signature, length, version and data."""
    return signature + bytes([len(data) + 4, 1]) + data


def _both(code: str, number: int) -> bytes:
    """Pack a number as the ``struct`` type ``code``, first little-endian and then big-endian."""
    return struct.pack(f"<{code}", number) + struct.pack(f">{code}", number)


def _whole_sectors(data: bytes) -> bytes:
    """Pad ``data`` with zero bytes to a multiple of the sector size."""
    return _padded(data, _SECTOR)


def _padded(data: bytes, multiple: int) -> bytes:
    """Pad ``data`` with zero bytes until its length is divisible by ``multiple``."""
    return data + bytes(-len(data) % multiple)
