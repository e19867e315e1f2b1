"""How calls read the tables: directly for reads, and with conflict detection for writes.

A decision is aborted by an exception, and repeated later, if it must wait: for a pending change
that is still being replicated (``Contended``), for a host's answer (``NeedsHostQuery``), or for the
throttle on very large objects (``Bulky``).

A decision reads on demand from the local SQLite file, even with a MySQL mirror. Restarting it for
each missing row would take quadratic time: 70 ms for a typical VM, and seconds for a hostile one.
"""

from collections.abc import Generator, Iterable, Mapping
from functools import cached_property

from oned.agent.protocol import Query, Result
from oned.model.access.rules import TABLE as RULES
from oned.model.access.rules import Rules
from oned.model.pools.encryption import AttributeCipher
from oned.model.tables import rows
from oned.model.tables.entry import Row, Value
from oned.model.tables.orders import Target
from oned.model.tables.rows import Key
from oned.transactions.reservations import Hold
from oned.transactions.row_locks import Pending
from oned.transactions.services import TransactionServices
from oned.transactions.throttle import BULK, characters

_ALL_RULES = (Key(RULES),)


class Current:
    """Implements ``Facts`` without conflict detection: each read sees the current tables."""

    def __init__(self, services: TransactionServices) -> None:
        self.observed = services.observed
        self._services = services

    def rows(self, sql: str, parameters: tuple[Value, ...] = ()) -> list[Row]:
        """Run a query on the current tables, and return all rows."""
        return self._services.database.reader.rows(sql, parameters)

    def scan(self, sql: str, parameters: tuple[Value, ...] = ()) -> Generator[Row]:
        """Run a query on the current tables, and yield its rows."""
        return self._services.database.reader.scan(sql, parameters)

    @property
    def rules(self) -> Rules:
        return self._services.rules

    @property
    def cipher(self) -> AttributeCipher | None:
        """The cipher of encrypted attributes; None while this server has no key."""
        return self._services.vault.cipher()

    def ask(self, _target: Target, _query: Query) -> Result:
        """Return a failed result: reads and dry runs do not contact hosts."""
        return {"outcome": "failed", "message": "a dry run does not contact hosts"}

    def last_id(self, _table: str) -> int | None:
        """Return None, so that the caller takes the last allocated ID from the stored counter."""
        return None


class Contended(Exception):
    """A decision has read a row that is about to change: wait for that, and decide again."""

    def __init__(self, key: Key) -> None:
        super().__init__()
        self.key = key


class NeedsHostQuery(Exception):
    """A decision needs the answer of a host: wait for it, then read and decide again."""

    def __init__(self, target: Target, query: Query) -> None:
        super().__init__()
        self.target = target
        self.query = query
        self.key = repr((target, query))


class Bulky(Exception):
    """A decision is about a very large object: wait for the throttle, then decide again."""

    def __init__(self, size: int) -> None:
        super().__init__()
        self.size = size


class TrackedReader:
    """Reads for one decision, and raises ``Contended`` at a row with a pending change.

    Args:
        services: provides the database.
        ids: the last id that this leader allocated, by table.
        pending: the rows that changes in flight touch.
        hold: what the call has waited for. If it is throttled, the decision ends with ``Bulky``
            before it parses a very large object.
        replies: what hosts have answered to this call, by ``NeedsHostQuery.key``.
        zone_id: this zone's.
    """

    def __init__(
        self,
        services: TransactionServices,
        ids: Mapping[str, int],
        pending: Pending,
        hold: Hold,
        *,
        replies: Mapping[str, Result],
        zone_id: int,
    ) -> None:
        """Create the reader for one decision.

        ``ids`` has the leader's last allocated ID for each table, ``hold`` the call's lock and
        throttle state, and ``replies`` the answers that hosts have already given to this call.
        """
        self.observed = services.observed
        self._services = services
        self._ids = ids
        self._replies = replies
        self._zone_id = zone_id
        self._pending = pending
        self._hold = hold
        self._rules: Rules | None = None
        self._answers: dict[tuple[str, Row], list[Row]] = {}

    def depend_on(self, keys: Iterable[Key]) -> None:
        """Raise ``Contended`` if any key has a pending change or an earlier call's lock."""
        if (key := self._pending.first(keys, ticket=self._hold.ticket)) is not None:
            raise Contended(key)

    def rows(self, sql: str, parameters: tuple[Value, ...] = ()) -> list[Row]:
        """Run a query and return its rows, which are cached for the rest of the decision.

        Raises:
            Contended: the result depends on a row with a pending change.
            Bulky: the first row is very large, and the call must pass the throttle first.
        """
        answer = self._answers.get(question := (sql, parameters))
        if answer is None:
            answer = self._services.database.reader.rows(sql, parameters)
            if self._hold.is_throttled and answer and (size := characters(answer[0])) > BULK:
                raise Bulky(size)
            self.depend_on(rows.read(question, answer))
            self._answers[question] = answer
        return answer

    def scan(self, sql: str, parameters: tuple[Value, ...] = ()) -> Generator[Row]:
        """Run a query and yield its rows.

        Like ``rows``, this may raise ``Contended`` or ``Bulky``.
        """
        yield from self.rows(sql, parameters)

    def peek(self, sql: str, key: Value) -> list[Row] | None:
        """Return the cached rows of ``sql`` with the parameter ``key``; None if it never ran."""
        return self._answers.get((sql, (key,)))

    def sizes(self) -> list[int]:
        """Return the length of each distinct text that was read."""
        values = {value for answer in self._answers.values() for row in answer for value in row}
        return [len(value) for value in values if isinstance(value, str)]

    @property
    def rules(self) -> Rules:
        """The ACL rules. Raises ``Contended`` if a change of them is pending."""
        if self._rules is None:
            self.depend_on(_ALL_RULES)
            self._rules = self._services.rules_of(self._zone_id)
        return self._rules

    @cached_property
    def cipher(self) -> AttributeCipher | None:
        """The cipher of encrypted attributes; None while this server has no key."""
        return self._services.vault.cipher()

    def ask(self, target: Target, query: Query) -> Result:
        """Return a host's reply to a query, or raise ``NeedsHostQuery`` to have it fetched."""
        needed = NeedsHostQuery(target, query)
        if needed.key not in self._replies:
            raise needed
        return self._replies[needed.key]

    def last_id(self, table: str) -> int | None:
        """Return the last ID that this leader allocated for a table, or None."""
        return self._ids.get(table)
