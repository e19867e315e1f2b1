"""Reads the header of a user's image. qemu-img would open the files that the header names."""

from __future__ import annotations

import struct

from oned.agent.protocol.disks import megabytes
from oned.agent.system import ImageInfo

SUPPORTED = ("raw", "qcow2")
HEADER_BYTES = 512

# docs/interop/qcow2 in QEMU's sources
_QCOW = struct.Struct(">4xIQ8xQI36xQ")
_FEATURES_SINCE_VERSION = 3
_EXTERNAL_DATA_FILE = 1 << 2

_OTHERS = (
    # These would be harmless as raw disks, but would not boot.
    ("vmdk", 0, b"KDMV"),
    ("vhd", 0, b"conectix"),
    ("vhdx", 0, b"vhdxfile"),
    ("vdi", 64, b"\x7f\x10\xda\xbe"),
    ("vmdk (VMFS sparse)", 0, b"COWD"),
    ("parallels", 0, b"WithoutFreeSpace"),
    ("parallels", 0, b"WithouFreSpacExt"),
    ("qed", 0, b"QED\0"),
)


def identify(header: bytes) -> ImageInfo | None:
    """Return an image's format and, for qcow2, its virtual size and whether it names other files.

    Return None if the header is of no known format. Such an image counts as raw, and its size is
    that of its file.
    """
    if not header.startswith(b"QFI\xfb"):
        formats = (name for name, offset, magic in _OTHERS if header.startswith(magic, offset))
        return next((ImageInfo(name, 0) for name in formats), None)
    version, backing, size, encrypted, features = _QCOW.unpack_from(header.ljust(_QCOW.size, b"\0"))
    if version not in (2, 3):
        return ImageInfo(f"qcow version {version}", 0)
    data_file = version >= _FEATURES_SINCE_VERSION and features & _EXTERNAL_DATA_FILE
    name = "encrypted qcow2" if encrypted else "qcow2"
    return ImageInfo(name, megabytes(size), external=bool(backing or data_file))


def snapshots(header: bytes) -> int:
    """The number of internal snapshots of a qcow2 image."""
    return int.from_bytes(header[60:64], "big")
