"""Applies a zone's denials in the master, and deletes them once their effect is replicated.

A zone stores and enforces a denial locally, so that it works without the master, and delivers it
later.
"""

import re
from collections.abc import Sequence

from oned.model.access.callers import ONEADMIN
from oned.model.accounts import denials, users
from oned.model.accounts.denials import ACCOUNT, DENIALS, Denial
from oned.model.accounts.users import User
from oned.model.audit import describing
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import transient, wrong_parameter
from oned.model.federation import log, membership
from oned.model.tables.entry import Reader
from oned.resources.accounts import suspensions

SENT_MAX = 16
"""Denials in one message, which are about one user."""


def is_denial(method: str, arguments: Sequence[object]) -> bool:
    """Whether a call only locks a user out, or deletes tokens."""
    match method, arguments:
        case ("one.user.enable", [_, False]) | ("one.user.login", [_, _, 0, _]):
            return True
        case _:
            return False


def overtaken_by(reader: Reader, method: str, arguments: Sequence[object]) -> int | None:
    """Return the ID of the user whose denials must reach the master before this call, or None.

    This concerns calls that enable a user or create a token, which a late denial would undo.
    """
    match method, arguments:
        case "one.user.enable", [int(uid), True]:
            return uid if DENIALS.count(reader, uid) else None
        case "one.user.login", [str(name), _, period, _] if period != 0:
            user = users.by_name(reader, name)
            return user.oid if user and DENIALS.count(reader, user.oid) else None
        case _:
            return None


def next_user(reader: Reader) -> int | None:
    """Return the ID of a user with stored denials, preferring lockouts. None if there are none."""
    pending = DENIALS.find(reader, subject=ACCOUNT, limit=1) or DENIALS.find(reader, limit=1)
    return pending[0].uid if pending else None


def carry_out(call: Call, sent: Sequence[Denial]) -> None:
    """In the master: apply the denials of one user to that user's row.

    This is idempotent, and ignores denials that were made for another account with the same ID.

    Raises:
        Failure: the denials are invalid or would disable oneadmin, or the master cannot take any
            yet.
    """
    if not 0 < len(sent) <= SENT_MAX or not all(
        re.fullmatch(denials.ID, denial.id) for denial in sent
    ):
        raise wrong_parameter("These are no denials")
    if any(denial[:2] == (ONEADMIN, ACCOUNT) for denial in sent):
        raise wrong_parameter("oneadmin cannot be disabled")
    if call.membership.recovery:
        raise transient("the master zone cannot take denials yet")
    call.audit_event = describing.by_leader("federation.denial")
    user = User.load(call.reader, sent[0].uid)
    if user and (due := [denial for denial in sent if denial.is_due(user)]):
        with Draft(call) as draft:
            for denial in due:
                denial.apply(draft.update(user))
                if (denial.subject, denial.author) == (ACCOUNT, denials.PROVIDER):
                    suspensions.withdraw_groups(draft, user)


def close(call: Call, uid: int) -> None:
    """Delete those denials of user ``uid`` that are no longer needed.

    That is so once the replicated user row contains the lockout or revocation, or the user is gone.
    Nothing is deleted during a snapshot or recovery, which may still replace the row, or until all
    zones support denials. A standalone zone also keeps them, because it may rejoin.
    """
    if not is_settled(call.reader) or call.membership.epoch is None:
        return
    user = User.load(call.reader, uid)
    with Draft(call) as draft:
        for denial in draft.find(DENIALS, uid=uid):
            if user is None or not denial.is_due(user):
                draft.delete(DENIALS, *denial[:2])


def is_settled(reader: Reader) -> bool:
    """Return True if no snapshot or recovery is pending, and all zones support denials."""
    is_copying = log.replica(reader).scan is not None
    return not (is_copying or membership.read(reader).recovery)
