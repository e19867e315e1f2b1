"""Defines ``Failure``, and builds the common failures with OpenNebula's codes and texts.

The builders return the exception, and the caller raises it. A failure's kind tells the client
whether to retry, its attribute names the input at fault, and its reason is an everyday explanation
for the console.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from datetime import UTC, datetime
from enum import IntEnum, StrEnum
from typing import TYPE_CHECKING

from oned.base.errors import (
    Busy,
    KeyMissing,
    MembershipPending,
    NotLeader,
    OutcomeUnknown,
    Rejected,
    TemplateError,
)
from oned.base.errors import ProposalError as _ProposalError
from oned.model.calls import subjects
from oned.model.calls.reason_codes import ReasonCode

if TYPE_CHECKING:
    from oned.agent.protocol import Result


class Code(IntEnum):
    """Second element of an answer's failure (``include/Request.h``)."""

    SUCCESS = 0x0000
    AUTHENTICATION = 0x0100
    AUTHORIZATION = 0x0200
    NO_EXISTS = 0x0400
    ACTION = 0x0800
    RPC_API = 0x1000
    INTERNAL = 0x2000
    ALLOCATE = 0x4000
    LOCKED = 0x8000
    REPLICATION = 0x10000


class FailureKind(StrEnum):
    """What a failure means for the caller. Callers decide by this, never by the text."""

    REFUSED = "refused"
    """Nothing was changed, and repeating the call will not help."""

    TRANSIENT = "transient"
    """Nothing was changed, and the call is worth repeating."""

    UNKNOWN = "unknown"
    """The call may have been carried out."""


class Failure(Exception):
    """A failed call. The dispatcher adds the ``[method]`` prefix to ``text``.

    Attributes:
        attribute: what it is about, if anything: a template's attribute (``NAME``, or ``DISK/SIZE``
            inside a vector), or else the declared name of the method's parameter. See ``subjects``.
        reason: the cause for people who know neither OpenNebula's terms nor the command line, as
            the console shows it. By default it is ``text``.
        reason_code: a ``ReasonCode`` if callers have to recognise this failure, or else "".
    """

    def __init__(
        self,
        code: Code,
        text: str,
        object_id: int = -1,
        *,
        kind: FailureKind = FailureKind.REFUSED,
        attribute: str = "",
        reason: str = "",
        reason_code: str = "",
    ) -> None:
        super().__init__(text)
        self.code = code
        self.text = str(text)  # Messages between zones cannot encode a subclass.
        self.object_id = object_id
        self.kind = kind
        self.attribute = attribute
        self.reason = reason or text
        self.reason_code = str(reason_code)

    def restated(self, code: Code, text: str, object_id: int = -1) -> Failure:
        """Return a copy that differs only in its code, text and object ID."""
        return Failure(
            code,
            text,
            object_id,
            kind=self.kind,
            attribute=self.attribute,
            reason=self.reason,
            reason_code=self.reason_code,
        )


class Leaderless(Failure):
    """No leader has answered the call, but the next one may. The kind says if it may have run."""

    def __init__(self, failure: Failure) -> None:
        super().__init__(failure.code, failure.text, kind=failure.kind, reason=failure.reason)


NO_LEADER = "Cannot process request, no leader found"
IN_ELECTION = "Cannot process request, oned cluster in election mode"
REPLICATING = "Cannot process request, oned cluster is replicating log"
NO_DATABASE = "Cannot process request, the database of this server cannot be read"
ZONE_DISABLED = "Cannot process request, zone disabled"
UNAUTHENTICATED = "User couldn't be authenticated, aborting call."
BUSY = "Cannot process request, too many changes are in flight, try again"
TOO_HEAVY = (
    "Nothing was changed: this server lost leadership while it was busy with this very call. It is"
    " not forwarded to the next leader; make it smaller"
)
UNKNOWN = (
    "Outcome unknown: {reason}. The request may have been carried out, or may be later;"
    " check whether it took effect before you retry"
)


def internal_error(text: str, *, attribute: str = "", reason: str = "") -> Failure:
    """Build a refusal with the code INTERNAL, which OpenNebula also gives to much bad input."""
    return Failure(Code.INTERNAL, text, attribute=attribute, reason=reason)


def transient(text: str, code: Code = Code.INTERNAL) -> Failure:
    """Build the failure for a call that changed nothing, and may succeed if it is repeated."""
    reason = text.replace("Cannot process request, ", "The zone cannot take changes now: ")
    return Failure(code, text, kind=FailureKind.TRANSIENT, reason=reason)


def lost(reason: str, *, writes: bool) -> Failure:
    """Build the failure for a call whose answer never arrived, with ``reason`` in its text.

    If the call ``writes``, its outcome is unknown. Otherwise the failure is transient.
    """
    if writes:
        return Failure(Code.INTERNAL, UNKNOWN.format(reason=reason), kind=FailureKind.UNKNOWN)
    return transient(f"Cannot process request, {reason}")


