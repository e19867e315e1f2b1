"""Reads the text files that users pass to commands, and creates files that must not be lost."""

import contextlib
import os
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import IO, BinaryIO

import click

from onezone_operator.decoding import decode

SIZE_MAX = 2**20
"""Bytes; Kubernetes stores no larger Secret."""


def name_of(file: BinaryIO) -> str:
    """The file's name, for messages."""
    return getattr(file, "name", "<stdin>")


def read_text(file: BinaryIO) -> str:
    """Read and decode a text file.

    Raises ``click.UsageError`` if it is larger than ``SIZE_MAX``, or is not text.
    """
    name = name_of(file)
    data = file.read(SIZE_MAX + 1)
    if len(data) > SIZE_MAX:
        raise click.UsageError(f"{name} is larger than {SIZE_MAX} bytes")
    try:
        text = decode(data)
    except UnicodeDecodeError as error:
        raise click.UsageError(f"{name} is not UTF-8 text (at byte {error.start})") from None
    if "\0" in text:
        raise click.UsageError(f"{name} is not UTF-8 text (it contains NUL bytes)")
    return text


@contextlib.contextmanager
def create_file(path: Path) -> Iterator[IO[bytes]]:
    """Yield a temporary file with mode 0600, which becomes ``path`` once it is complete on disk.

    Raises ``click.UsageError`` if ``path`` exists or cannot be written. A failure leaves no file.
    """
    try:
        if os.path.lexists(path):
            raise click.UsageError(f"{path} exists")
        with tempfile.TemporaryDirectory(dir=path.parent, prefix=f".{path.name}.") as folder:
            temporary = Path(folder, path.name)
            temporary.touch(mode=0o600)
            with temporary.open("r+b") as file:
                yield file
            sync_file(temporary)
            path.touch(mode=0o600, exist_ok=False)  # Unlike a hard link, this works on any disk.
            temporary.replace(path)
        sync_file(path)
    except OSError as error:
        raise click.UsageError(f"{path}: {error.strerror}") from None


def sync_file(path: Path) -> None:
    """Write a file and its directory entry to disk. Raises ``OSError``."""
    for name in (path, path.parent) if os.name == "posix" else (path,):
        descriptor = os.open(name, os.O_RDONLY if os.name == "posix" else os.O_RDWR)
        try:
            os.fsync(descriptor)
        finally:
            os.close(descriptor)
