"""Makes the console's write calls idempotent, so that a page can retry after a lost answer.

A *call receipt* maps a call's idempotency key to the ID that the call returned. It is written in
the log entry of the call's own change, so a zone has both or neither. The *horizon* is the key up
to which a user's old receipts have been dropped.
"""

import json
import math
from dataclasses import replace
from typing import Any, NamedTuple

from oned.fitness.clocks import JUMP_SECONDS, is_future
from oned.model.accounts.users import User
from oned.model.calls import tasks
from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, Draft
from oned.model.calls.failures import Code, Failure, FailureKind
from oned.model.calls.registry import Method
from oned.model.tables.entry import Reader
from oned.model.tables.table import Table
from oned.template import types

KEY = r"[0-9]{10}-[0-9a-f]{16}"
"""The time of the first attempt and a random part, so that keys sort by age."""

KEPT = 128
"""Receipts that are stored for a user. A key that is older than all of them is refused."""

TOO_OLD = "This request is too old to tell whether it was carried out. Check, and send a new one"

_ID = types.Integer()


class Receipts(NamedTuple):
    """A user's answers by key, as JSON. The keys up to ``horizon`` have been dropped.

    If a call began tasks, its value is a list of the answer and their handles.
    """

    uid: int
    horizon: str = ""
    body: str = "{}"


RECEIPTS = Table("user_receipts", Receipts, shared=False)


class AlreadyDone(Exception):
    """Ends a repeated call before its handler and its hooks run."""

    def __init__(self, answer: int) -> None:
        super().__init__()
        self.answer = answer


def _at(row: Receipts, now: float) -> Receipts:
    """Return ``row``, or a repaired copy if a wrong clock has put its horizon in the future.

    Such a horizon would refuse all calls until then. The copy has a horizon shortly before ``now``,
    and no keys from the future.
    """
    if not is_future(int(row.horizon[:10] or 0), now):
        return row
    answers = json.loads(row.body).items()
    kept = {key: answer for key, answer in answers if not is_future(int(key[:10]), now)}
    return Receipts(row.uid, f"{int(now) - JUMP_SECONDS:010}", json.dumps(kept))


def answer_to(reader: Reader, uid: int, key: str, now: float = math.inf) -> int | None:
    """Return the ID in the user's receipt for ``key``, or None if there is no receipt.

    None means that no call with this key has changed anything.

    Raises:
        Failure: the key is so old that its receipt may have been dropped.
    """
    row = _at(RECEIPTS.get(reader, uid) or Receipts(uid), now)
    stored = json.loads(row.body).get(key)
    answer: int | None = stored[0] if isinstance(stored, list) else stored
    if answer is None and key <= row.horizon:
        raise Failure(Code.ACTION, TOO_OLD, kind=FailureKind.UNKNOWN)
    return answer


def tasks_by_key(row: Receipts) -> dict[str, list[tasks.Handle]]:
    """Return the handles of the tasks that each call began. Calls without any are left out."""
    return {
        key: [(noun, oid, number) for noun, oid, number in stored[1:]]
        for key, stored in json.loads(row.body).items()
        if isinstance(stored, list)
    }


def first_id(answer: object) -> int:
    """Return the first word of a call's ``answer`` as an integer, or -1 if it is not one.

    Receipts store only such IDs, because other answers may be secrets.
    """
    return _ID.read(str(answer).partition(" ")[0], -1)


def once(method: Method, key: str) -> Method:
    """Return a copy of the write ``method`` that takes effect at most once for ``key``.

    Once the key has a receipt, the copy's handler raises ``AlreadyDone``.
    """

    def handle(call: Call, *arguments: Any) -> Any:
        """Run the handler, and record a receipt if it changes anything.

        Raises:
            AlreadyDone: the key has a receipt already.
        """
        if (earlier := answer_to(call.reader, call.author.uid, key, call.now)) is not None:
            raise AlreadyDone(earlier)
        answer = method.handler(call, *arguments)
        if call.changes:
            record(call, call.author.uid, key, first_id(answer))
        return answer

    return replace(method, handler=handle)


def record(call: Call, uid: int, key: str, answer: int) -> None:
    """Append a user's receipt to ``call.changes``, and drop the oldest beyond ``KEPT``."""
    draft = Draft(call)
    row = _at(draft.get(RECEIPTS, uid) or Receipts(uid), call.now)
    handles = tasks.handles(call)
    answers = json.loads(row.body) | {key: [answer, *handles] if handles else answer}
    horizon = row.horizon
    if len(answers) > KEPT:
        del answers[oldest := min(answers)]
        # A key from the future must not refuse the calls that have yet to be made.
        horizon = max(horizon, min(oldest, f"{call.now + 1:010}"))
    draft.put(RECEIPTS, Receipts(uid, horizon, json.dumps(answers, separators=(",", ":"))))
    call.changes += draft.statements()


@DELETED.of(User)
def _forget(draft: Draft, user: User) -> None:
    """Delete the receipts of a deleted user."""
    if draft.get(RECEIPTS, user.oid):
        draft.delete(RECEIPTS, user.oid)
