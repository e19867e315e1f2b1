"""Parses the rows of an INSERT. Only the literals that dump programs write are understood."""

import re
from collections.abc import Callable, Container

from oned.importing.sources.tokens import END, TOKEN_BYTES_MAX, Tokens
from oned.importing.staging import SourceError

type Literal = bytes | int | None

COLUMNS_MAX = 4096
_DEPTH_MAX = 8
_DIGITS_MAX = 20
_UNICODE_ESCAPE = re.compile(rb"\\(?:\\|u([0-9a-fA-F]{4}))")


class Truncated(SourceError):
    """The dump ends early."""


def unexpected(token: bytes, expected: str) -> SourceError:
    """Return the error for finding ``token`` in place of ``expected``; ``Truncated`` at the dump's
    end.

    The message does not quote the token, which may be a secret.
    """
    if token == END:
        return Truncated("it ends in the middle of a statement")
    return SourceError(f"{expected} is expected")


def row(tokens: Tokens, wanted: Container[int]) -> list[Literal]:
    """Parse a row after its opening parenthesis. Values at positions not in ``wanted`` are None."""
    values: list[Literal] = []
    token = b","
    while token == b",":
        if len(values) >= COLUMNS_MAX:
            raise SourceError(f"a row has more than {COLUMNS_MAX} values")
        value, token = _literal(tokens, 0) if len(values) in wanted else (None, _skip(tokens))
        values.append(value)
    if token != b")":
        raise unexpected(token, "a comma or the end of the row")
    return values


def _skip(tokens: Tokens) -> bytes:
    """Skip a value, and return the token after it."""
    depth = 0
    while (token := tokens.next()) not in (END, b";") and (depth or token not in (b",", b")")):
        depth += (token == b"(") - (token == b")")
    return token


def _literal(tokens: Tokens, depth: int) -> tuple[Literal, bytes]:
    """Parse a value, and return it with the token after it."""
    token = tokens.next()
    if token.startswith(b"_"):  # _binary, or another character set
        token = tokens.next()
    value = tokens.string(token) if token.startswith(b"'") else _other(tokens, token, depth)
    return value, tokens.next()


def _other(tokens: Tokens, token: bytes, depth: int) -> Literal:
    """Parse a value that is not a quoted string: an integer, NULL, hex or a known function call.

    ``token`` is its first token, and ``depth`` counts nested calls. Raise ``SourceError``
    otherwise.
    """
    word = token.lower()
    sign = 1
    if word == b"-":
        word = tokens.next()
        sign = -1
    if word.isdigit() and len(word) <= _DIGITS_MAX:
        return sign * int(word)
    if word == b"null":
        return None
    try:
        if word.startswith((b"0x", b"x'")):
            return bytes.fromhex(word[2:].removesuffix(b"'").decode())
        if word in _FUNCTIONS and depth < _DEPTH_MAX:
            return _FUNCTIONS[word](*_arguments(tokens, depth + 1))
    except TypeError, ValueError, OverflowError:
        pass
    raise unexpected(tokens.next() and token, "a number, a text or NULL")


def _arguments(tokens: Tokens, depth: int) -> list[Literal]:
    """Parse a function's parenthesized list of up to three arguments."""
    if (token := tokens.next()) != b"(":
        raise unexpected(token, "(")
    arguments: list[Literal] = []
    while token in (b"(", b",") and len(arguments) < 3:  # noqa: PLR2004
        value, token = _literal(tokens, depth)
        arguments.append(value)
    if token != b")":
        raise unexpected(token, ")")
    return arguments


def _replace(text: Literal, old: Literal, new: Literal) -> bytes:
    """Evaluate SQL's ``replace()``. Raise on invalid arguments, or an oversized result."""
    if not (isinstance(text, bytes) and isinstance(old, bytes) and isinstance(new, bytes)):
        raise TypeError
    if not old or len(text) + text.count(old) * len(new) > TOKEN_BYTES_MAX:
        raise ValueError
    return text.replace(old, new)


def _char(code: int) -> bytes:
    """Evaluate SQL's ``char()``: return a code point in UTF-8."""
    return chr(code).encode()


def _unistr(text: bytes) -> bytes:
    r"""Evaluate SQL's ``unistr()``: decode ``\uXXXX`` escapes and doubled backslashes."""
    return _UNICODE_ESCAPE.sub(
        lambda escape: _char(int(escape[1], 16)) if escape[1] else b"\\", text
    )


_FUNCTIONS: dict[bytes, Callable[..., bytes]] = {
    b"replace": _replace,
    b"char": _char,
    b"unistr": _unistr,
}
"""The SQL functions with which sqlite3 dumps the line breaks in a text."""
