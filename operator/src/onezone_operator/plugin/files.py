"""Reads the text files that users pass to commands."""

from __future__ import annotations

import codecs
from typing import BinaryIO

import click

SIZE_MAX = 2**20
"""Bytes; Kubernetes stores no larger Secret."""


def name_of(file: BinaryIO) -> str:
    """The file's name, for messages."""
    return getattr(file, "name", "<stdin>")


def read_text(file: BinaryIO) -> str:
    """Read a file as UTF-8, with or without a BOM, or as UTF-16 as PowerShell writes it.

    Raises ``click.UsageError`` if it is larger than ``SIZE_MAX``, or is not text.
    """
    name = name_of(file)
    data = file.read(SIZE_MAX + 1)
    if len(data) > SIZE_MAX:
        raise click.UsageError(f"{name} is larger than {SIZE_MAX} bytes")
    is_wide = data.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE))
    try:
        text = data.decode("utf-16" if is_wide else "utf-8-sig")
    except UnicodeDecodeError as error:
        raise click.UsageError(f"{name} is not UTF-8 text (at byte {error.start})") from None
    if "\0" in text:
        raise click.UsageError(f"{name} is not UTF-8 text (it contains NUL bytes)")
    return text
