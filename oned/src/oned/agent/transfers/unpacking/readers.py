"""Wrappers for streams that can be read only once, such as a download."""

from __future__ import annotations

import hashlib
import time
from collections.abc import Callable, Iterator, Mapping
from typing import Protocol

from oned.agent.errors import Failed

BLOCK = 64 * 1024


class Readable(Protocol):
    def read(self, size: int, /) -> bytes:
        """Read and return ``size`` bytes; fewer only at the end of the stream."""


def blocks(stream: Readable) -> Iterator[bytes]:
    """Iterate over the rest of a stream in blocks of ``BLOCK`` bytes."""
    return iter(lambda: stream.read(BLOCK), b"")


def drain(stream: Readable) -> int:
    """Read the rest, and return its length."""
    return sum(map(len, blocks(stream)))


class Lookahead:
    """A stream whose next bytes can be inspected without consuming them."""

    def __init__(self, stream: Readable) -> None:
        self._stream = stream
        self._ahead = bytearray()

    def peek(self, size: int = BLOCK, offset: int = 0) -> bytes:
        """Return up to ``size`` bytes from ``offset`` bytes ahead, without consuming any."""
        if (missing := offset + size - len(self._ahead)) > 0:
            self._ahead += self._stream.read(missing)
        return bytes(self._ahead[offset : offset + size])

    def read(self, size: int, /) -> bytes:
        """Consume and return up to ``size`` bytes, beginning with those that were peeked at."""
        if not self._ahead:
            return self._stream.read(size)
        data = self.peek(size)
        del self._ahead[:size]
        return data


class Meter:
    """Counts, hashes and throttles a stream, and reports the count after each read."""

    def __init__(
        self,
        stream: Readable,
        report: Callable[[int], None],
        checksums: Mapping[str, str],
        bytes_per_second: int = 0,
    ) -> None:
        """Wrap ``stream`` to count, hash and throttle the bytes that are read from it.

        ``report`` is called with the total after each read. ``checksums`` has the expected hex
        digests by hashlib algorithm. A ``bytes_per_second`` of 0 is no limit.
        """
        self._stream = stream
        self._report = report
        self._checksums = checksums
        self._digests = {name: hashlib.new(name, usedforsecurity=False) for name in checksums}
        self._rate = bytes_per_second
        self._began = time.monotonic()
        self._count = 0

    def read(self, size: int, /) -> bytes:
        """Read up to ``size`` bytes, hash them, report the total, and sleep to keep the rate
        limit.
        """
        data = self._stream.read(size)
        self._count += len(data)
        for digest in self._digests.values():
            digest.update(data)
        self._report(self._count)
        if self._rate:
            time.sleep(max(0, self._began + self._count / self._rate - time.monotonic()))
        return data

    def verify(self, size: int | None) -> None:
        """Read the rest, and raise ``Failed`` unless the length and all checksums are right.

        ``size`` is the expected total in bytes, or None to accept any length.
        """
        drain(self)
        if size not in (None, self._count):
            raise Failed(f"The image has {size} bytes, but {self._count} arrived. Try again")
        for name, expected in self._checksums.items():
            if (actual := self._digests[name].hexdigest()) != expected:
                raise Failed(
                    f"The file's {name.upper()} checksum is {actual}, not {expected}. The checksum"
                    " must be that of the whole file, before it is unpacked"
                )
