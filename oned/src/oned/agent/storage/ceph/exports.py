"""Replays the files of ``rbd export --export-format 2`` and ``rbd export-diff`` into a raw file.

OpenNebula 7.0 stored the increments of Ceph disks like that. Reading them needs no Ceph.
"""

from __future__ import annotations

import asyncio
import os
from collections.abc import Generator, Iterator, Sequence
from posixpath import basename
from typing import BinaryIO

from oned.agent.errors import Failed
from oned.agent.linux import files, programs
from oned.agent.protocol.disks import MB
from oned.agent.storage.ceph.facet import Converter
from oned.agent.system import Lock

_IMAGE = b"rbd image v2\n"
_DIFFS = b"rbd image diffs v2\n"
_DIFF_V1 = b"rbd diff v1\n"
_DIFF_V2 = b"rbd diff v2\n"
_OF_BACKUP = b"one_backup_"
_STEP_BYTES = 4 * MB
_NAME_BYTES_MAX = 4096


def facet() -> Converter:
    """Return the implementation of this module's interface, for ``System.facet``."""
    return _convert


async def _convert(exports: Sequence[str], path: str, lock: Lock) -> None:
    """Create a qcow2 file from an export and its diffs, by way of a temporary raw file."""
    await replay(exports, raw := f"{path}.raw")
    await programs.run("qemu-img", "convert", "-f", "raw", "-O", "qcow2", raw, path, lock=lock)
    await files.in_thread(os.unlink, raw)


async def replay(paths: Sequence[str], target: str) -> None:
    """Create a sparse file from an image's export and the diffs that follow it."""
    steps = _steps(paths, target)
    while True:
        step = asyncio.ensure_future(files.in_thread(lambda _path: next(steps, None), target))
        try:
            if await asyncio.shield(step) is None:
                return
        except asyncio.CancelledError:
            await asyncio.gather(step, return_exceptions=True)
            steps.close()
            raise


def _steps(paths: Sequence[str], target: str) -> Generator[bool, None, None]:
    """Apply the exports to a new raw file, yielding after each chunk to allow cancellation."""
    with open(target, "w+b") as disk:
        for path in paths:
            with open(path, "rb") as file:
                yield from _Export(file, disk).apply()


class _Export:
    def __init__(self, file: BinaryIO, disk: BinaryIO) -> None:
        """Prepare to read the export or diff in ``file``, and to write its data to the raw
        ``disk``.
        """
        self._file = file
        self._disk = disk
        self._snapshot = b""

    def apply(self) -> Iterator[bool]:
        """Write this export or diff to the raw file, yielding True after each chunk.

        A full export is applied only up to the snapshot that OpenNebula took for the backup,
        without later writes.
        """
        banner = self._line()
        if banner != _IMAGE:
            yield from self._diff(banner)
            return
        while self._read(1) != b"E":  # The image's features do not matter to its content.
            self._skip(self._number(8))
        if self._line() != _DIFFS:
            raise self._damaged()
        for _ in range(self._number(8)):
            yield from self._diff(self._line())
            if self._snapshot.startswith(_OF_BACKUP):
                return  # The last diff has what a running guest wrote during the export.

    def _diff(self, banner: bytes) -> Iterator[bool]:
        """Apply the diff that follows the header line ``banner``, yielding True after each
        chunk.
        """
        if banner not in (_DIFF_V1, _DIFF_V2):
            raise self._damaged()
        while (tag := self._read(1)) != b"e":
            length = self._number(8) if banner == _DIFF_V2 else None
            if tag in b"ft":
                name = self._read(min(self._number(4), _NAME_BYTES_MAX))
                self._snapshot = name if tag == b"t" else self._snapshot
            elif tag == b"s":
                self._disk.truncate(self._number(8))
            elif tag in b"wz":
                yield from self._write(self._number(8), self._number(8), is_zero=tag == b"z")
            elif tag == b"p":  # Ceph writes a length of 8 for this one byte.
                self._read(1)
            elif length is None:
                raise self._damaged()
            else:
                self._skip(length)

    def _write(self, offset: int, length: int, *, is_zero: bool) -> Iterator[bool]:
        """Write the export's next ``length`` bytes, or zeros, at ``offset``; yield after each
        chunk.
        """
        if offset + length > self._disk.seek(0, 2):
            raise self._damaged()
        for at in range(offset, offset + length, _STEP_BYTES):
            size = min(_STEP_BYTES, offset + length - at)
            data = bytes(size) if is_zero else self._read(size)
            self._disk.seek(at)
            if self._disk.read(size) != data:  # Holes stay holes.
                self._disk.seek(at)
                self._disk.write(data)
            yield True

    def _line(self) -> bytes:
        """Read a header line from the export."""
        return self._file.readline(len(_DIFFS))

    def _number(self, size: int) -> int:
        """Read a little-endian integer of ``size`` bytes. Raise ``Failed`` if it is implausible."""
        number = int.from_bytes(self._read(size), "little")
        if number >= 1 << 62:
            raise self._damaged()
        return number

    def _skip(self, size: int) -> None:
        self._file.seek(size, 1)

    def _read(self, size: int) -> bytes:
        """Read exactly ``size`` bytes of the export, or raise ``Failed``."""
        if len(data := self._file.read(size)) < size:
            raise self._damaged()
        return data

    def _damaged(self) -> Failed:
        """Return the error that the export is damaged at the current position."""
        return Failed(f"{basename(self._file.name)} is damaged at byte {self._file.tell()}")
