"""Recognizes files that would pass for raw disks but cannot boot.

These are archives, web pages and truncated disks. A raw disk has no magic number and may hold
anything, so a file is refused only on positive evidence. ``start`` is always a file's first bytes.
"""

from __future__ import annotations

import json
import re
import struct
import tarfile

from oned.agent.errors import Failed

_SECTOR = 512
_EXTRACT = "Extract the disk from it, and import that"
_DECOMPRESS = "Decompress it first: gzip, bzip2, xz and zstd are supported"
_UNZIP = "Upload it with oneimage create --upload: zip cannot be unpacked from a URL or an archive"
_MERGE = "Import its -flat.vmdk, or merge its files with: qemu-img convert -O qcow2 FILE NEW_FILE"
_CHECK = "Check that PATH is the file itself, and not a download, login or error page"
_FILES = (
    (rb"PK(\x03\x04|\x05\x06|\x07\x08)", "a zip archive", _UNZIP),
    (rb"7z\xbc\xaf\x27\x1c", "a 7z archive", _EXTRACT),
    (rb"Rar!\x1a\x07", "a RAR archive", _EXTRACT),
    (rb"07070[127][0-9A-Fa-f]{70}", "a cpio archive", _EXTRACT),
    (rb"!<arch>\n|\xed\xab\xee\xdb|MSCF\0{4}", "a software package or an archive", _EXTRACT),
    (rb"VMA\0\0\0\0\x01", "a Proxmox backup archive", _EXTRACT),
    (rb"(\xef\xbb\xbf)?\s*# Disk DescriptorFile", "a VMDK descriptor", _MERGE),
    (rb"\x04\x22\x4d\x18|\x02\x21\x4c\x18", "compressed with lz4", _DECOMPRESS),
    (rb"LZIP\x01", "compressed with lzip", _DECOMPRESS),
    (rb"\x89LZO\0", "compressed with lzop", _DECOMPRESS),
    (rb"\x5d\0\0(?!\0\0)", "compressed with lzma", _DECOMPRESS),
    (rb"\x1f\x9d\x90", "compressed with compress (.Z)", _DECOMPRESS),
    (rb"version https://git-lfs", "a Git LFS pointer", _CHECK),
    (rb"d8:announce", "a torrent file", _CHECK),
    (rb"%PDF-", "a PDF document", _CHECK),
)
_TEXTS = ((r"\s*<[!?A-Za-z]", "an HTML or XML page"), (r'[\s\[]*\{\s*"', "a JSON document"))

_MBR_PARTITION = struct.Struct("<B3xB3xII")
_GPT_HEADER = struct.Struct("<72xQII")
_GPT_PARTITION = struct.Struct("<16s24xQ")
_GPT_PROTECTIVE = 0xEE
_ISO_OFFSET = 32768
_ISO_VOLUME = struct.Struct("<80xI44xH")
_EXT_OFFSET = 1024
_EXT_SUPERBLOCK = struct.Struct("<4xI16xI28x2s")


def check_kind(start: bytes) -> None:
    """Raise ``Failed`` if the first bytes of a file show that it is not a disk."""
    if _has_boot_sector(start):
        return
    for magic, kind, advice in _FILES:
        if re.match(magic, start):
            raise Failed(f"The image is {kind}, not a disk. {advice}")
    text = start.decode(json.detect_encoding(start), errors="replace")
    for pattern, kind in _TEXTS:
        if "\0" not in text and re.match(pattern, text):
            raise Failed(f"The image is {kind}, not a disk. {_CHECK}")


def check_length(start: bytes, size: int) -> None:
    """Raise ``Failed`` if a raw disk ends before its partitions or its file system do."""
    if size < (needed := _declared_length(start)):
        raise Failed(
            f"The image is cut off: it has {size} bytes, but its partitions or file system need"
            f" {needed}. Download or copy it again"
        )


def is_disk(start: bytes) -> bool:
    """Whether a file begins with a boot sector or a known file system."""
    return _has_boot_sector(start) or bool(_declared_length(start))


def _declared_length(start: bytes) -> int:
    """Return the size in bytes that a disk's partition table or file system needs; 0 if unknown."""
    padded = start.ljust(2 * _ISO_OFFSET, b"\0")
    return _iso_end(padded) or _partitions_end(padded) or _ext_end(padded)


def _has_boot_sector(start: bytes) -> bool:
    return start.startswith(b"\x55\xaa", _SECTOR - 2)


def is_tar(start: bytes) -> bool:
    """Return True if a file begins with a valid tar header.

    The header's checksum decides, since the oldest format has no magic number.
    """
    try:
        tarfile.TarInfo.frombuf(start[:_SECTOR], "latin-1", "replace")
    except tarfile.HeaderError:
        return False
    return True


def _iso_end(start: bytes) -> int:
    """Return the size in bytes of the ISO 9660 file system, or 0 if there is none."""
    blocks, block_size = _ISO_VOLUME.unpack_from(start, _ISO_OFFSET)
    return int(blocks * block_size) if start.startswith(b"\x01CD001", _ISO_OFFSET) else 0


def _ext_end(start: bytes) -> int:
    """Return the size in bytes of the ext2, ext3 or ext4 file system, or 0 if there is none."""
    blocks, exponent, magic = _EXT_SUPERBLOCK.unpack_from(start, _EXT_OFFSET)
    return int(blocks * 1024 << exponent) if magic == b"\x53\xef" and exponent in range(7) else 0


def _partitions_end(start: bytes) -> int:
    """Return the byte offset at which the last MBR or GPT partition ends; 0 without a table."""
    entries = list(_MBR_PARTITION.iter_unpack(start[446:510]))
    # The boot sector of a FAT or NTFS file system has code or text in place of the table.
    is_volume = re.match(rb"(?s).{3}(NTFS|EXFAT)|(.{54}|.{82})FAT", start)
    if not _has_boot_sector(start) or is_volume or any(it[0] not in (0, 0x80) for it in entries):
        return 0
    if any(kind == _GPT_PROTECTIVE for _, kind, _, _ in entries):
        return _gpt_end(start)
    return _SECTOR * max(int(first + count) if kind else 0 for _, kind, first, count in entries)


def _gpt_end(start: bytes) -> int:
    """Return the byte offset at which the last GPT partition ends, or 0 without a valid table.

    The backup table does not count: shrunk images lack it, and still boot.
    """
    sector, count, step = _GPT_HEADER.unpack_from(start, _SECTOR)
    if not start.startswith(b"EFI PART", _SECTOR) or not step:
        return 0
    offsets = range(sector * _SECTOR, len(start) - _GPT_PARTITION.size, step)[:count]
    entries = (_GPT_PARTITION.unpack_from(start, offset) for offset in offsets)
    return _SECTOR * max((int(last) + 1 for kind, last in entries if any(kind)), default=0)
