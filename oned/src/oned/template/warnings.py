"""Warnings about input that was accepted: on the object, and in the answer to the call.

An answer has them as HTTP headers, as in Kubernetes. OpenNebula's clients ignore those, whereas
programs that unpack the result array would fail on another element.
"""

import json
import re
from collections.abc import Iterable
from contextlib import suppress

ATTRIBUTE = "TEMPLATE_WARNING"
"""Has one warning in each line. Not WARNING, which a host's reports overwrite."""

MOST = 16
"""The most warnings for one object or call."""

HEADER = "Warning"

_PREFIX = "299 - "
_LENGTH_MAX = 400
_HEADERS_BYTES = 3000
"""Proxies such as nginx reject an answer whose headers exceed 4 KiB."""


def joined(known: Iterable[str], new: Iterable[str]) -> list[str]:
    """Return ``known`` followed by the ``new`` warnings, without duplicates, up to ``MOST``.

    Each new warning is shortened to one line.
    """
    lines = dict.fromkeys(known)
    for text in new:
        if len(lines) >= MOST:
            break
        lines[re.sub(r"\s+", " ", text[:_LENGTH_MAX])] = None
    return list(lines)


def to_headers(lines: Iterable[str]) -> list[str]:
    """Encode warnings as ASCII values of the HTTP header ``Warning``.

    Those beyond the size limit are replaced by one notice.
    """
    values = list[str]()
    room = _HEADERS_BYTES
    for line in lines:
        value = _PREFIX + json.dumps(line)
        room -= len(value) + len(HEADER) + 4
        if room < 0:
            return [*values, f'{_PREFIX}"There are more warnings."']
        values.append(value)
    return values


def from_headers(values: Iterable[str]) -> list[str]:
    """Decode the warnings in ``Warning`` headers. Skip other forms, such as a proxy's."""
    lines = []
    for value in values:
        if value.startswith(f'{_PREFIX}"'):
            with suppress(ValueError):
                lines.append(json.loads(value.removeprefix(_PREFIX)))
    return lines
