"""Reads a user's file or URL, in a process of its own that is limited and can be killed."""

from __future__ import annotations

import bz2
import gzip
import io
import json
import lzma
import os
import resource
import socket
import stat
import sys
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPException, IncompleteRead, InvalidURL
from itertools import chain
from typing import Any, BinaryIO

from oned.agent import contents, formats, urls
from oned.agent.errors import Failed
from oned.agent.system import MB, ImageInfo

_BLOCK = 64 * 1024
_ZEROS = bytes(_BLOCK)
_MEMORY = 512 * MB

_DECOMPRESSORS: dict[bytes, Callable[..., Any]] = {
    b"\x1f\x8b\x08": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ\0": lzma.open,
}


def main() -> None:
    """Read the arguments of ``_fetch`` or ``_examine`` as JSON, and print the result."""
    resource.setrlimit(resource.RLIMIT_DATA, (_MEMORY, _MEMORY))
    request = json.load(sys.stdin)
    try:
        json.dump(_fetch(**request) if "target" in request else _examine(**request), sys.stdout)
    except Failed as error:
        sys.exit(str(error))
    except (InvalidURL, ValueError):  # Their texts quote the URL, which may be secret.
        sys.exit("The image's URL is not valid")
    except (EOFError, IncompleteRead):
        sys.exit("The image is cut off: its data ends too early. Download or copy it again")
    except HTTPException as error:  # These quote whatever service has answered.
        sys.exit(f"Cannot download the image: {type(error).__name__}")
    except (OSError, MemoryError, lzma.LZMAError, zlib.error) as error:
        sys.exit(f"Cannot copy the image: {str(error) or type(error).__name__}")


def _examine(source: str, safe_addresses: list[str]) -> ImageInfo:
    with _open(source, safe_addresses) as (stream, size):
        start = stream.read(_BLOCK)
        if info := _identify(start):
            return info
        return _raw(start, len(start) + sum(map(len, _blocks(stream))) if size is None else size)


def _fetch(source: str, safe_addresses: list[str], target: str, limit_mb: int) -> ImageInfo:
    limit, size = limit_mb * MB, 0
    with _open(source, safe_addresses) as (stream, expected), open(target, "xb") as file:
        start = stream.read(_BLOCK)
        if info := _identify(start):
            limit += limit // 20 + MB  # for qcow2's tables
        for block in chain([start], _blocks(stream)):
            size += len(block)
            if size > limit:
                raise Failed(_too_large(start, info, limit_mb))
            if block == _ZEROS:
                file.seek(size)
            else:
                file.write(block)
        file.truncate(size)
    if expected not in (None, size):
        raise Failed(f"The image has {expected} bytes, but {size} arrived. Try again")
    return info or _raw(start, size)


def _identify(start: bytes) -> ImageInfo | None:
    if not (info := formats.identify(start)):
        contents.check_kind(start)
    return info


def _too_large(start: bytes, info: ImageInfo | None, limit_mb: int) -> str:
    if not info or info.format != "qcow2" or info.size_mb > limit_mb:
        return f"The image is larger than the {limit_mb} MB that are allowed"
    # Quotas count the size of the disk, so a file must not be much larger than that.
    cause = "internal snapshots" if formats.snapshots(start) else "unused data"
    return (
        f"The image has {cause}, so its file is larger than its disk of {info.size_mb} MB."
        " Keep only the current content with: qemu-img convert -O qcow2 FILE NEW_FILE"
    )


def _raw(start: bytes, size: int) -> ImageInfo:
    if not size:
        raise Failed("The image is empty")
    contents.check_length(start, size)
    return ImageInfo("raw", formats.megabytes(size))


def _blocks(stream: BinaryIO) -> Iterator[bytes]:
    return iter(lambda: stream.read(_BLOCK), b"")


@contextmanager
def _open(source: str, safe_addresses: list[str]) -> Iterator[tuple[BinaryIO, int | None]]:
    """The decompressed content, and its size if that is known."""
    if source.startswith("/"):
        opened, size = _open_file(source)
    else:
        opened = urls.open_url(source, safe_addresses)
        size = opened.length
    with io.BufferedReader(opened) as stream:
        for magic, decompress in _DECOMPRESSORS.items():
            if stream.peek().startswith(magic):
                yield decompress(stream), None
                return
        yield stream, size


def _open_file(path: str) -> tuple[Any, int | None]:
    if not os.path.exists(path) and os.access(os.path.dirname(path), os.X_OK):
        raise Failed(
            f"No such file on {socket.gethostname()}: {path}. Copy it there, or to the same path"
            " on the zone's leader, where it must be in SAFE_DIRS and readable by everybody"
        )
    # O_PATH opens no device or FIFO. The path was checked, but a part may be a link by now.
    pinned = f"/proc/self/fd/{os.open(path, os.O_PATH)}"
    status = os.stat(pinned)
    if os.readlink(pinned) != path or not stat.S_ISREG(status.st_mode):
        raise Failed(f"{path} is not a regular file")
    if not os.access(pinned, os.R_OK):
        raise Failed(f"oneadmin cannot read it. Run on {socket.gethostname()}: chmod a+r {path}")
    return io.FileIO(pinned), status.st_size
