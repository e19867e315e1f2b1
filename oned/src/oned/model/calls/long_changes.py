"""Computes a change of many objects with pauses, and still writes it in one log entry.

The tables may change during a pause, so a ``_Recorder`` records every read of the work. Afterwards
the reads are repeated, which takes far less time than the work. If a result differs, the work
starts again.
"""

from collections.abc import Callable, Generator, Iterable
from functools import partial
from typing import NamedTuple

from oned.agent.protocol import Query, Result
from oned.model.access.rules import Rules
from oned.model.calls.call import Call, Facts
from oned.model.calls.slices import OBJECT, Steps
from oned.model.pools.encryption import AttributeCipher
from oned.model.pools.objects import PoolObject
from oned.model.tables import levels
from oned.model.tables.entry import Row, Value
from oned.model.tables.orders import Target

_Work = Callable[[Call], Steps[None]]

ATTEMPTS = 3
"""The most attempts with pauses. If each finds its reads outdated, the work runs without pauses."""


def method(steps: Callable[..., Steps[None]], *, is_long: bool = True) -> Callable[..., int]:
    """Wrap the generator function ``steps`` as the handler of an API method.

    The handler takes the call, an object's ID and further arguments, runs ``steps`` with them, and
    returns the ID.

    Args:
        steps: ends with ``Draft.commit_in_steps``. It must read only through its call, and query no
            host.
        is_long: False if the generator needs no pauses.
    """

    def handle(call: Call, oid: int, *others: object) -> int:
        """Run ``steps`` to set the call's change, with pauses if possible. Return ``oid``."""
        if not (is_long and _decide(call, lambda own: steps(own, oid, *others))):
            for _ in steps(call, oid, *others):
                pass
        return oid

    return handle


def _decide(call: Call, work: _Work) -> bool:
    """Run ``work`` with pauses, on a copy of ``call``, up to ``ATTEMPTS`` times.

    Once an attempt's reads are still current, copy its statements, IDs, quota charges and warnings
    to ``call`` and return True, or raise the error that the work raised. Return False if the call
    cannot pause, or all attempts were outdated.
    """
    for attempt in range(ATTEMPTS if call.long_work else 0):
        key = ("change", attempt, call.caller, levels.of(call.reader))
        finished_call, recorder, error = call.sliced(
            key, partial(_attempt, work, call.reader.last_id)
        )
        if recorder.is_current(call.reader):
            call.charges = finished_call.charges
            if error:
                raise error
            call.drafted = finished_call.drafted
            call.ids |= finished_call.ids
            call.change(*finished_call.changes)
            call.warn(*finished_call.warnings)
            return True
    return False


def for_each[T: PoolObject](
    call: Call, model: type[T], oids: Iterable[int], change: Callable[[T], None]
) -> Steps[None]:
    """Load each object in ``oids``, skipping missing ones, and pass it to ``change``.

    After each, yield its estimated cost, so that the server can decide when to pause.
    """
    for oid in sorted(oids):
        if row := model.KIND.rows.read(call.reader, (oid,)):
            change(call.load(model, oid))
            yield OBJECT + len(str(row[2]))


class _Recorder:
    """Wraps ``Facts`` and records the reads. A repeated query returns its first result."""

    def __init__(self, facts: Facts, last_id: Callable[[str], int | None]) -> None:
        self.observed = facts.observed
        self._facts = facts
        self._last_id = last_id
        self._rules = facts.rules
        self._answers: dict[tuple[str, Row], list[Row]] = {}
        self._ids: dict[str, int | None] = {}
        self._is_current = True

    def rows(self, sql: str, parameters: tuple[Value, ...] = ()) -> list[Row]:
        """Return the recorded result of a query. At its first use, run and record it."""
        if (sql, parameters) not in self._answers:
            self._answers[sql, parameters] = self._facts.rows(sql, parameters)
        return self._answers[sql, parameters]

    def scan(self, sql: str, parameters: tuple[Value, ...] = ()) -> Generator[Row]:
        """Yield the rows of a query, and record them as ``rows`` does."""
        yield from self.rows(sql, parameters)

    @property
    def rules(self) -> Rules:
        """The ACL rules as they were when the work began."""
        return self._rules

    @property
    def cipher(self) -> AttributeCipher | None:
        return self._facts.cipher

    def ask(self, target: Target, query: Query) -> Result:
        """Pass a host query to the wrapped reader, and return the reply without recording it."""
        return self._facts.ask(target, query)

    def last_id(self, table: str) -> int | None:
        """Return the last ID that the leader has allocated for ``table``, or None.

        The first answer is recorded, and returned again by later calls.
        """
        return self._ids.setdefault(table, self._last_id(table))

    def is_current(self, facts: Facts) -> bool:
        """Return True if ``facts`` still has the recorded rules, IDs and rows.

        Once False, it stays False.
        """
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


def _attempt(work: _Work, last_id: Callable[[str], int | None], call: Call) -> Steps[_Outcome]:
    """Run ``work`` on ``call``, whose reader is replaced by a recorder, and yield its steps.

    Return the call, the recorder and any exception that the work has raised.
    """
    call.reader = recorder = _Recorder(call.reader, last_id)
    try:
        yield from work(call)
    except Exception as error:  # noqa: BLE001  # It may come from rows of different moments.
        return _Outcome(call, recorder, error)
    return _Outcome(call, recorder)
