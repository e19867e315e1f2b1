"""Examines or copies a disk image from a user's file or URL.

It runs in a process of its own, which has a memory limit and can be killed. A *verbatim* source,
such as a kernel, is not a disk, so it is neither unpacked nor validated as one.
"""

from __future__ import annotations

import io
import json
import lzma
import os
import resource
import socket
import stat
import sys
import time
import zlib
from collections.abc import Generator, Iterator
from contextlib import closing, contextmanager
from functools import partial
from http.client import HTTPException, IncompleteRead, InvalidURL
from tarfile import TarError
from typing import Any, BinaryIO
from zipfile import BadZipFile

from oned.agent.errors import Failed
from oned.agent.execution import progress
from oned.agent.formats import contents, image_headers
from oned.agent.protocol import Reading
from oned.agent.protocol.disks import MB, megabytes
from oned.agent.system import ImageInfo
from oned.agent.transfers import urls
from oned.agent.transfers.unpacking import archives, conversion
from oned.agent.transfers.unpacking.archives import Entry
from oned.agent.transfers.unpacking.readers import BLOCK, Lookahead, Meter, blocks, drain

_ZEROS = bytes(BLOCK)
_MEMORY = 512 * MB
_DAMAGED = "The archive is cut off or damaged. Download or copy it again"


def main() -> None:
    """Read a JSON request from stdin, and print the image's ``ImageInfo`` as JSON.

    If the request has a ``target``, also copy the image there. On failure, exit with a message for
    the user.
    """
    resource.setrlimit(resource.RLIMIT_DATA, (_MEMORY, conversion.MEMORY))
    request = json.load(sys.stdin)
    source = _Source(request.pop("source"), request.pop("safe_addresses"), request.pop("reading"))
    try:
        json.dump(_fetch(source, **request) if request else _examine(source), sys.stdout)
    except Failed as error:
        sys.exit(str(error))
    except (InvalidURL, ValueError):  # Their texts quote the URL, which may be secret.
        sys.exit(_DAMAGED if source.is_file else "The image's URL is not valid")
    except (EOFError, IncompleteRead):
        sys.exit("The image is cut off: its data ends too early. Download or copy it again")
    except (TarError, BadZipFile, RecursionError):
        sys.exit(_DAMAGED)
    except HTTPException as error:  # These quote whatever service has answered.
        sys.exit(f"Cannot download the image: {type(error).__name__}")
    except (OSError, MemoryError, lzma.LZMAError, zlib.error) as error:
        sys.exit(f"Cannot copy the image: {str(error) or type(error).__name__}")


class _Source:
    """The source of an image: a URL, or a path without symbolic links."""

    def __init__(self, source: str, safe_addresses: list[str], reading: Reading) -> None:
        """Store the absolute path or URL ``source``, without opening it.

        ``safe_addresses`` are the restricted networks that a download may still reach. ``reading``
        has options such as checksums and a rate limit.
        """
        self.is_file = source.startswith("/")
        self.is_verbatim = reading.get("verbatim", False)
        self._source = source
        self._safe_addresses = safe_addresses
        self._reading = reading
        self._next_report = 0.0

    def say(self, line: str) -> None:
        """Replace the content of the progress file with ``line``, if the request names such a file.

        The line is dropped if the last write was less than half of ``progress.SECONDS`` ago.
        """
        if "progress" in self._reading and time.monotonic() >= self._next_report:
            self._next_report = time.monotonic() + progress.SECONDS / 2
            with open(self._reading["progress"], "w", encoding="utf-8") as file:
                file.write(line)

    @contextmanager
    def open(self, *, is_read_whole: bool) -> Iterator[Entry]:
        """Open the source, and yield the unpacked disk.

        With ``is_read_whole``, the rest of the archive or download is read and verified on exit,
        unless the block raises.
        """
        read = self._read_file if self.is_file else self._read_url
        with closing(read()) as disks:
            yield next(disks)
            if is_read_whole:
                next(disks, None)

    def _read_file(self) -> Generator[Entry, None, None]:
        """Verify the local file's checksums, and yield its disk as a stream that reports
        progress.
        """
        opened, size = _open_file(self._source)

        def report(verb: str, _count: int) -> None:
            """Report the position in the file as progress, labelled with ``verb``."""
            self.say(progress.line(verb, opened.tell(), size))

        with io.BufferedReader(opened) as file:
            if checksums := self._reading.get("checksums"):
                Meter(file, partial(report, "Verifying"), checksums).verify(size)
                file.seek(0)
            with closing(self._unpack(Entry(Lookahead(file), size), file)) as disks:
                for disk in disks:
                    meter = Meter(disk.stream, partial(report, "Reading"), {})
                    yield disk._replace(stream=Lookahead(meter))

    def _read_url(self) -> Generator[Entry, None, None]:
        """Start the download, and yield the unpacked disk as the only item.

        When the generator is advanced again, it reads the rest of the download, and raises
        ``Failed`` if the length or a checksum is wrong.
        """
        response = urls.open_url(self._source, self._safe_addresses)
        size = response.length
        with io.BufferedReader(response) as stream:
            meter = Meter(
                stream,
                lambda count: self.say(progress.line("Downloading", count, size)),
                self._reading.get("checksums", {}),
                self._reading.get("bytes_per_second", 0),
            )
            yield from self._unpack(Entry(Lookahead(meter), size), None)
            meter.verify(size)

    def _unpack(self, entry: Entry, file: BinaryIO | None) -> Generator[Entry, None, None]:
        """Yield the one disk inside ``entry``, or ``entry`` itself if the source is verbatim.

        ``file`` is the same content as a seekable file, which a zip archive needs.
        """
        if self.is_verbatim:
            yield entry
        else:
            yield from archives.find_disk(entry, self._reading.get("member", ""), file)


