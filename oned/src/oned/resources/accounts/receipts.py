"""Makes a write idempotent, so that its sender can repeat it after a lost answer.

A *receipt* maps a call's idempotency key to its answer. It is written in the log entry of the
call's own change, so a zone has both or neither. A call that changes nothing leaves none.

A *dated* key begins with the zone's time, as those of the console and of a forwarding server do. A
user's *horizon* is the dated key up to which receipts have been dropped, and older keys are
refused. Any other key counts as new once its receipt is gone.
"""

import hashlib
import hmac
import json
import math
import re
from base64 import b64decode, b64encode
from collections.abc import Sequence
from typing import NamedTuple

from cryptography.hazmat.primitives.ciphers.aead import AESSIV

from oned.fitness.clocks import JUMP_SECONDS, is_future
from oned.model.accounts.users import User
from oned.model.calls import tasks
from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, Draft
from oned.model.calls.failures import Code, Failure, FailureKind, transient
from oned.model.calls.values import Answer
from oned.model.tables import levels, rows
from oned.model.tables.entry import Reader
from oned.model.tables.levels import Level
from oned.model.tables.table import Table
from oned.template import types

HEADER = "Idempotency-Key"
ATTRIBUTE = f"/{HEADER}"
"""Names the header in a failure, whatever parameters the method has."""
KEY_LENGTH_MAX = 255

KEY = r"[0-9]{10}-[0-9a-f]{16}"
"""A dated key: the time of the first attempt and a random part, so that keys sort by age."""

KEPT = 10_000
"""The most receipts of a user for dated keys, and as many for other keys."""
KEPT_SECONDS = 86400
PROTECTED_SECONDS = 120
"""A receipt is kept this long, however many follow it."""

TOO_OLD = "This request is too old to tell whether it was carried out. Check, and send a new one"
REUSED = f"Nothing was changed: this {HEADER} was used for a call with other arguments"
OTHER_SESSION = "This call was carried out, but only the login that sent it gets its answer again"

_DATED = re.compile(KEY)
_HASHED = "k"
"""Begins the slot of a key that is not dated, which so sorts after all dated ones."""
_KEPT_AT_LEVEL_8 = 128
_SHOWN = 128
_ID = types.Integer()


class Receipt(NamedTuple):
    """The answer to a user's call.

    Attributes:
        slot: a dated key, or the hash of another.
        digest: of the call, followed by one of the call with its session. Both need ``one_key``,
            since arguments may be passwords.
        number: the ID that the call has answered, or -1.
        sealed: the encrypted answer and warnings, unless ``number`` says it all.
        tasks: for the console, the handles of the tasks that the call began, as JSON.
    """

    uid: int
    slot: str
    created: int
    digest: str
    number: int
    sealed: str = ""
    tasks: str = ""


class Horizon(NamedTuple):
    """A user's horizon. ``body`` has the receipts of level 8, as JSON: an ID for each dated key.

    If such a call began tasks, its value is a list of the ID and their handles.
    """

    uid: int
    horizon: str = ""
    body: str = "{}"


RECEIPTS = Table("call_receipts", Receipt, key=2, level=Level.SAFE_DEFAULTS, shared=False)
HORIZONS = Table("user_receipts", Horizon, shared=False)

# the texts are constants
_DATED_OF = f"FROM call_receipts WHERE uid = ? AND slot < '{_HASHED}'"
_HASHED_OF = f"FROM call_receipts WHERE uid = ? AND slot > '{_HASHED}'"
_NEXT_USER = "SELECT MIN(uid) FROM call_receipts WHERE uid > ?"
_WITH_TASKS = f"SELECT slot, tasks {_DATED_OF} AND slot >= ? AND tasks != '' ORDER BY slot DESC"
_SURPLUS_DATED, _SURPLUS_HASHED, _LAST_DATED, _ANY_HASHED, _DROP_DATED, _DROP_HASHED = (
    rows.loose(RECEIPTS.name, sql)
    for sql in (
        f"SELECT created {_DATED_OF} ORDER BY slot DESC LIMIT 1 OFFSET ?",
        f"SELECT created {_HASHED_OF} ORDER BY created DESC LIMIT 1 OFFSET ?",
        f"SELECT MAX(slot) {_DATED_OF} AND created <= ?",
        f"SELECT MAX(slot) {_HASHED_OF} AND created <= ?",
        f"DELETE {_DATED_OF} AND created <= ?",
        f"DELETE {_HASHED_OF} AND created <= ?",
    )
)


class AlreadyDone(Exception):
    """Ends a repeated call before its handler and its hooks run, with the first one's answer."""

    def __init__(self, answer: Answer, warnings: Sequence[str] = ()) -> None:
        super().__init__()
        self.answer = answer
        self.warnings = warnings


def dated(now: int, digits: str) -> str:
    """Return the key for the time ``now`` and 16 random hexadecimal ``digits``."""
    return f"{now:010}-{digits}"


def require_level(call: Call) -> None:
    """Raise ``Failure`` if the zone may have a server that ignores ``HEADER``."""
    try:
        call.require(Level.SAFE_DEFAULTS, f"An {HEADER}")
    except Failure as failure:
        failure.attribute = ATTRIBUTE
        raise


