"""The only code that decides by a failure's wording: for servers that do not send its kind.

These are OpenNebula and our earlier releases, so the texts here are frozen. Do not share them with
the code that raises failures, whose wording may change.
"""

from __future__ import annotations

import re

from oned.model.calls.failures import Code, FailureKind

_METHOD = r"(?:\[[\w.]+\] )?"
_UNKNOWN = re.compile(_METHOD + r"(?:Outcome unknown: |Internal error, see the log of this server)")
_TRANSIENT = re.compile(
    _METHOD + r"(?:Cannot process request, (?!zone disabled)"
    r"|Nothing was changed: (?:the master's role is moving|too many calls wait for the master"
    r"|this call needs the master of the federation|the zone is being activated))"
)


def kind_by_wording(code: int, text: str) -> FailureKind:
    """Return the kind of a failure whose reply does not state it."""
    if code == Code.REPLICATION:
        return FailureKind.UNKNOWN
    if code not in (Code.INTERNAL, Code.ACTION):
        return FailureKind.REFUSED
    if _UNKNOWN.match(text):
        return FailureKind.UNKNOWN
    return FailureKind.TRANSIENT if _TRANSIENT.match(text) else FailureKind.REFUSED
