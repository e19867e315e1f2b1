"""The only code that decides by a failure's wording: for servers that do not send its kind.

These are OpenNebula and our earlier releases, so the texts here are frozen. Do not share them with
the code that raises failures, whose wording may change. They match from a message's start, because
later parts may quote a user's text.
"""

import re

from oned.model.calls.failures import Code, FailureKind

NO_LEADER = "Cannot process request, no leader found"

_NOT_ADMITTED = "The master has not admitted this zone: "
_ZONE_DISABLED = "Cannot process request, zone disabled"

_UNKNOWN = (
    "Outcome unknown: ",
    "Internal error, see the log of this server",
    "RPC call timed out and aborted",  # OpenNebula's follower or slave
    "This request is too old to tell whether it was carried out",
    r"The master does not answer\. Repeat the join",
    rf"{_NOT_ADMITTED}.*\. Repeat the join$",
)
_TRANSIENT = (
    f"(?!{_ZONE_DISABLED})Cannot process request, ",
    "Nothing was changed: the master's role is moving",
    "Nothing was changed: too many calls wait for the master zone",
    "Nothing was changed: this call needs the master of the federation",
    "Nothing was changed: the zone is being activated",
    r"(?:User couldn't be authenticated, aborting call\. )?Too many wrong passwords",
    r"Server \d+ has to wait with its restart",
    r"Server \d+ \(\S+\) is too far behind",
    r"The data migration \S+ is running",
    r"The increments of backup \d+ are being merged",
    r"Image \d+ is still being adopted",
    r"Could not perform 'recover \w+' on VN \d+, its VMs are still being queued",
    r"Host \[\d+\] may be changing volume group",
)
_WRONG_MASTER_PASSWORD = (rf"(?:{_NOT_ADMITTED}\S+ )?oneadmin has another password in the master",)


def kind_by_wording(code: int, text: str) -> FailureKind:
    """Infer from its code and text whether a failure is final, transient or of unknown outcome."""
    if code == Code.REPLICATION or _starts_with(_UNKNOWN, text):
        return FailureKind.UNKNOWN
    return FailureKind.TRANSIENT if _starts_with(_TRANSIENT, text) else FailureKind.REFUSED


def attribute_by_wording(text: str) -> str:
    """Return "password" if the text says that the master zone has another password, or else "".

    This is the only case in which a caller needs to know which input was at fault.
    """
    return "password" if _starts_with(_WRONG_MASTER_PASSWORD, text) else ""


def is_lasting(text: str) -> bool:
    """Return True if the text of an HTTP 503 says that the zone is disabled: a retry is useless."""
    return text == _ZONE_DISABLED


def is_leaderless(text: str) -> bool:
    """Return True if an older server's failure says that it has no leader, or does not lead."""
    return text == NO_LEADER


def _starts_with(patterns: tuple[str, ...], text: str) -> bool:
    """Return True if a pattern matches the start of ``text``, after any ``[method]`` prefix."""
    return bool(re.match(rf"(?:\[[\w.]+\] )?(?:{'|'.join(patterns)})", text))