def _examine(source: _Source) -> ImageInfo:
    """Return the format and size that the image would have after an import, without copying it."""
    with source.open(is_read_whole=False) as disk:
        start = disk.stream.peek()
        if info := _identify(source, disk):
            return info._replace(format="qcow2") if info.format in conversion.FORMATS else info
        return _raw(source, start, drain(disk.stream) if disk.size is None else disk.size)


def _fetch(source: _Source, target: str, limit_mb: int) -> ImageInfo:
    """Copy the disk to the new sparse file ``target``, and return its format and size.

    The formats of other hypervisors are converted to qcow2. Raise ``Failed`` if the image is
    invalid or truncated, or exceeds ``limit_mb`` plus an allowance for its format's metadata.
    """
    limit = limit_mb * MB
    size = 0
    with source.open(is_read_whole=True) as disk, open(target, "xb") as file:
        start = disk.stream.peek()
        if info := _identify(source, disk):
            limit += limit // 20 + MB  # for its tables
        foreign = info.format if info and info.format in conversion.FORMATS else ""
        for block in blocks(disk.stream):
            size += len(block)
            if size > limit + (conversion.OVERHEAD if foreign else 0):
                raise Failed(_too_large(start, info, limit_mb))
            if block == _ZEROS:
                file.seek(size)
            else:
                file.write(block)
        file.truncate(size)
    if disk.size not in (None, size):
        raise Failed(f"The image has {disk.size} bytes, but {size} arrived. Try again")
    if foreign:
        os.rename(target, original := f"{target}.{foreign}")
        conversion.convert(foreign, original, target, limit, source.say)
        os.remove(original)
        with open(target, "rb") as converted:
            info = image_headers.identify(converted.read(image_headers.HEADER_BYTES))
    return info or _raw(source, start, size)


def _identify(source: _Source, disk: Entry) -> ImageInfo | None:
    """Return the format and size in a disk's header, or None if it is raw or verbatim.

    Raise ``Failed`` if it is evidently not a disk, or is not safe to convert.
    """
    if source.is_verbatim:
        return None
    if not (info := image_headers.identify(start := disk.stream.peek())):
        contents.check_kind(start)
    elif info.format in conversion.FORMATS:
        return info._replace(size_mb=conversion.size_mb(info.format, disk.stream))
    return info


def _too_large(start: bytes, info: ImageInfo | None, limit_mb: int) -> str:
    """Return the error message for an image over the limit. ``start`` has its first bytes."""
    if not info or info.format != "qcow2" or info.size_mb > limit_mb:
        return f"The image is larger than the {limit_mb} MB that are allowed"
    # Quotas count the size of the disk, so a file must not be much larger than that.
    cause = "internal snapshots" if image_headers.snapshots(start) else "unused data"
    return (
        f"The image has {cause}, so its file is larger than its disk of {info.size_mb} MB."
        " Keep only the current content with: qemu-img convert -O qcow2 FILE NEW_FILE"
    )


def _raw(source: _Source, start: bytes, size: int) -> ImageInfo:
    """Return the ``ImageInfo`` of a raw file of ``size`` bytes that begins with ``start``.

    Raise ``Failed`` if it is empty or truncated, unless the source is verbatim.
    """
    if source.is_verbatim:
        return ImageInfo("raw", max(megabytes(size), 1))
    if not size:
        raise Failed("The image is empty")
    contents.check_length(start, size)
    return ImageInfo("raw", megabytes(size))


def _open_file(path: str) -> tuple[Any, int | None]:
    """Open a file for reading, and return it with its size in bytes.

    Raise ``Failed`` if it is missing, unreadable, not a regular file, or reached through a link.
    Raise ``OSError`` if its directory is missing or inaccessible.
    """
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
