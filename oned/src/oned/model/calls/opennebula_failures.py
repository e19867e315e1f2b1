"""The only code that decides by a failure's wording: for OpenNebula's daemon, which states no kind.

Commands can talk to that daemon. The texts match from a message's start, because later parts may
quote a user's text.
"""

import re

from oned.model.calls.failures import Code, FailureKind

_METHOD = r"(?:\[[\w.]+\] )?"
_UNKNOWN = f"{_METHOD}RPC call timed out and aborted"
_TRANSIENT = f"{_METHOD}Cannot process request, (?!zone disabled)"


def kind_by_wording(code: int, text: str) -> FailureKind:
    """Infer from its code and text whether a failure is final, transient or of unknown outcome."""
    if code == Code.REPLICATION or re.match(_UNKNOWN, text):
        return FailureKind.UNKNOWN
    return FailureKind.TRANSIENT if re.match(_TRANSIENT, text) else FailureKind.REFUSED
