"""Recognizes a file by its content, and reads it as a database or as a dump."""

import bz2
import codecs
import gzip
import json
import lzma
import shutil
import zlib
from collections.abc import Callable
from contextlib import ExitStack
from pathlib import Path
from typing import IO, Any

from oned.importing.sources import dump, sqlite_file
from oned.importing.staging import SourceError, Staging

_HEAD_BYTES = 512
_COMPRESSED: dict[bytes, Callable[[IO[bytes]], Any]] = {
    b"\x1f\x8b": gzip.open,
    b"BZh": bz2.open,
    b"\xfd7zXZ\0": lzma.open,
}
_NO_DATABASE = "it is no SQLite file and no SQL dump"
_FOREIGN = {
    b'{"format":': "it is a backup of OneZone: use 'onedb restore'",
    b"\x28\xb5\x2f\xfd": "it is compressed with zstd: unpack it first",
    b"PK\x03\x04": "it is a ZIP archive: unpack it first",
    **dict.fromkeys((b"PGDMP", b"--\n-- PostgreSQL"), "it is a dump of PostgreSQL, not of MySQL"),
    b"<": f"{_NO_DATABASE}, but XML",
}


def read(
    path: Path, scratch: Path, new_staging: Callable[[], Staging], progress: Callable[[int], None]
) -> Staging:
    """Copy the rows of an SQLite file or SQL dump, which may be compressed, into a new ``Staging``.

    ``scratch`` is a directory for temporary files. For a dump, ``progress`` receives the number of
    bytes read so far. Raise ``SourceError`` if the file is damaged or has another format.
    """
    with path.open("rb") as raw, ExitStack() as stack:
        file: Any = raw
        for magic, opened in _COMPRESSED.items():
            if raw.peek(_HEAD_BYTES).startswith(magic):
                file = stack.enter_context(opened(raw))
                break
        try:
            head = file.read(_HEAD_BYTES)
            if not head.startswith(sqlite_file.MAGIC):
                return dump.read(_Text(head, file, progress).read, new_staging)
            copy = scratch / "source.db"
            if file is raw and path.is_file():
                sqlite_file.copy(path, copy)
            else:
                with copy.open("wb") as target:
                    target.write(head)
                    shutil.copyfileobj(file, target)
        except (EOFError, zlib.error, lzma.LZMAError, gzip.BadGzipFile, UnicodeError) as error:
            raise SourceError(f"the file is truncated or damaged: {error}") from None
    staging = new_staging()
    sqlite_file.read(copy, staging)
    return staging


class _Text:
    """A dump in UTF-8, without a byte order mark. PowerShell redirects output as UTF-16."""

    def __init__(self, head: bytes, file: IO[bytes], progress: Callable[[int], None]) -> None:
        """Wrap a file whose ``head`` was already read.

        Raise ``SourceError`` if the head is empty, binary, or of a known format other than SQL.
        """
        self._file = file
        self._progress = progress
        self._count = 0
        self._decoder = None
        # Bytes pass through as they are: a dump in UTF-8 may have values in any character set.
        if not (encoding := json.detect_encoding(head)).startswith("utf-8"):
            self._decoder = codecs.getincrementaldecoder(encoding)()
        try:
            self._head = self._recoded(head).removeprefix(codecs.BOM_UTF8)
        except UnicodeError:
            raise SourceError(_NO_DATABASE) from None
        if not head:
            raise SourceError("the file is empty")
        for magic, reason in _FOREIGN.items():
            if self._head.startswith(magic):
                raise SourceError(reason)
        if b"\0" in self._head:
            raise SourceError(_NO_DATABASE)

    def read(self, size: int) -> bytes:
        """Read up to ``size`` more bytes, report the progress, and return them.

        The result is UTF-8. The first one also includes the head, so it may be longer.
        """
        head = self._head
        self._head = b""
        data = self._file.read(size)
        self._count += len(data)
        self._progress(self._count)
        return head + self._recoded(data)

    def _recoded(self, data: bytes) -> bytes:
        """Convert the next chunk to UTF-8, if it is not. An empty chunk marks the end."""
        return self._decoder.decode(data, final=not data).encode() if self._decoder else data
