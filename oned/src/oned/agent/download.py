"""Reads a user's file or URL, in a process of its own that is limited and can be killed."""

from __future__ import annotations

import base64
import bz2
import gzip
import io
import ipaddress
import json
import lzma
import os
import resource
import socket
import stat
import sys
import urllib.request
import zlib
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from http.client import HTTPException, InvalidURL
from typing import Any, BinaryIO
from urllib.parse import unquote, urlsplit

from oned.agent import formats
from oned.agent.errors import Failed
from oned.agent.system import MB, ImageInfo

_BLOCK = 64 * 1024
_ZEROS = bytes(_BLOCK)
_MEMORY = 512 * MB
_SILENCE_SECONDS = 30
_METADATA_SERVICES = ("fd00:ec2::254", "fd20:ce::254", "100.100.100.200")
"""Those of Amazon, Google and Alibaba that are not link-local."""

_DECOMPRESSORS: dict[bytes, Callable[..., Any]] = {
    b"\x1f\x8b\x08": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ\0": lzma.open,
}


def main() -> None:
    """Read the arguments of ``_fetch`` or ``_examine`` as JSON, and print the result."""
    resource.setrlimit(resource.RLIMIT_DATA, (_MEMORY, _MEMORY))
    sys.addaudithook(_refuse_metadata_services)
    request = json.load(sys.stdin)
    try:
        json.dump(_fetch(**request) if "target" in request else _examine(**request), sys.stdout)
    except Failed as error:
        sys.exit(str(error))
    except (InvalidURL, ValueError):  # Their texts quote the URL, which may be secret.
        sys.exit("The image's URL is not valid")
    except HTTPException as error:  # These quote whatever service has answered.
        sys.exit(f"Cannot download the image: {type(error).__name__}")
    except (OSError, EOFError, MemoryError, lzma.LZMAError, zlib.error) as error:
        sys.exit(f"Cannot copy the image: {str(error) or type(error).__name__}")


def _examine(source: str) -> ImageInfo:
    with _open(source) as (stream, size):
        header = stream.read(formats.HEADER_BYTES)
        if info := formats.identify(header):
            return info
        return _raw(len(header) + sum(map(len, _blocks(stream))) if size is None else size)


def _fetch(source: str, target: str, limit_mb: int) -> ImageInfo:
    info, limit, size = None, limit_mb * MB, 0
    with _open(source) as (stream, expected), open(target, "xb") as file:
        for block in _blocks(stream):
            if not size and (info := formats.identify(block)):
                limit += limit // 20 + MB  # for qcow2's tables
            size += len(block)
            if size > limit:
                raise Failed(f"The image is larger than the {limit_mb} MB that are allowed")
            if block == _ZEROS:
                file.seek(size)
            else:
                file.write(block)
        file.truncate(size)
    if expected not in (None, size):
        raise Failed(f"The image has {expected} bytes, but {size} arrived. Try again")
    return info or _raw(size)


def _raw(size: int) -> ImageInfo:
    if not size:
        raise Failed("The image is empty")
    return ImageInfo("raw", formats.megabytes(size))


def _blocks(stream: BinaryIO) -> Iterator[bytes]:
    return iter(lambda: stream.read(_BLOCK), b"")


@contextmanager
def _open(source: str) -> Iterator[tuple[BinaryIO, int | None]]:
    """The decompressed content, and its size if that is known."""
    opened, size = _open_file(source) if source.startswith("/") else _open_url(source)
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


def _open_url(url: str) -> tuple[Any, int | None]:
    parts = urlsplit(url)
    credentials, _, address = parts.netloc.rpartition("@")
    request = urllib.request.Request(parts._replace(netloc=address).geturl())  # noqa: S310
    if credentials:
        encoded = base64.b64encode(unquote(credentials).encode()).decode()
        request.add_unredirected_header("Authorization", f"Basic {encoded}")
    # The caller has checked the scheme, and urllib follows no redirect to a file.
    response = urllib.request.urlopen(request, timeout=_SILENCE_SECONDS)  # noqa: S310
    return response, getattr(response, "length", None)


def _refuse_metadata_services(event: str, arguments: tuple[Any, ...]) -> None:
    """Clouds serve a machine's credentials there. This sees addresses after DNS and redirects."""
    if event == "socket.connect":
        address = ipaddress.ip_address(arguments[1][0])
        address = getattr(address, "ipv4_mapped", None) or address
        if address.is_link_local or str(address) in _METADATA_SERVICES:
            raise Failed(f"Not allowed to download from {address}: link-local or cloud metadata")
