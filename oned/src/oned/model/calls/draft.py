"""A change to many rows, collected while it is decided."""

from __future__ import annotations

from collections.abc import Callable, Hashable, Iterable
from typing import Any, Self, TypeVar

from oned.agent.protocol import Order, Work
from oned.model.calls.call import Call
from oned.model.pools.objects import PoolObject
from oned.model.tables import orders
from oned.model.tables.entry import Statement
from oned.model.tables.orders import OpenOrder, Target

T = TypeVar("T", bound=PoolObject)
V = TypeVar("V")


class Draft:
    """Each row is read once and written once, however many rules change it.

    ``with Draft(call) as draft:`` makes it the call's change when the block ends without an error.
    """

    def __init__(self, call: Call) -> None:
        self.call = call
        self._rows: dict[Hashable, tuple[Any, Callable[[Any], Iterable[Statement]]]] = {}
        self._statements: list[Statement] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        if error is None:
            self.call.change(*self.statements())

    def statements(self) -> tuple[Statement, ...]:
        written = [each for value, write in self._rows.values() for each in write(value)]
        return (*written, *self._statements)

    def row(
        self, key: Hashable, read: Callable[[], V], write: Callable[[V], Iterable[Statement]]
    ) -> V:
        """A mutable value that is read at its first use, and written at the end."""
        if key not in self._rows:
            self._rows[key] = read(), write
        value: V = self._rows[key][0]
        return value

    def edit(self, model: type[T], oid: int) -> T:
        """An object to change. No right is checked.

        Raises:
            Failure: NO_EXISTS.
        """
        return self.row((model, oid), lambda: self.call.load(model, oid), lambda it: [it.update()])

    def insert(self, new: T) -> T:
        """Give a new object its id; it may still be changed."""
        new.oid = self.new_id(new.KIND.table)
        return self.row((type(new), new.oid), lambda: new, lambda it: [it.insert()])

    def remove(self, found: PoolObject, *statements: Statement) -> None:
        """Delete an object with the statements of ``verbs.removal``, instead of updating it."""
        self._rows[type(found), found.oid] = found, lambda _: statements

    def add(self, *statements: Statement) -> None:
        """Statements that follow those of the rows."""
        self._statements += statements

    def order(
        self,
        subject: PoolObject,
        target: Target,
        work: Work,
        *,
        created: int,
        timeout_seconds: int,
        purpose: str = "",
    ) -> None:
        """Order work from a host once this change is applied, replacing any open order.

        ``created`` is the object's creation time, needed because a restored database reuses ids.
        """
        kind, sequence = subject.KIND.root, self.new_id(orders.TABLE)
        order = Order(
            id=f"{sequence}-{self.call.fresh[-12:]}",
            subject=f"{orders.name(kind, subject.oid)}-{created}",
            sequence=sequence,
            timeout_seconds=timeout_seconds,
            work=work,
        )
        row = OpenOrder(kind, subject.oid, target, self.call.now, order, purpose)
        self.add(orders.delete(kind, subject.oid), row.insert())

    def new_id(self, table: str) -> int:
        oid, counter = self.call.new_id(table)
        self.add(counter)
        return oid
