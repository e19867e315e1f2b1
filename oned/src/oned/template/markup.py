"""Limits the size of untrusted XML before a parser builds a tree from it.

An element costs the parser a few hundred bytes and its reader a few microseconds, but the sender
only four bytes. The number of elements is therefore limited, not only the size.
"""

import re

_SECTIONS = {b"<![CDATA[": b"]]>", b"<!--": b"-->", b"<?": b"?>"}
"""The sections in which ``<`` does not open a tag, each with its terminator."""

_OPENING = re.compile(b"|".join(map(re.escape, _SECTIONS)))


def has_more_tags(data: bytes, most: int) -> bool:
    """Whether XML in UTF-8 has more than ``most`` tags, comments, instructions and CDATA sections.

    This takes time linear in ``data``, and at most ``most`` steps in Python. Nothing after an
    unterminated section is counted, because no parser gets there.
    """
    if data.count(b"<") <= most:
        return False
    at = count = 0
    while opening := _OPENING.search(data, at):
        count += data.count(b"<", at, opening.end())
        at = data.find(_SECTIONS[opening[0]], opening.end())
        if at < 0 or count > most:
            return count > most
    return count + data.count(b"<", at) > most
