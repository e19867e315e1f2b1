"""Packs a file of UEFI variables into text, for results, orders and the zone's tables."""

from __future__ import annotations

import zlib
from base64 import b64decode, b64encode
from collections.abc import Iterable

from oned.agent.protocol import wire

PACKED_MAX = 384 * 1024
"""The most characters of a packed file. That fits a full store of 256 KiB; 10,000 is typical."""

_FILE_BYTES_MAX = 64 << 20
"""The size of aarch64's file, which is the largest. Nearly all of it is padding."""
_SIZE_BYTES = 4


def pack(content: bytes) -> list[str]:
    """Compress a file into pieces of base64. Return [] if it is empty or too large."""
    if not 0 < len(content) <= _FILE_BYTES_MAX:
        return []
    size = len(content).to_bytes(_SIZE_BYTES, "big")
    text = b64encode(size + zlib.compress(content.rstrip(b"\0"))).decode()
    return wire.pieces(text) if len(text) <= PACKED_MAX else []


def unpack(pieces: Iterable[str]) -> bytes:
    """Return the file that ``pack`` was given. Raise ``ValueError`` if the pieces are damaged."""
    packed = b64decode("".join(pieces), validate=True)
    size = int.from_bytes(packed[:_SIZE_BYTES], "big")
    stream = zlib.decompressobj()
    try:
        content = stream.decompress(packed[_SIZE_BYTES:], _FILE_BYTES_MAX + 1)
    except zlib.error as error:
        raise ValueError(f"they are damaged: {error}") from error
    if not (stream.eof and len(content) <= size <= _FILE_BYTES_MAX):
        raise ValueError("they are incomplete or too large")
    return content.ljust(size, b"\0")
