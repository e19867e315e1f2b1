"""Validates and sanitizes a host's replies.

A guest may have compromised the host, and the replies' text ends up in tables and XML.
"""

import re
from typing import Any

import msgspec

from oned.agent.protocol.wire import REPLY_BYTES_MAX, TEXT_MAX, Reply

NUMBER_MAX = 2**53
ITEMS_MAX = 10_000
"""The most domains or directories of a host."""
STORED_MAX = 64
"""The most attributes, problems and warnings in total. They are stored in the host's template."""
_UNPRINTABLE = re.compile(r"[\x00-\x1f\x7f-\x9f\ud800-\udfff\ufffe\uffff]")
_ATTRIBUTE = re.compile(r"[A-Z][A-Z0-9_]{0,63}")
_decoder = msgspec.json.Decoder(Reply)


def parse(line: bytes) -> Reply:
    """Parse a reply, keeping only known keys, and making texts short and printable.

    Raises:
        ValueError: a genuine agent would not send this.
    """
    if len(line) > REPLY_BYTES_MAX or not line.endswith(b"\n"):
        raise ValueError("it is too long or incomplete")
    try:
        reply: Reply = _limited(_decoder.decode(line))
    except (msgspec.DecodeError, RecursionError) as error:
        raise ValueError(one_line(str(error))) from None
    if "result" in reply and reply["result"].get("format", "raw") not in {"raw", "qcow2"}:
        raise ValueError("unknown image format")
    if report := reply.get("report"):
        if len([*report["attributes"], *report["problems"], *report["warnings"]]) > STORED_MAX:
            raise ValueError("too many attributes and problems")
        if not all(map(_ATTRIBUTE.fullmatch, report["attributes"])):
            raise ValueError("invalid attribute name")
    return reply


def one_line(text: str) -> str:
    """Truncate a text and replace control characters by spaces, for logs, terminals and XML."""
    text = text[:TEXT_MAX]
    return (text if text.isprintable() else _UNPRINTABLE.sub(" ", text)).strip()


def _limited(value: Any) -> Any:
    """Return a copy of a JSON value with ``one_line`` applied to its strings, recursively.

    Raises ``ValueError`` for a negative or huge integer, or a list or dict with too many items.
    """
    kind = type(value)  # A host's first report has thousands of values, and ``match`` is slow.
    if kind is str:
        return one_line(value)
    if kind is int and not 0 <= value <= NUMBER_MAX:
        raise ValueError("a number is out of range")
    if kind is not list and kind is not dict:
        return value
    if len(value) > ITEMS_MAX:
        raise ValueError("too many items")
    if kind is list:
        return [*map(_limited, value)]
    return dict(zip(map(one_line, value), map(_limited, value.values()), strict=True))
