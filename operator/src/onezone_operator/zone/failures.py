"""Turns a failed XML-RPC reply into an exception, without I/O.

A header gives the failure's kind: refused, transient, or of unknown outcome.
"""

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


def build_failure(text: str, code: int, headers: Mapping[str, str]) -> ZoneFailure:
    """Return the exception for a failed reply with the message ``text`` and the error ``code``.

    The kind in ``headers`` selects the class. A missing or unrecognized one gives
    ``ZoneOutcomeUnknown``.
    """
    kind = _KINDS.get(headers.get(KIND_HEADER, ""), ZoneOutcomeUnknown)
    return kind(text, code, unquote(headers.get(ATTRIBUTE_HEADER, "")))
