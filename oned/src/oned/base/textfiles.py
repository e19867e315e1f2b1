"""Decodes the files that people write, whatever editor or shell saved them.

UTF-8, UTF-16 and UTF-32 are read with or without a byte order mark. Other encodings cannot be
told apart, so they are refused rather than guessed, unless an XML declaration names them.
"""

import codecs
import re
from pathlib import Path
from typing import IO, Final

MAX_FILE_BYTES: Final = 16 * 2**20

# UTF-32 comes first: its little-endian mark begins with that of UTF-16.
_MARKS: Final = (
    (codecs.BOM_UTF32_LE, "UTF-32LE"),
    (codecs.BOM_UTF32_BE, "UTF-32BE"),
    (codecs.BOM_UTF16_LE, "UTF-16LE"),
    (codecs.BOM_UTF16_BE, "UTF-16BE"),
    (codecs.BOM_UTF8, "UTF-8"),
)
_OTHER_FORMATS: Final = (
    (b"\x1f\x8b", "a gzip file"),
    (b"PK\x03\x04", "a ZIP archive or an office document"),
    (b"%PDF-", "a PDF document"),
    (b"{\\rtf", "an RTF document"),
)
_LINE_END: Final = re.compile(r"\r\r?\n|\r")
# `cat a b` leaves the mark of the second file at the start of a line.
_LEADING_MARKS: Final = re.compile(r"^\ufeff+", re.MULTILINE)
_DECLARED: Final = re.compile(
    rb"""\s*<\?xml [^>]{0,40}encoding=["'](iso-8859-(?:[1-9]|15)|windows-125[0-8]|latin-?1)["']""",
    re.IGNORECASE,
)
_ADVICE: Final = "save it as plain text in UTF-8"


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
    for magic, kind in _OTHER_FORMATS:
        if content.startswith(magic):
            raise NotText(f"it is {kind}; {_ADVICE}")
    encoding = _encoding_of(content)
    try:
        text = content.decode(encoding)
    except UnicodeDecodeError as error:
        line = _normalised(content[: error.start].decode(encoding)).count("\n") + 1
        guess = "Latin-1, Windows-1252 or binary" if encoding == "UTF-8" else "cut off or binary"
        raise NotText(f"line {line} is not valid {encoding} (is it {guess}?); {_ADVICE}") from None
    return _normalised(text)


def first_line(text: str) -> str:
    """Returns the first line that is not blank, stripped: the content of a file like one_auth."""
    return text.lstrip().partition("\n")[0].rstrip()


def _normalised(text: str) -> str:
    """Convert line ends to LF, and remove byte order marks from the start of each line."""
    return _LEADING_MARKS.sub("", _LINE_END.sub("\n", text))


def _encoding_of(content: bytes) -> str:
    """Detect the encoding from a byte order mark, zero bytes or an XML declaration; else UTF-8."""
    for mark, encoding in _MARKS:
        if content.startswith(mark):
            return encoding
    # Every format that we read starts with an ASCII character, whose zero bytes give it away.
    match [byte != 0 for byte in content[:4]]:
        case [True, False, False, False]:
            return "UTF-32LE"
        case [False, False, False, True]:
            return "UTF-32BE"
        case [True, False, *_]:
            return "UTF-16LE"
        case [False, True, *_]:
            return "UTF-16BE"
        case _:
            return _declared_or_utf8(content)


def _declared_or_utf8(content: bytes) -> str:
    """Return an XML declaration's 8-bit encoding if the content is invalid UTF-8, else "UTF-8"."""
    declared = _DECLARED.match(content)
    # An editor that saves as UTF-8 leaves the old declaration in place.
    if declared and content.decode(errors="ignore").encode() != content:
        return declared[1].decode()
    return "UTF-8"
