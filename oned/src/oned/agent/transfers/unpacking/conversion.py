"""Converts the disks of other hypervisors to qcow2.

qemu-img opens any file that a disk's header names. So it gets only a private copy whose header was
checked here, is told the format, and runs with limits on memory and file size.
"""

from __future__ import annotations

import json
import os
import re
import struct
import subprocess
from collections.abc import Callable
from typing import NamedTuple
from uuid import UUID

from oned.agent.errors import Failed
from oned.agent.linux import programs
from oned.agent.protocol.disks import MB, megabytes
from oned.agent.transfers.unpacking.readers import BLOCK, Lookahead

MEMORY = 1024 * MB
OVERHEAD = 272 * MB
"""How much larger than its disk a file may be: a VHDX has blocks of up to 256 MB, and a log."""

_HEADERS_MAX = 64 * MB
_SECTOR = 512
_VHD_DYNAMIC = 3
_VHDX_REGIONS = 192 * 1024
_VHDX_METADATA = UUID("8b7ca206-4790-4b9a-b8fe-575f050f886e").bytes_le
_VHDX_PARAMETERS = UUID("caa16737-fa36-4d43-b3b6-33f0aa44e76b").bytes_le
_VHDX_SIZE = UUID("2fa54224-cd1b-4876-b211-5dbed83bf4b8").bytes_le
_VHDX_HAS_PARENT = 2


def _vmdk_size(stream: Lookahead) -> int:
    """Return a VMDK's virtual size in bytes, or 0 if it depends on other files."""
    (sectors,) = struct.unpack_from("<12xQ", start := stream.peek())
    # Without a capacity, qemu-img would open the extents that the descriptor lists.
    is_whole = re.search(rb'createType\s*=\s*"(monolithicSparse|streamOptimized)"', start)
    has_parent = re.search(rb'parentFileNameHint\s*=\s*"[^"]', start)
    return int(sectors * _SECTOR) if is_whole and not has_parent else 0


def _vhd_size(stream: Lookahead) -> int:
    """Return a VHD's virtual size in bytes, or 0 unless it is a dynamic disk."""
    size, kind = struct.unpack_from(">48xQ4xI", stream.peek())
    return int(size) if kind == _VHD_DYNAMIC else 0


def _vdi_size(stream: Lookahead) -> int:
    """Return a VDI's virtual size in bytes, or 0 if it has a parent."""
    size, parent = struct.unpack_from("<368xQ48x16s", stream.peek())
    return 0 if any(parent) else int(size)


def _vhdx_size(stream: Lookahead) -> int:
    """Return a VHDX's virtual size in bytes, or 0 if it has a parent."""

    def read(size: int, offset: int) -> bytes:
        """Peek at ``size`` bytes at ``offset``, or return b"" if that is not below
        ``_HEADERS_MAX``.
        """
        return stream.peek(size, offset) if offset < _HEADERS_MAX else b""

    regions = dict(struct.iter_unpack("<16sQ8x", read(BLOCK, _VHDX_REGIONS)[16:-16]))
    base = regions[_VHDX_METADATA]
    items = dict(struct.iter_unpack("<16sI12x", read(BLOCK, base)[32:]))
    (flags,) = struct.unpack("<4xI", read(8, base + items[_VHDX_PARAMETERS]))
    (size,) = struct.unpack("<Q", read(8, base + items[_VHDX_SIZE]))
    return 0 if flags & _VHDX_HAS_PARENT else int(size)


class _Format(NamedTuple):
    """A format that can be converted.

    Attributes:
        size: reads the disk's size in bytes; 0 if the file depends on others.
        options: for QEMU's block driver.
        check: the arguments with which qemu-img checks it, if opening it is not enough.
    """

    size: Callable[[Lookahead], int]
    options: dict[str, str | None]
    check: tuple[str, ...] = ()


FORMATS = {
    "vmdk": _Format(_vmdk_size, {"driver": "vmdk", "backing": None}, ("check",)),
    "vhdx": _Format(_vhdx_size, {"driver": "vhdx"}, ("check", "-r", "all")),  # replays its log
    "vhd": _Format(_vhd_size, {"driver": "vpc", "force_size_calc": "current_size"}),
    "vdi": _Format(_vdi_size, {"driver": "vdi"}, ("check",)),
}


def size_mb(name: str, stream: Lookahead) -> int:
    """Return the virtual size in the header of a disk whose format is ``name``.

    Raise ``Failed`` if the header is damaged, or the disk depends on other files.
    """
    try:
        size = FORMATS[name].size(stream)
    except (struct.error, KeyError):
        raise _damaged(name) from None
    if not size:
        raise Failed(
            f"The {name} file is a snapshot, or one part of a split disk. Merge it with its other"
            " files: qemu-img convert -O qcow2 FILE NEW_FILE"
        )
    return megabytes(size)


def convert(name: str, path: str, target: str, limit: int, say: Callable[[str], None]) -> None:
    """Convert ``path`` from the format ``name`` to a qcow2 ``target`` of at most ``limit`` bytes.

    ``say`` receives progress messages. The source is checked first, which may repair a VHDX in
    place. Raise ``Failed`` if the check or the conversion fails.
    """
    spec = FORMATS[name]
    source = f"json:{json.dumps({**spec.options, 'file': {'driver': 'file', 'filename': path}})}"

    def run(file_limit: int, *arguments: str) -> None:
        """Run qemu-img with limits on memory and file size, and report its progress.

        Raise ``Failed`` if it fails.
        """
        command = [
            *(programs.find("setpriv"), "--pdeathsig", "KILL", programs.find("prlimit")),
            *(f"--data={MEMORY}", f"--fsize={file_limit}", "--core=0"),
            *(programs.find("qemu-img"), *arguments),
        ]
        last = ""
        with subprocess.Popen(  # noqa: S603
            command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, errors="replace"
        ) as process:
            for line in filter(str.strip, process.stdout or ()):
                if percent := re.match(r"\s*\((\d+)\.\d+/100%\)", line):
                    say(f"Converting {name} to qcow2: {percent[1]}%")
                else:
                    last = line
        if process.returncode and re.search("No space left|quota exceeded", last):
            raise Failed("Cannot convert the image: the datastore is full")
        if process.returncode:
            raise _damaged(name)

    if name == "vdi" and os.path.getsize(path) < _vdi_length(path):
        raise _damaged(name)
    if spec.check:
        run(limit + OVERHEAD, *spec.check, source)
    run(limit, "convert", "-p", "-O", "qcow2", source, target)


def _vdi_length(path: str) -> int:
    """Return the length in bytes that a VDI file must have, according to its header.

    qemu-img would read the missing blocks of a truncated file as zeros.
    """
    with open(path, "rb") as file:
        offset, block_size, allocated = struct.unpack_from("<344xI28xI8xI", file.read(_SECTOR))
    return int(offset + block_size * allocated)


def _damaged(name: str) -> Failed:
    """Return the error for a truncated or damaged image in the format ``name``."""
    return Failed(
        f"The {name} image is cut off or damaged. Download or copy it again, or see what is wrong"
        " with: qemu-img convert -O qcow2 FILE NEW_FILE"
    )
