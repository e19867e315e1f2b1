"""Recognizes compressed data by its magic number, and decompresses it."""

from __future__ import annotations

import bz2
import gzip
import lzma
import re
import subprocess
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

from oned.agent.errors import Failed
from oned.agent.linux import programs
from oned.agent.transfers.unpacking.readers import Readable, blocks


class _Zstd:
    """Decompresses a stream with the ``zstd`` program, since Python has zstd only from 3.14."""

    def __init__(self, stream: Readable) -> None:
        """Start ``zstd``, and a thread that writes ``stream`` to its input."""
        command = [programs.find("zstd"), "-dcq", "--memory=256MB"]
        pipe = subprocess.PIPE
        self._process: Any = subprocess.Popen(command, stdin=pipe, stdout=pipe, stderr=pipe)  # noqa: S603
        self._thread = ThreadPoolExecutor(1)
        self._feeding = self._thread.submit(self._feed, stream)

    def _feed(self, stream: Readable) -> None:
        """Copy the compressed stream to the stdin of ``zstd``, and then close that pipe."""
        with suppress(BrokenPipeError), self._process.stdin as pipe:
            pipe.writelines(blocks(stream))

    def read(self, size: int, /) -> bytes:
        """Return up to ``size`` decompressed bytes.

        At the end, raise ``Failed`` if ``zstd`` failed.
        """
        data: bytes = self._process.stdout.read(size)
        if len(data) < size:
            self._feeding.result()
            if self._process.wait():
                reason = self._process.stderr.readline().decode(errors="replace").split(":")[-1]
                raise Failed(f"The image is cut off or damaged. zstd says: {reason.strip()}")
        return data

    def close(self) -> None:
        """Kill ``zstd``, and wait for it and for the feeding thread."""
        with self._process:
            self._process.kill()
            self._thread.shutdown()


_DECOMPRESSORS: dict[bytes, Callable[[Any], Any]] = {
    rb"\x1f\x8b\x08": gzip.open,
    rb"BZh[1-9]": bz2.open,
    rb"\xfd7zXZ\0": lzma.open,
    rb"\x28\xb5\x2f\xfd|[\x50-\x5f]\x2a\x4d\x18": _Zstd,  # pzstd begins with a skippable frame.
}


def decompressor(start: bytes) -> Callable[[Readable], Any] | None:
    """Return a function that decompresses a stream with these first bytes; None if none applies."""
    return next(
        (opener for magic, opener in _DECOMPRESSORS.items() if re.match(magic, start)), None
    )
