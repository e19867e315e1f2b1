"""Decides a change of many objects with pauses, and still writes it in one log entry.

The work records what it reads. Its outcome counts only if the decision gets the same answers, which
takes far less time than the work. Otherwise the work starts again.
"""

from __future__ import annotations

from collections.abc import Callable, Generator, Iterable
from functools import partial
from typing import NamedTuple, TypeVar

from oned.agent.protocol import Query, Result
from oned.model.access.rules import Rules
from oned.model.calls.call import Call, Facts
from oned.model.calls.slices import OBJECT, Steps
from oned.model.pools.encryption import AttributeCipher
from oned.model.pools.objects import PoolObject
from oned.model.tables import levels
from oned.model.tables.entry import Row, Value
from oned.model.tables.orders import Target

T = TypeVar("T", bound=PoolObject)

_Work = Callable[[Call], Steps[None]]

ATTEMPTS = 3
"""After so many, the objects change too often, and the work is done without pauses."""


def method(steps: Callable[..., Steps[None]], *, is_long: bool = True) -> Callable[..., int]:
    """Return a handler that answers with its first argument, an object's ID.

    Args:
        steps: take the handler's arguments, and end with ``Draft.commit_in_steps``. They read only
            through their call, and ask no host.
        is_long: False if they need no pauses.
    """

    def handle(call: Call, oid: int, *others: object) -> int:
        if not (is_long and _decide(call, lambda own: steps(own, oid, *others))):
            for _ in steps(call, oid, *others):
                pass
        return oid

    return handle


def _decide(call: Call, work: _Work) -> bool:
    """Return whether an attempt has made the call's change."""
    for attempt in range(ATTEMPTS if call.long_work else 0):
        key = ("change", attempt, call.caller, levels.of(call.reader))
        done, read, error = call.sliced(key, partial(_attempt, work, call.reader.last_id))
        if read.is_current(call.reader):
            call.charges = done.charges
            if error:
                raise error
            call.ids |= done.ids
            call.change(*done.changes)
            call.warn(*done.warnings)
            return True
    return False


def for_each(
    call: Call, model: type[T], oids: Iterable[int], change: Callable[[T], None]
) -> Steps[None]:
    """Load each of these objects that exists, and pass it to ``change``, one in a step."""
    for oid in sorted(oids):
        if row := model.KIND.rows.read(call.reader, (oid,)):
            change(call.load(model, oid))
            yield OBJECT + len(str(row[2]))


class _Recorder:
    """Facts that give the same answer to the same question, as if there were no pauses."""

    def __init__(self, facts: Facts, last_id: Callable[[str], int | None]) -> None:
        self.observed = facts.observed
        self._facts = facts
        self._last_id = last_id
        self._rules = facts.rules
        self._answers: dict[tuple[str, Row], list[Row]] = {}
        self._ids: dict[str, int | None] = {}
        self._is_current = True

    def rows(self, sql: str, parameters: tuple[Value, ...] = ()) -> list[Row]:
        if (sql, parameters) not in self._answers:
            self._answers[sql, parameters] = self._facts.rows(sql, parameters)
        return self._answers[sql, parameters]

    def scan(self, sql: str, parameters: tuple[Value, ...] = ()) -> Generator[Row, None, None]:
        yield from self.rows(sql, parameters)

    @property
    def rules(self) -> Rules:
        return self._rules

    @property
    def cipher(self) -> AttributeCipher | None:
        return self._facts.cipher

    def ask(self, target: Target, query: Query) -> Result:
        return self._facts.ask(target, query)

    def last_id(self, table: str) -> int | None:
        return self._ids.setdefault(table, self._last_id(table))

    def is_current(self, facts: Facts) -> bool:
        self._is_current = (
            self._is_current
            and facts.rules.rules == self._rules.rules
            and all(facts.last_id(table) == last for table, last in self._ids.items())
            and all(facts.rows(*question) == answer for question, answer in self._answers.items())
        )
        return self._is_current


class _Outcome(NamedTuple):
    call: Call
    read: _Recorder
    error: Exception | None = None


def _attempt(work: _Work, last_id: Callable[[str], int | None], own: Call) -> Steps[_Outcome]:
    own.reader = read = _Recorder(own.reader, last_id)
    try:
        yield from work(own)
    except Exception as error:  # noqa: BLE001  # It may come from rows of different moments.
        return _Outcome(own, read, error)
    return _Outcome(own, read)