def first_id(answer: object) -> int:
    """Return the first word of a call's ``answer`` as an integer, or -1 if it is not one."""
    return _ID.read(str(answer).partition(" ")[0], -1)


class Once:
    """A call that must take effect at most once.

    Args:
        key: its idempotency key.
        method: its name.
        arguments: as they were sent.
        session: with which a repetition can still get the answer if the call has ended it.
        term: the only Raft term in which this attempt may run, or 0.
    """

    __slots__ = ("_call", "_session", "key", "slot", "term")

    def __init__(
        self, key: str, method: str, arguments: Sequence[object], session: str = "", term: int = 0
    ) -> None:
        self.term = term
        self.key = key
        self.slot = key if _DATED.fullmatch(key) else _HASHED + _hash(key).hex()[:32]
        self._call = _hash(repr((key, method, *arguments)))
        self._session = session

    def session_digest(self) -> str:
        """Return what a slave zone's master gets in place of the session."""
        return _hash(f"{self.key}\n{self._session}").hex()

    def check(self, call: Call) -> None:
        """Raise ``AlreadyDone`` if the key has a receipt.

        Raises:
            Failure: the key was used for another call, or the zone cannot tell whether it was.
        """
        if self.slot != self.key or call.author.via != "console":
            require_level(call)
        receipt = _find(call.reader, call.author.uid, self.slot, call.now, call.has(RECEIPTS.level))
        if receipt is None:
            return
        if not receipt.digest or call.author.via == "console":  # It rebuilds its call.
            raise AlreadyDone(receipt.number)
        for secret in _secrets(call):
            if receipt.digest.startswith(self._digest(secret)):
                done = self._opened(receipt, secret)
                # A text may be a token, which a weaker session of the user must not get.
                if isinstance(done.answer, str) and receipt.digest != self._digests(secret):
                    raise Failure(Code.ACTION, OTHER_SESSION, kind=FailureKind.UNKNOWN)
                raise done
        if call.reader.cipher is None:
            raise transient("Cannot process request, the leader lacks the zone's one_key")
        raise Failure(Code.ACTION, REUSED, attribute=ATTRIBUTE)

    def after_logout(self, call: Call, uid: int) -> AlreadyDone | None:
        """Return the answer if this very call has a receipt, although its session is invalid now.

        That happens after a call that has changed its own password, for example.
        """
        if call.has(RECEIPTS.level) and (receipt := RECEIPTS.get(call.reader, uid, self.slot)):
            for secret in _secrets(call):
                if hmac.compare_digest(receipt.digest, self._digests(secret)):
                    return self._opened(receipt, secret)
        return None

    def record(self, call: Call, answer: object) -> None:
        """Add the receipt with ``answer`` and the call's warnings to ``call.changes``."""
        is_console = call.author.via == "console"
        secret = _secrets(call)[0]
        number = answer if type(answer) is int else first_id(answer) if is_console else -1
        sealed = ""
        if call.warnings or type(answer) is not int:
            text = json.dumps([answer, call.warnings]).encode()
            sealed = b64encode(self._cipher(secret).encrypt(text, None)).decode()
        handles = json.dumps(found) if is_console and (found := tasks.handles(call)) else ""
        digest = self._digests(secret)
        _add(call, Receipt(call.author.uid, self.slot, call.now, digest, number, sealed, handles))

    def _digest(self, secret: bytes, session: str = "") -> str:
        return hashlib.blake2b(self._call + session.encode(), key=secret, digest_size=8).hexdigest()

    def _digests(self, secret: bytes) -> str:
        return self._digest(secret) + self._digest(secret, f":{self._session}")

    def _cipher(self, secret: bytes) -> AESSIV:
        return AESSIV(hmac.digest(secret, b"receipt" + self._call, "sha256"))

    def _opened(self, receipt: Receipt, secret: bytes) -> AlreadyDone:
        if not receipt.sealed:
            return AlreadyDone(receipt.number)
        text = self._cipher(secret).decrypt(b64decode(receipt.sealed), None)
        return AlreadyDone(*json.loads(text))


def _hash(text: str) -> bytes:
    return hashlib.blake2b(text.encode(errors="surrogatepass"), digest_size=32).digest()


def _secrets(call: Call) -> tuple[bytes, ...]:
    """Return ``one_key``, the keys that it is replacing, and the stand-in for a missing one."""
    cipher = call.reader.cipher
    return (*cipher.keys, b"") if cipher else (b"",)


def _horizon(reader: Reader, uid: int, now: float) -> Horizon:
    """Return a user's row, repaired if a wrong clock has put its horizon in the future.

    Such a horizon would refuse all calls until then. The copy has a horizon shortly before ``now``,
    and no keys from the future.
    """
    row = HORIZONS.get(reader, uid) or Horizon(uid)
    if not row.horizon or not is_future(int(row.horizon[:10]), now):
        return row
    answers = json.loads(row.body).items()
    kept = {key: answer for key, answer in answers if not is_future(int(key[:10]), now)}
    return Horizon(uid, f"{int(now) - JUMP_SECONDS:010}", json.dumps(kept))


