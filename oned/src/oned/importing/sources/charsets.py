"""Recovers OpenNebula's text from what MySQL returns.

OpenNebula writes UTF-8 through a connection in the database's character set. So a latin1 table
holds UTF-8, which a dump in UTF-8 has encoded a second time.
"""

import codecs
from contextlib import suppress

from oned.importing.staging import SourceError

LATIN1 = "latin1"
UNKNOWN = "?"

# MySQL's latin1 is Windows-1252, with that code page's five gaps filled from ISO 8859-1.
_CHARACTERS = "".join(bytes([it]).decode("cp1252", "ignore") or chr(it) for it in range(256))
_BYTES = {ord(character): byte for byte, character in enumerate(_CHARACTERS)}


def decode(data: bytes, *, table: str = "", connection: str = "") -> str:
    """Decode a text value from the database, and undo a double UTF-8 encoding.

    ``table`` and ``connection`` name the character sets of its table and of the dump's connection,
    or are ``UNKNOWN`` if the dump does not state them. If they allow a double encoding, it is
    undone whenever that gives valid UTF-8, which rarely happens by chance.

    Data that is not UTF-8 is read as latin1 if either character set is latin1, and otherwise raises
    ``SourceError``.
    """
    try:
        text = data.decode()
    except UnicodeDecodeError:
        if LATIN1 not in (table, connection):
            raise SourceError(
                "a value is not UTF-8: dump with --default-character-set=utf8mb4"
            ) from None
        return codecs.charmap_decode(data, "strict", _CHARACTERS)[0]
    if (
        table in (LATIN1, UNKNOWN)
        and connection.startswith(("utf8", UNKNOWN))
        and not text.isascii()
    ):
        with suppress(UnicodeError):
            return codecs.charmap_encode(text, "strict", _BYTES)[0].decode()
    return text
