"""Splits an SQL dump into tokens, with memory for one token at a time."""

import re
from collections.abc import Callable

from oned.importing.staging import BODY_BYTES_MAX, SourceError

TOKEN_BYTES_MAX = 4 * BODY_BYTES_MAX
END = b""

_CHUNK_BYTES = 1 << 20
# Comments and names also match up to the end of the buffer, which then is refilled.
_TOKEN = re.compile(
    rb"""\s*+(
        [xX]?' | [\w$\x80-\xff]++ | `[^`]*+`? | "[^"]*+"?
      | --[^\n]*+ | \#[^\n]*+ | /\*.*?(?:\*/|\Z)
      | . | \Z
    )""",
    re.VERBOSE | re.DOTALL,
)
_OPENINGS = (b"'", b"x'", b"X'")
_QUOTE, _BACKSLASH = b"'\\"
_COMMENTS = (b"--", b"#", b"/*")
_ESCAPE = re.compile(rb"\\(.)|''", re.DOTALL)
_ESCAPED = {
    b"0": b"\0",
    b"b": b"\b",
    b"n": b"\n",
    b"r": b"\r",
    b"t": b"\t",
    b"Z": b"\x1a",
    b"%": b"\\%",
    b"_": b"\\_",
    None: b"'",
}


class Tokens:
    """The tokens of a stream. ``END`` follows the last one.

    Args:
        read: returns up to that many further bytes.
        comment: is given each comment.

    Attributes:
        has_escapes: a backslash in a string begins an escape, as in MySQL.
    """

    def __init__(self, read: Callable[[int], bytes], comment: Callable[[bytes], None]) -> None:
        """Prepare to tokenize the bytes that ``read(n)`` returns.

        ``comment`` is called with each SQL comment.
        """
        self.has_escapes = False
        self._read = read
        self._comment = comment
        self._buffer = b""
        self._position = 0
        self._lines_before = 0
        self._has_ended = False

    @property
    def line(self) -> int:
        """The line on which the last token ends."""
        return self._lines_before + self._buffer.count(b"\n", 0, self._position) + 1

    def next(self) -> bytes:
        """Consume and return the next token, or ``END``. Comments go to the callback instead."""
        while True:
            match = _TOKEN.match(self._buffer, self._position)
            assert match is not None
            start, end = match.span(1)
            if match[1] in _OPENINGS:
                end = self._end_of_string(end)
            if end == len(self._buffer) and not self._has_ended:
                self._refill(start)
                continue
            self._position = end
            token = self._buffer[start:end]
            if not token.startswith(_COMMENTS):
                return token
            self._comment(token)

    def _end_of_string(self, position: int) -> int:
        """Return the offset after a string's closing quote, or the buffer's length if it has none.

        ``position`` follows the opening quote. Searching for quotes is many times faster than a
        pattern that reads each byte.
        """
        buffer = self._buffer
        while (quote := buffer.find(_QUOTE, position)) >= 0:
            escapes = quote
            while self.has_escapes and buffer[escapes - 1] == _BACKSLASH:
                escapes -= 1
            if (quote - escapes) % 2:
                position = quote + 1
            elif buffer.startswith(b"''", quote):
                position = quote + 2
            else:
                return quote + 1
        return len(buffer)

    def string(self, token: bytes) -> bytes:
        """Return the unescaped content of a token in single quotes."""
        content = token[1:-1]
        if self.has_escapes and b"\\" in content:
            return _ESCAPE.sub(lambda match: _ESCAPED.get(match[1], match[1]), content)
        return content.replace(b"''", b"'")

    def _refill(self, start: int) -> None:
        """Drop the buffer before ``start``, and read more. Raise if the token is too long."""
        rest = self._buffer[start:]
        if len(rest) > TOKEN_BYTES_MAX:
            raise SourceError(f"a value is longer than {TOKEN_BYTES_MAX >> 20} MiB")
        self._lines_before += self._buffer.count(b"\n", 0, start)
        # Doubling keeps the time for a long token linear.
        more = self._read(max(_CHUNK_BYTES, len(rest)))
        self._buffer = rest + more
        self._position = 0
        self._has_ended = not more
