"""Finds the disk inside nested archives and compression, in one pass.

Nothing is extracted under its own name, so an archive's paths, links and modes have no effect.
"""

from __future__ import annotations

import re
import tarfile
import zipfile
from collections.abc import Generator, Iterator
from contextlib import closing
from posixpath import basename, normpath
from typing import Any, BinaryIO, NamedTuple, cast

from oned.agent.errors import Failed
from oned.agent.formats import contents, image_headers
from oned.agent.transfers.unpacking.compression import decompressor
from oned.agent.transfers.unpacking.readers import BLOCK, Lookahead, drain

LAYERS_MAX = 4
MEMBERS_MAX = 64
_ZIP = b"PK\x03\x04"
_RAW_NAME = re.compile(r"(\.(raw|img|iso|vhd)|-flat\.vmdk)(\.(gz|bz2|xz|zstd?))?$", re.IGNORECASE)
_CHOOSE = "Choose one with ARCHIVE_MEMBER, or with: oneimage create --member NAME"


class NoSingleDisk(Failed):
    """The user has to name the archive's member."""


class Entry(NamedTuple):
    """A file's content, its size if that is known, and its name if it is in an archive."""

    stream: Lookahead
    size: int | None
    name: str = ""


def find_disk(entry: Entry, member: str, file: BinaryIO | None) -> Generator[Entry, None, None]:
    """Yield the one disk in the file ``entry``, which may be an archive, compressed, or plain.

    If ``member`` is not empty, it names the disk in the archive. Raise ``Failed`` if no file
    matches. Advancing the generator again reads the rest of the archive, and raises ``Failed`` if
    several match.

    A zip archive needs ``file``, a seekable file with the entry's content, since its directory is
    at its end.
    """
    walk = _Walk()
    disks = []
    is_zip = entry.stream.peek().startswith(_ZIP)
    with closing(walk.zip(file) if file and is_zip else walk.files(entry, 0)) as files:
        for inner in files:
            if (
                normpath(member) in (inner.name, basename(inner.name))
                if member
                else _is_disk(inner)
            ):
                disks.append(inner.name)
                if len(disks) == 1:
                    yield inner
    if len(disks) > 1:
        raise NoSingleDisk(f"The archive has {len(disks)} disks: {_listed(disks)}. {_CHOOSE}")
    if not disks and member and not walk.names:
        raise Failed("ARCHIVE_MEMBER is set, but the file is not an archive")
    if not disks:
        missing = f"no file {member!r}" if member else "no recognizable disk"
        raise NoSingleDisk(f"The archive has {missing}, only: {_listed(walk.names)}. {_CHOOSE}")


class _Walk:
    """Yields the innermost files. Each can be read only until the next one is requested."""

    def __init__(self) -> None:
        self.names: list[str] = []

    def files(self, entry: Entry, depth: int) -> Generator[Entry, None, None]:
        """Yield the files inside nested tar archives and compression, or else ``entry`` itself.

        Raise ``Failed`` if ``depth``, the number of layers opened so far, exceeds ``LAYERS_MAX``.
        """
        if depth > LAYERS_MAX:
            raise Failed(f"The image has more than {LAYERS_MAX} layers of archives and compression")
        start = entry.stream.peek()
        if contents.is_tar(start):
            yield from self._tar(entry.stream, depth + 1)
        elif decompress := decompressor(start):
            with closing(decompress(entry.stream)) as stream:
                yield from self.files(Entry(Lookahead(stream), None, entry.name), depth + 1)
        else:
            yield entry

    def zip(self, file: BinaryIO) -> Generator[Entry, None, None]:
        """Yield the unpacked files of a zip archive. Raise ``Failed`` if one cannot be opened."""
        with zipfile.ZipFile(file) as archive:
            for info in archive.infolist():
                name = self._count(info.filename)
                try:
                    stream = archive.open(info)
                except RuntimeError:
                    raise Failed(
                        "The zip archive is encrypted, or uses a method such as Deflate64."
                        " Extract the disk from it, and import that"
                    ) from None
                yield from self.files(Entry(Lookahead(stream), info.file_size, name), 1)

    def _tar(self, stream: Lookahead, depth: int) -> Iterator[Entry]:
        """Yield the unpacked regular files of a tar archive, and then read the stream to its
        end.
        """
        with tarfile.open(fileobj=cast("Any", stream), mode="r|", bufsize=BLOCK) as archive:
            for info in archive:
                name = self._count(info.name)
                if info.isreg() and (content := archive.extractfile(info)):
                    yield from self.files(Entry(Lookahead(content), info.size, name), depth)
        drain(stream)  # The checksum of a compressed archive follows its padding.

    def _count(self, name: str) -> str:
        """Record and return a member's normalized name. Raise ``Failed`` if there are too many."""
        self.names.append(normpath(name))
        if len(self.names) > MEMBERS_MAX:
            raise Failed(
                f"The archive has more than {MEMBERS_MAX} entries. It must contain a disk image,"
                " not a root file system or a container"
            )
        return self.names[-1]


def _is_disk(entry: Entry) -> bool:
    """Return True if an entry's name or first bytes suggest a disk, or if it is in no archive."""
    if not entry.name:
        return True
    start = entry.stream.peek()
    # macOS adds ._NAME for each file, and a kernel has a boot sector too.
    if not start or basename(entry.name).startswith(("._", "initr")) or b"HdrS" in start[514:518]:
        return False
    return bool(
        image_headers.identify(start) or _RAW_NAME.search(entry.name) or contents.is_disk(start)
    )


def _listed(names: list[str]) -> str:
    """Quote and join the first eight names, for an error message."""
    return ", ".join(repr(name[:80]) for name in names[:8]) + (", ..." if names[8:] else "")
