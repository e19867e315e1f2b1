"""A CD image without subdirectories: ISO 9660, with Rock Ridge for Unix and Joliet for Windows.

Written here so that hosts need no mkisofs. The same input gives the same bytes.
"""

from __future__ import annotations

import re
import struct
from collections.abc import Mapping
from typing import NamedTuple

_SECTOR = 2048
_DATE = bytes([100, 1, 1, 0, 0, 0, 0])  # 2000-01-01, UTC
_NO_DATE = b"0" * 16 + b"\0"

TRAILER = bytes(32 * _SECTOR)
"""Ends an image. Some readers read ahead, and fail at the end of the disc."""
NAME_BYTES_MAX = 100
"""Of a file's name in UTF-8. A directory record has at most 255 bytes, and Joliet uses UTF-16."""


class _Tree(NamedTuple):
    """A volume descriptor's type, and the sectors of its two path tables and its root directory."""

    kind: int
    encoding: str
    escapes: bytes
    path_tables: int
    root: int
    length: int = _SECTOR


# Sectors 0 to 15 are unused, and 16 to 18 have the volume descriptors.
_PRIMARY = _Tree(1, "ascii", b"", path_tables=19, root=23)
_JOLIET = _Tree(2, "utf-16-be", b"%/E", path_tables=21, root=24)


def build(label: str, name: str, content: bytes) -> bytes:
    """Return an image with one file."""
    return header(label, {name: len(content)}) + content + padding(len(content)) + TRAILER


def header(label: str, sizes: Mapping[str, int]) -> bytes:
    """Return the start of an image. The files follow in order, each with its ``padding``."""
    # The length of a directory does not depend on the sector numbers in it.
    primary, joliet = (
        tree._replace(length=len(_directory(tree, sizes, 0))) for tree in (_PRIMARY, _JOLIET)
    )
    joliet = joliet._replace(root=primary.root + _sectors(primary.length))
    first = joliet.root + _sectors(joliet.length)
    total = first + sum(map(_sectors, sizes.values())) + _sectors(len(TRAILER))
    parts = [
        bytes(16 * _SECTOR),
        *(_descriptor(tree, label, total) for tree in (primary, joliet)),
        b"\xffCD001\x01",
        *(_path_table(tree, order) for tree in (primary, joliet) for order in "<>"),
        *(_directory(tree, sizes, first) for tree in (primary, joliet)),
    ]
    return b"".join(map(_whole_sectors, parts))


def padding(size: int) -> bytes:
    return bytes(-size % _SECTOR)


def _directory(tree: _Tree, sizes: Mapping[str, int], sector: int) -> bytes:
    """Return the root directory of files whose content begins at ``sector``."""
    is_primary, records = tree.kind == _PRIMARY.kind, {}
    for number, (name, size) in enumerate(sizes.items()):
        key = _short_name(name, number) if is_primary else name.encode(tree.encoding)
        unix = _mode(0o100555) + _field(b"NM", b"\0" + name.encode()) if is_primary else b""
        records[key] = _record(key, sector, size, extensions=unix)
        sector += _sectors(size)
    rock_ridge = _field(b"SP", b"\xbe\xef\0") + _field(b"ER", b"\x0a\0\0\x01RRIP_1991A")
    mode = _mode(0o040555) if is_primary else b""
    data = _root(tree, b"\0", rock_ridge + mode if is_primary else b"") + _root(tree, b"\1", mode)
    for _, record in sorted(records.items()):
        if len(data) % _SECTOR + len(record) > _SECTOR:  # No record may span two sectors.
            data = _whole_sectors(data)
        data += record
    return _whole_sectors(data)


def _short_name(name: str, number: int) -> bytes:
    """Return a unique 8.3 name, for readers without Rock Ridge and Joliet."""
    fits = re.fullmatch(r"[a-z0-9_]{1,8}\.[a-z0-9_]{1,3}", name)
    return f"{name.upper() if fits else f'FILE{number}.'};1".encode()


def _sectors(size: int) -> int:
    return -(-size // _SECTOR)


def _descriptor(tree: _Tree, label: str, total_sectors: int) -> bytes:
    def text(value: str, size: int) -> bytes:
        return value.ljust(size).encode(tree.encoding)[:size]

    fields = [
        bytes([tree.kind]) + b"CD001\x01\0",
        text("", 32),  # system
        text(label, 32),
        bytes(8),
        _both("I", total_sectors),
        tree.escapes.ljust(32, b"\0"),
        _both("H", 1) * 2,  # volume 1 of 1
        _both("H", _SECTOR),
        _both("I", len(_path_table(tree, "<"))),
        struct.pack("<II", tree.path_tables, 0),
        struct.pack(">II", tree.path_tables + 1, 0),
        _root(tree, b"\0"),
        text("", 128) * 4,  # volume set, publisher, preparer, application
        text("", 37) * 3,  # copyright, abstract, bibliography
        _NO_DATE * 4,
        b"\x01",  # version of the file structure
    ]
    return b"".join(fields)


def _path_table(tree: _Tree, byte_order: str) -> bytes:
    return struct.pack(f"{byte_order}BxIH2x", 1, tree.root, 1)


def _root(tree: _Tree, name: bytes, extensions: bytes = b"") -> bytes:
    """The root directory as ``.`` (named 0) or as ``..`` (named 1)."""
    return _record(name, tree.root, tree.length, flags=2, extensions=extensions)


def _record(
    name: bytes, sector: int, size: int, *, flags: int = 0, extensions: bytes = b""
) -> bytes:
    body = _both("I", sector) + _both("I", size) + _DATE + bytes([flags, 0, 0]) + _both("H", 1)
    body += _padded(bytes([len(name)]) + name, 2) + _padded(extensions, 2)
    return bytes([len(body) + 2, 0]) + body


def _mode(mode: int) -> bytes:
    """With one link, and owned by root."""
    return _field(b"PX", b"".join(_both("I", number) for number in (mode, 1, 0, 0)))


def _field(signature: bytes, data: bytes) -> bytes:
    return signature + bytes([len(data) + 4, 1]) + data


def _both(code: str, number: int) -> bytes:
    """A number in both byte orders."""
    return struct.pack(f"<{code}", number) + struct.pack(f">{code}", number)


def _whole_sectors(data: bytes) -> bytes:
    return _padded(data, _SECTOR)


def _padded(data: bytes, multiple: int) -> bytes:
    return data + bytes(-len(data) % multiple)
