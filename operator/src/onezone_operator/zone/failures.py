"""Turns a failed XML-RPC reply into an exception, without I/O.

A header gives the failure's kind: refused, transient, or of unknown outcome.
"""

import re
from collections.abc import Mapping
from urllib.parse import unquote

from onezone_operator.errors import ZoneBusy, ZoneFailure, ZoneOutcomeUnknown, ZoneRefused

KIND_HEADER = "X-One-Failure"
ATTRIBUTE_HEADER = "X-One-Attribute"

_KINDS: dict[str, type[ZoneFailure]] = {
    "refused": ZoneRefused,
    "transient": ZoneBusy,
    "unknown": ZoneOutcomeUnknown,
}

_METHOD = re.compile(r"^\[[\w.]+\] ")
_WORDING: tuple[tuple[str, type[ZoneFailure]], ...] = (
    (r"^Outcome unknown|^Internal error, see the log", ZoneOutcomeUnknown),
    (r"^Cannot process request, zone disabled", ZoneRefused),
    (r"^Nothing was changed: this call needs the master of the federation", ZoneBusy),
    (r"^Cannot process request|[,.;] [Tt]ry again( later| in a moment)?$", ZoneBusy),
)
"""The texts of releases 0.1 to 0.4, which send no header. The first match counts."""


def build_failure(text: str, code: int, headers: Mapping[str, str]) -> ZoneFailure:
    """Return the exception for a failed reply with the message ``text`` and the error ``code``.

    The kind in ``headers`` selects the class, and an unrecognized one gives ``ZoneOutcomeUnknown``.
    Without that header, the class is guessed from ``text``.
    """
    named = headers.get(KIND_HEADER)
    kind = _guess_kind(text) if named is None else _KINDS.get(named, ZoneOutcomeUnknown)
    return kind(text, code, unquote(headers.get(ATTRIBUTE_HEADER, "")))


def _guess_kind(text: str) -> type[ZoneFailure]:
    """Return the exception class that fits an error's wording, by default ``ZoneRefused``.

    This is the fallback for older servers, which send no header. No other code of the operator
    reads a failure's wording.
    """
    text = _METHOD.sub("", text)
    return next((kind for pattern, kind in _WORDING if re.search(pattern, text)), ZoneRefused)
