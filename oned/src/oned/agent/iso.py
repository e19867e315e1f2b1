"""A CD image with one file: ISO 9660 (ECMA-119), with Rock Ridge for Unix and Joliet for Windows.

Written here so that hosts need no mkisofs. The same input gives the same bytes.
"""

from __future__ import annotations

import struct
from typing import NamedTuple

_SECTOR = 2048
_DATE = bytes([100, 1, 1, 0, 0, 0, 0])  # 2000-01-01, UTC
_NO_DATE = b"0" * 16 + b"\0"
_PADDING_SECTORS = 32  # Some readers read ahead, and fail at the end of the disc.


class _Tree(NamedTuple):
    """A volume descriptor's type, and the sectors of its two path tables and its root directory."""

    kind: int
    encoding: str
    escapes: bytes
    path_tables: int
    root: int


# Sectors 0 to 15 are unused, and 16 to 18 have the volume descriptors.
_PRIMARY = _Tree(1, "ascii", b"", path_tables=19, root=23)
_JOLIET = _Tree(2, "utf-16-be", b"%/E", path_tables=21, root=24)
_CONTENT = 25


def build(label: str, name: str, content: bytes) -> bytes:
    """The image. ``name`` has at most eight characters, a dot, and three more."""
    total = _CONTENT + len(_whole_sectors(content)) // _SECTOR + _PADDING_SECTORS
    directory = _mode(0o040555)
    rock_ridge = _field(b"SP", b"\xbe\xef\0") + _field(b"ER", b"\x0a\0\0\x01RRIP_1991A")
    file = _mode(0o100444) + _field(b"NM", b"\0" + name.encode())
    parts = [
        bytes(16 * _SECTOR),
        _descriptor(_PRIMARY, label, total),
        _descriptor(_JOLIET, label, total),
        b"\xffCD001\x01",
        *(_path_table(tree, order) for tree in (_PRIMARY, _JOLIET) for order in "<>"),
        _root(_PRIMARY, b"\0", rock_ridge + directory)
        + _root(_PRIMARY, b"\1", directory)
        + _record(f"{name.upper()};1".encode(), _CONTENT, len(content), extensions=file),
        _root(_JOLIET, b"\0")
        + _root(_JOLIET, b"\1")
        + _record(name.encode(_JOLIET.encoding), _CONTENT, len(content)),
        content,
        bytes(_PADDING_SECTORS * _SECTOR),
    ]
    return b"".join(map(_whole_sectors, parts))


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
    return _record(name, tree.root, _SECTOR, flags=2, extensions=extensions)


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