def action_error(
    text: str, object_id: int = -1, *, attribute: str = "", reason: str = ""
) -> Failure:
    """Build a refusal with the code ACTION: the requested action cannot be performed."""
    return Failure(Code.ACTION, text, object_id, attribute=attribute, reason=reason)


def not_supported(what: str, *, attribute: str = "") -> Failure:
    """Build the failure for an OpenNebula feature that is not supported."""
    return action_error(f"{what} is not supported yet", attribute=attribute)


def level_too_low(feature: str, lagging: tuple[str, ...]) -> Failure:
    """Build the failure for a ``feature`` that needs a higher zone level (feature version).

    The text names the ``lagging`` servers. If there are none, it says that the level is held.
    """
    reason = (
        f"these run a former release, or are not connected: {', '.join(lagging)}"
        if lagging
        else "the zone's level is held, see 'onezone level --help'"
    )
    return action_error(f"{feature} works once all servers of the zone know it: {reason}")


def dated(message: str, now: int) -> str:
    """Prefix a message with the UTC time, for an object's ERROR attribute."""
    return f"{datetime.fromtimestamp(now, UTC).ctime()}: {message}"


def wrong_parameter(text: str, *, attribute: str = "", reason: str = "") -> Failure:
    """Build a refusal with the code RPC_API: an argument is invalid."""
    return Failure(Code.RPC_API, text, attribute=attribute, reason=reason)


def not_found(word: str, oid: int, advice: str = "") -> Failure:
    """Build the NO_EXISTS failure for the object ``oid`` of the type ``word``, such as "image".

    For the ID -1, OpenNebula's text says "Pool" instead of an ID. ``advice`` then follows it, or
    else a sentence that asks for the ID.
    """
    text = f"Error getting {word} [{oid}]."
    reason = f"There is no {word} {oid}"
    if oid == -1:
        reason = f"No {word} was chosen"
        text = f"Error getting {word} Pool. {advice or f'{reason}: give its ID instead of -1'}"
    return Failure(Code.NO_EXISTS, text, oid, attribute=subjects.id_of(word), reason=reason)


def from_template(error: TemplateError, code: Code = Code.INTERNAL, prefix: str = "") -> Failure:
    """Convert a ``TemplateError`` to a ``Failure`` with ``code``, and ``prefix`` before its text.

    The failure names the error's attribute or, if it has none, the whole template.
    """
    attribute = error.attribute or subjects.TEMPLATE
    return Failure(code, f"{prefix}{error}", attribute=attribute, reason=error.reason)


def zone_disabled() -> Failure:
    """Build the failure with which a disabled zone refuses a call."""
    reason = "The zone is disabled, and takes no changes"
    return Failure(
        Code.INTERNAL, ZONE_DISABLED, reason=reason, reason_code=ReasonCode.ZONE_DISABLED
    )


@contextmanager
def referenced() -> Iterator[None]:
    """Change the code of a NO_EXISTS failure that the block raises to INTERNAL.

    Use this to look up objects that a template refers to. NO_EXISTS would tell the client that the
    call's own object is gone.
    """
    try:
        yield
    except Failure as failure:
        if failure.code is Code.NO_EXISTS:
            raise failure.restated(Code.INTERNAL, failure.text) from None
        raise


def unauthorized(
    uid: int, message: str = "", *, word: str = "-", attribute: str = "", reason: str = ""
) -> Failure:
    """Build an AUTHORIZATION failure for the user ``uid``.

    Without a ``message``, the text says that the user may not act on ``word``, a type of object.
    """
    rest = f": {message}" if message else f"not authorized to perform action on {word}"
    reason = reason or message or "You may not do this"
    return Failure(Code.AUTHORIZATION, f"User [{uid}] {rest}.", attribute=attribute, reason=reason)


def from_query(
    result: Result, code: Code, text: str, *, attribute: str = "", reason: str = ""
) -> Failure:
    """Build the failure for an unsuccessful host query. It is transient if the host was busy."""
    if result.get("is_busy"):
        return transient(text, code)
    return Failure(code, text, attribute=attribute, reason=reason)


def from_proposal(error: _ProposalError) -> Failure:
    """Convert the error from proposing a Raft log entry to the failure that the client sees."""
    match error:
        case OutcomeUnknown():
            return lost("leadership was lost while the change was being replicated", writes=True)
        case NotLeader():
            return transient(NO_LEADER)
        case Busy():
            return transient(str(error) if isinstance(error, KeyMissing) else BUSY)
        case MembershipPending():
            reason = str(error) or "another change of the zone's servers is under way, try again"
            return transient(f"Cannot process request, {reason}")
        case Rejected():
            return internal_error(
                "Nothing was changed: the change contradicts what the database holds"
            )
        case _:
            return internal_error("Nothing was changed")
