"""Decodes the files that people write, whatever editor or shell saved them.

The standard library recognizes UTF-8, UTF-16 and UTF-32, with or without a byte order mark. Other
encodings cannot be told apart, so they are refused, unless an XML declaration names them.
"""

import json
import re
from contextlib import suppress
from pathlib import Path
from typing import IO, Final

MAX_FILE_BYTES: Final = 16 * 2**20

_LINE_END: Final = re.compile(r"\r\r?\n|\r")
# `cat a b` leaves the mark of the second file at the start of a line.
_LEADING_MARKS: Final = re.compile(r"^\ufeff+", re.MULTILINE)
_DECLARED: Final = re.compile(
    rb"""\s*<\?xml [^>]{0,40}encoding=["'](iso-8859-(?:[1-9]|15)|windows-125[0-8]|latin-?1)["']""",
    re.IGNORECASE,
)


class NotText(OSError):
    """A file is too large, binary or in an unknown encoding.

    It is an OSError, like `gzip.BadGzipFile`, so one handler covers every unreadable file.
    `strerror` and `str()` give the cause, without the file's name or content.
    """

    def __init__(self, cause: str) -> None:
        super().__init__(cause)
        self.strerror = cause


def read_text(path: Path, limit: int = MAX_FILE_BYTES) -> str:
    """Reads and decodes a file of at most `limit` bytes; raises OSError."""
    with path.open("rb") as file:
        return read_stream(file, limit)


def read_stream(stream: IO[bytes], limit: int = MAX_FILE_BYTES) -> str:
    """Reads and decodes a buffered stream of at most `limit` bytes; raises OSError."""
    content = stream.read(limit + 1)
    if len(content) > limit:
        raise NotText(f"it is larger than {limit} bytes")
    return decode(content)


def decode(content: bytes) -> str:
    """Returns the text with LF line ends and no byte order mark; raises NotText."""
    try:
        return _normalised(content.decode(json.detect_encoding(content)))
    except UnicodeDecodeError as error:
        # Only now, because an editor that saves as UTF-8 leaves the old declaration in place.
        if declared := _DECLARED.match(content):
            with suppress(UnicodeDecodeError):
                return _normalised(content.decode(declared[1].decode()))
        line = _normalised(error.object[: error.start].decode(error.encoding)).count("\n") + 1
        raise NotText(
            f"line {line} is not valid {error.encoding.upper()} (is it Latin-1, Windows-1252,"
            " compressed or binary?); save it as plain text in UTF-8"
        ) from None


def first_line(text: str) -> str:
    """Returns the first line that is not blank, stripped: the content of a file like one_auth."""
    return text.lstrip().partition("\n")[0].rstrip()


def _normalised(text: str) -> str:
    """Convert line ends to LF, and remove byte order marks from the start of each line."""
    return _LEADING_MARKS.sub("", _LINE_END.sub("\n", text))


def read_key(path: Path) -> str:
    """Return the text of a file ``one_key``. Raises ``OSError``."""
    try:
        # A UTF-8 byte order mark stays part of the key: stored values were encrypted with it.
        return path.read_text(encoding="utf-8").strip()
    except UnicodeDecodeError:
        return read_text(path).strip()