def _find(reader: Reader, uid: int, slot: str, now: float, has_table: bool) -> Receipt | None:
    """Return the receipt in a slot, or None. Raise ``Failure`` if it may have been dropped."""
    if has_table and (receipt := RECEIPTS.get(reader, uid, slot)):
        return receipt
    if slot.startswith(_HASHED):
        return None
    row = _horizon(reader, uid, now)
    if slot in row.body:
        stored = json.loads(row.body)[slot]
        return Receipt(uid, slot, 0, "", stored[0] if isinstance(stored, list) else stored)
    if slot <= row.horizon:
        raise Failure(Code.ACTION, TOO_OLD, kind=FailureKind.UNKNOWN)
    return None


def _add(call: Call, receipt: Receipt) -> None:
    """Add a receipt to ``call.changes``, in the form that the zone's level has."""
    if call.has(RECEIPTS.level):
        # Not last: an audit record in that place is inserted together with others.
        call.changes = (RECEIPTS.insert(receipt), *call.changes)
        return
    row = _horizon(call.reader, receipt.uid, call.now)
    stored = [receipt.number, *json.loads(receipt.tasks)] if receipt.tasks else receipt.number
    answers = json.loads(row.body) | {receipt.slot: stored}
    horizon = row.horizon
    if len(answers) > _KEPT_AT_LEVEL_8:
        del answers[oldest := min(answers)]
        # A key from the future must not refuse the calls that have yet to be made.
        horizon = max(horizon, min(oldest, f"{call.now + 1:010}"))
    draft = Draft(call)
    draft.put(HORIZONS, Horizon(receipt.uid, horizon, json.dumps(answers, separators=(",", ":"))))
    call.changes += draft.statements()


def answer_to(reader: Reader, uid: int, key: str, now: float = math.inf) -> int | None:
    """Return the ID in the user's receipt for a dated ``key``, or None if it has changed nothing.

    Raises:
        Failure: the key is so old that its receipt may have been dropped.
    """
    receipt = _find(reader, uid, key, now, levels.of(reader) >= RECEIPTS.level)
    return None if receipt is None else receipt.number


def record(call: Call, uid: int, key: str, number: int) -> None:
    """Add a receipt with ``number`` as the answer to a dated ``key`` to ``call.changes``."""
    _add(call, Receipt(uid, key, call.now, "", number))


def tasks_since(reader: Reader, uid: int, first: str) -> tuple[dict[str, list[tasks.Handle]], str]:
    """Return the tasks of a user's newest calls, by their keys from ``first`` on, and the horizon.

    Calls that began no task are left out.
    """
    row = HORIZONS.get(reader, uid) or Horizon(uid)
    answers = json.loads(row.body).items()
    found = {key: it[1:] for key, it in answers if isinstance(it, list) and key >= first}
    if levels.of(reader) >= RECEIPTS.level:
        newest = reader.rows(f"{_WITH_TASKS} LIMIT {_SHOWN}", (uid, first))
        found |= {str(key): json.loads(str(handles)) for key, handles in reversed(newest)}
    return {key: list(map(tuple, handles)) for key, handles in found.items()}, row.horizon


def next_user(reader: Reader, after: int) -> int | None:
    """Return the lowest ID above ``after`` of a user who has receipts, or None."""
    (uid,) = reader.rows(_NEXT_USER, (after,))[0]
    return None if uid is None else int(uid)


def trim(call: Call, uid: int) -> None:
    """Drop a user's receipts that are too old or too many, and raise the horizon past them.

    Age counts only while the zone is sure of its time.
    """
    reader = call.reader
    draft = Draft(call)
    deletions = []
    for surplus, last, drop in (
        (_SURPLUS_DATED, _LAST_DATED, _DROP_DATED),
        (_SURPLUS_HASHED, _ANY_HASHED, _DROP_HASHED),
    ):
        until = call.now - KEPT_SECONDS if call.is_time_sure() else 0
        for (created,) in reader.rows(*surplus(uid, KEPT)):
            until = max(until, min(int(created or 0) - 1, call.now - PROTECTED_SECONDS))
        if (slot := reader.rows(*last(uid, until))[0][0]) is None:
            continue
        deletions.append(drop(uid, until))
        if drop is _DROP_DATED and call.peek(User, uid):
            row = _horizon(reader, uid, call.now)
            # A key from the future must not refuse the calls that have yet to be made.
            horizon = max(row.horizon, min(str(slot), f"{until + PROTECTED_SECONDS // 2:010}"))
            answers = {key: it for key, it in json.loads(row.body).items() if key > horizon}
            draft.put(HORIZONS, Horizon(uid, horizon, json.dumps(answers)))
    draft.commit(*deletions)


@DELETED.of(User)
def _forget(draft: Draft, user: User) -> None:
    """Delete the horizon of a deleted user. The receipts go when they are old."""
    if draft.get(HORIZONS, user.oid):
        draft.delete(HORIZONS, user.oid)
