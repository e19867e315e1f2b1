"""Bounds on XML from outside, checked before a parser builds anything of it.

An element costs a parser some hundred bytes and its reader a few microseconds, but whoever sends
it four: what is allowed is bounded by the number of elements, not only by bytes.
"""

from __future__ import annotations

import re

_SECTIONS = {b"<![CDATA[": b"]]>", b"<!--": b"-->", b"<?": b"?>"}
"""What may hold ``<`` that opens nothing, and how it ends."""

_OPENING = re.compile(b"|".join(map(re.escape, _SECTIONS)))


def has_more_tags(data: bytes, most: int) -> bool:
    """Whether XML in UTF-8 has more than ``most`` tags, comments, instructions and CDATA sections.

    It takes time by the length of ``data``, and steps by ``most``. What follows something
    unterminated is not counted: no parser gets there.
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
