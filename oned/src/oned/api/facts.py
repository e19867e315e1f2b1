"""What calls know of the zone: the tables as they are, or what was read for a decision."""

from __future__ import annotations

from collections.abc import Generator, Mapping
from typing import Final

from oned.agent.protocol import Query, Result
from oned.api.services import Services
from oned.state import rows
from oned.state.encryption import AttributeCipher
from oned.state.entry import Row, Statement, Value
from oned.state.orders import Target
from oned.state.rows import Key
from oned.state.rules import TABLE as RULES
from oned.state.rules import Rules


class Current:
    """The tables at the moment of each read, for a call that changes nothing."""

    def __init__(self, services: Services) -> None:
        self.observed = services.observed
        self._services = services

    def rows(self, sql: str, parameters: tuple[Value, ...] = ()) -> list[Row]:
        return self._services.database.reader.rows(sql, parameters)

    def scan(self, sql: str, parameters: tuple[Value, ...] = ()) -> Generator[Row, None, None]:
        return self._services.database.reader.scan(sql, parameters)

    @property
    def rules(self) -> Rules:
        return self._services.rules

    @property
    def cipher(self) -> AttributeCipher | None:
        return self._services.vault.cipher()

    def ask(self, _target: Target, _query: Query) -> Result:
        raise AssertionError("only a call that writes may ask a host")

    def last_id(self, _table: str) -> int | None:
        return None


class _Key:
    """The question for the key of encrypted attributes."""


_KEY: Final = _Key()


class Unread(Exception):
    """A decision needs an answer that is not there yet: gather it, and decide again."""

    def __init__(self, question: Statement | _Key) -> None:
        super().__init__()
        self.question = question


class Unasked(Exception):
    """A decision needs the answer of a host: wait for it, then read and decide again."""

    def __init__(self, target: Target, query: Query) -> None:
        super().__init__()
        self.target, self.query = target, query
        self.key = repr((target, query))


class Gathered:
    """What was read for a decision. It reads nothing itself, and raises ``Unread`` instead.

    Args:
        services: where it is read.
        ids: the last ones that this leader gave, by table.
        keys: rows that the decision rests on from the start.
        replies: what hosts have answered to this call, by ``Unasked.key``.

    Attributes:
        keys: all that it rests on.
    """

    def __init__(
        self,
        services: Services,
        ids: Mapping[str, int],
        keys: set[Key],
        replies: Mapping[str, Result],
    ) -> None:
        self.observed = services.observed
        self._replies = replies
        self.keys = keys
        self._services = services
        self._rules = services.rules
        self._ids = ids
        self._answers: dict[Statement, list[Row]] = {}
        self._cipher: AttributeCipher | None = None
        self._has_cipher = False

    def gather(self, question: Statement | _Key) -> None:
        """Read the answer to a question."""
        if isinstance(question, _Key):
            self._cipher, self._has_cipher = self._services.vault.cipher(), True
            return
        answer = self._answers[question] = self._services.database.reader.rows(*question)
        self.keys.update(rows.read(question, answer))

    def rows(self, sql: str, parameters: tuple[Value, ...] = ()) -> list[Row]:
        question = Statement(sql, parameters)
        answer = self._answers.get(question)
        if answer is None:
            raise Unread(question)
        return answer

    def scan(self, sql: str, parameters: tuple[Value, ...] = ()) -> Generator[Row, None, None]:
        yield from self.rows(sql, parameters)

    @property
    def rules(self) -> Rules:
        self.keys.add(Key(RULES))
        return self._rules

    @property
    def cipher(self) -> AttributeCipher | None:
        if not self._has_cipher:
            raise Unread(_KEY)
        return self._cipher

    def ask(self, target: Target, query: Query) -> Result:
        unasked = Unasked(target, query)
        if unasked.key not in self._replies:
            raise unasked
        return self._replies[unasked.key]

    def last_id(self, table: str) -> int | None:
        return self._ids.get(table)
