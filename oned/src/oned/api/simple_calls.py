"""Parses the usual call with regular expressions instead of lxml.

Without it, a write of ``benchmarks.together`` costs the leader 15 % more CPU time, a read 40 %.

It accepts a strict subset of what ``xmlrpc`` does, with the same result: ASCII, only strings, short
integers and booleans, and the entities that clients write. It never reports an error.
"""

import re

from oned.model.calls.values import Value

BODY_MAX = 4096
"""Bytes. On longer bodies the XML parser is as fast."""

_ENTITIES = {
    "&lt;": "<",
    "&gt;": ">",
    "&quot;": '"',
    "&#34;": '"',
    "&#xA;": "\n",
    "&amp;": "&",  # last, so that its result is not replaced again
}
_TEXT = rf"(?:[\t\n -%'-;=?-~]++|{'|'.join(_ENTITIES)})*+"
_ = r"[ \t\r\n]*+"
_HEAD = re.compile(
    r"""(?:<\?xml version=(["'])1\.0\1(?: encoding=\1(?:UTF|utf)-8\1)? ?\?>)?"""
    rf"{_}<methodCall>{_}<methodName>([a-zA-Z.]{{1,64}})</methodName>{_}<params>{_}"
)
_PARAMETER = re.compile(
    rf"<param>{_}<value>(?:<string>({_TEXT})</string>|<(i4|int)>(-?[0-9]{{1,9}})</\2>"
    rf"|<boolean>([01])</boolean>)</value>{_}</param>{_}"
)
_END = re.compile(rf"</params>{_}</methodCall>{_}")


def read(body: bytes, parameters_max: int) -> tuple[str, tuple[Value, ...]] | None:
    """Return the method's name and parameters, or None if the call needs the XML parser."""
    if len(body) > BODY_MAX or not (head := _HEAD.match(text := body.decode("latin-1"))):
        return None
    values: list[Value] = []
    position = head.end()
    while parameter := _PARAMETER.match(text, position):
        string, _tag, number, flag = parameter.groups()
        if string is None:
            values.append(int(number) if number else flag == "1")
        else:
            values.append(_unescape(string) if "&" in string else string)
        position = parameter.end()
    if len(values) > parameters_max or not _END.fullmatch(text, position):
        return None
    return head[2], tuple(values)


def _unescape(text: str) -> str:
    """Replace the XML entities in ``_ENTITIES`` with their characters."""
    for entity, character in _ENTITIES.items():
        text = text.replace(entity, character)
    return text
