"""Collects the changes of a decision as values, and renders the log entry's SQL from them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Hashable
from typing import Any, Self, TypeVar, cast

from oned.model.calls.call import Call
from oned.model.calls.failures import not_found
from oned.model.calls.slices import OBJECT, QUERY, Steps
from oned.model.pools.objects import PoolObject
from oned.model.pools.reference_sets import REFERENCES, Reference
from oned.model.tables import counters
from oned.model.tables.entry import Row, Statement, Value
from oned.model.tables.table import UNREAD, Layout, Table, Write

T = TypeVar("T", bound=PoolObject)
R = TypeVar("R", bound=Row)
V = TypeVar("V")

Reaction = Callable[["Draft", T], Steps[None] | None]
"""One that edits many objects is a generator, which yields after each."""


class Reactions:
    """Functions by which a resource follows an event of another, in the same log entry."""

    def __init__(self) -> None:
        self._by_model: dict[type[PoolObject], list[Reaction[Any]]] = {}

    def of(self, model: type[T]) -> Callable[[Reaction[T]], Reaction[T]]:
        """Return a decorator that registers a reaction to this event for ``model``."""

        def register(react: Reaction[T]) -> Reaction[T]:
            self._by_model.setdefault(model, []).append(react)
            return react

        return register

    def run(self, draft: Draft, subject: PoolObject) -> None:
        for react in self._by_model.get(type(subject), ()):
            for _ in react(draft, subject) or ():
                pass

    def steps(self, draft: Draft, subject: PoolObject) -> Steps[None]:
        """Like ``run``, for work that may pause."""
        for react in self._by_model.get(type(subject), ()):
            yield from react(draft, subject) or ()


UPDATED = Reactions()
"""An object got a new template or name, by the method ``update`` or ``rename``."""

RENAMED = Reactions()
"""An object got a new name."""

UNLOCKED = Reactions()
"""The method ``unlock`` has removed an object's lock."""

DELETED = Reactions()
"""An object is being deleted."""

WRITTEN = Reactions()
"""An object is about to be stored. A reaction may run twice, and edits no other object."""

_Derived = tuple[Layout, Callable[[Call, Any], Row | None], Callable[[Any], bool] | None]
_DERIVED: dict[type[PoolObject], list[_Derived]] = {}


def derive(
    model: type[T],
    table: Table[R],
    build: Callable[[Call, T], R | None],
    *,
    unless: Callable[[T], bool] | None = None,
) -> None:
    """Keep a row of ``table``, keyed by the object's id, in step with every write of an object.

    The row is deleted with its object, or when ``build`` returns None. ``unless`` tells that
    an object's change cannot affect the row.
    """
    _DERIVED.setdefault(model, []).append((table, build, unless))


def save(call: Call, *changed: PoolObject) -> None:
    """Make the call's change from objects that it has loaded and modified."""
    with Draft(call) as draft:
        for each in changed:
            draft.update(each)


class Draft:
    """The only way for a decision to write. Each row is written once, however often it changes.

    ``with Draft(call) as draft:`` makes it the call's change when the block ends without an error.
    """

    def __init__(self, call: Call) -> None:
        self.call = call
        self._objects: dict[tuple[type[PoolObject], int], PoolObject] = {}
        self._writes: defaultdict[Layout, dict[Row, Write]] = defaultdict(dict)
        self._rows: dict[Hashable, tuple[Any, Callable[[Any], None]]] = {}
        self._last_ids: dict[str, int] = {}
        self._inserted: list[PoolObject] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        if error is None:
            self.commit()

    def commit(self, *nested: Statement) -> None:
        """Make this the call's change, followed by the change of a call that it has made."""
        self._commit(*self.statements(), *nested)

    def commit_in_steps(self) -> Steps[None]:
        """Like ``commit``, for work that may pause."""
        yield from self._write_objects()
        statements = []
        for each in self._changed():
            statements.append(each.statement())
            yield QUERY // 4
        self._commit(*statements, *self._counters())

    def _commit(self, *statements: Statement) -> None:
        self.call.change(*statements)
        for new in self._inserted:
            self.call.warn_of(new.template)

    def changes(self) -> list[Write]:
        """Return the change of each row so far, without the rows that stay as they are."""
        for _ in self._write_objects():
            pass
        return self._changed()

    def _write_objects(self) -> Steps[None]:
        for value, write in list(self._rows.values()):
            write(value)
        for (model, oid), found in self._objects.items():
            WRITTEN.run(self, found)
            self._set_references(found)
            self._set(model.KIND.rows, (oid,), row := found.row())
            self._set_derived(model, oid, found)
            yield OBJECT + len(str(row[2]))

    def _changed(self) -> list[Write]:
        writes = [each for table in self._writes.values() for each in table.values()]
        changed = [each for each in writes if each.before != each.after]
        # A call that sets what is already stored still commits an entry: a deposed leader with
        # outdated rows must not report success.
        return changed or [each for each in writes if each.after not in (None, each.key)][:1]

    def statements(self) -> tuple[Statement, ...]:
        """Render the changes, and the counters of the allocated ids."""
        return (*[each.statement() for each in self.changes()], *self._counters())

    def _counters(self) -> list[Statement]:
        return [counters.raise_to(table, oid) for table, oid in self._last_ids.items()]

    def edit(self, model: type[T], oid: int) -> T:
        """Return an object to modify, the same instance each time. No right is checked.

        Raises:
            Failure: NO_EXISTS, also if this draft has removed it.
        """
        found = self._objects.get((model, oid))
        return self.update(self.call.load(model, oid)) if found is None else cast("T", found)

    def update(self, found: T) -> T:
        """Add an object that the call has loaded; it may still be modified."""
        slot = (type(found), found.oid)
        kind = found.KIND
        if slot not in self._objects and (found.oid,) in self._writes[kind.rows]:
            raise not_found(kind.word, found.oid)
        known = self._objects.setdefault(slot, found)
        assert known is found, f"two copies of {kind.word} {found.oid} are modified"
        return found

    def insert(self, new: T) -> T:
        """Add a new object and allocate its id; it may still be modified."""
        new.oid = self.new_id(new.KIND.table)
        self._objects[type(new), new.oid] = new
        self._inserted.append(new)
        self._set(new.KIND.rows, (new.oid,), None, is_new=True)
        return new

    def reinstate(self, recorded: T) -> T:
        """Add an object under the id that it has, in place of any version in the zone or draft."""
        kind = recorded.KIND
        oid = recorded.oid
        self._objects[type(recorded), oid] = recorded
        self._set(kind.rows, (oid,), None)
        self.skip_ids(kind.table, oid)
        return recorded

    def remove(self, found: PoolObject) -> None:
        """Delete an object and its derived rows."""
        self._objects.pop((type(found), found.oid), None)
        self._set(found.KIND.rows, (found.oid,), None)
        self._set_derived(type(found), found.oid, None)

    def get(self, table: Table[R], *key: Value) -> R | None:
        """Like ``Table.get``, with the changes of this draft."""
        write = self._writes[table].get(key)
        return table.get(self.call.reader, *key) if write is None else cast("R | None", write.after)

    def find(self, table: Table[R], /, **where: Value) -> list[R]:
        """Like ``Table.find``, with the changes of this draft."""
        stored = table.find(self.call.reader, limit=None, **where)
        writes = self._writes[table]
        width = len(table.key)
        if not writes:
            return stored
        written = [
            cast("R", each.after)
            for each in writes.values()
            if each.after and all(getattr(each.after, name) == where[name] for name in where)
        ]
        return sorted([*(row for row in stored if row[:width] not in writes), *written])

    def put(self, table: Table[R], row: R, *, is_new: bool = False) -> None:
        """Insert or replace a row. ``is_new`` saves a read if its key cannot be in use."""
        self._set(table, row[: len(table.key)], row, is_new=is_new)

    def delete(self, table: Table[R], *key: Value) -> None:
        """Delete a row, if it exists."""
        self._set(table, key, None)

    def replace(self, table: Table[R], key: Row, before: R | None, after: R | None) -> None:
        """Put or delete a row whose stored value the call has read as part of a range."""
        self._writes[table][key] = Write(table, key, before, after)

    def overwrite(self, table: Table[R], row: R) -> None:
        """Replace a row that is known to exist, without waiting for its changes in flight."""
        key = row[: len(table.key)]
        self._writes[table][key] = Write(table, key, UNREAD, row)

    def clear(self, table: Layout, *prefix: Value) -> None:
        """Delete the rows whose key begins with ``prefix``, without reading or waiting for them.

        The draft must not use these rows again. Readers of a single row do not wait for a shorter
        prefix, so their owner must change in the same draft.
        """
        self._writes[table][prefix] = Write(table, prefix, UNREAD, None)

    def row(self, key: Hashable, read: Callable[[], V], write: Callable[[V], None]) -> V:
        """Return a mutable value that is read at its first use. ``write`` puts it at the end."""
        if key not in self._rows:
            self._rows[key] = read(), write
        value: V = self._rows[key][0]
        return value

    def _set(self, table: Layout, key: Row, after: Row | None, *, is_new: bool = False) -> None:
        assert after is None or self.call.has(table.level), f"the zone has no {table.name} yet"
        writes = self._writes[table]
        if key in writes:
            before = writes[key].before
        else:
            before = None if is_new else table.read(self.call.reader, key)
        writes[key] = Write(table, key, before, after)

    def _set_references(self, owner: PoolObject) -> None:
        for relation, members in owner.reference_sets().items():
            if not self.call.has(REFERENCES.level):
                members.inline |= members.added
                continue
            for member in sorted(members.added):
                self.put(REFERENCES, Reference(relation, owner.oid, member), is_new=True)
            for member in sorted(members.removed):
                self.delete(REFERENCES, relation, owner.oid, member)

    def _set_derived(self, model: type[PoolObject], oid: int, found: PoolObject | None) -> None:
        for table, build, unless in _DERIVED.get(model, ()):
            if self.call.has(table.level) and not (found and unless and unless(found)):
                row = None if found is None else build(self.call, found)
                self._set(table, (oid,), row, is_new=self.is_new(model, oid))

    def is_new(self, model: type[PoolObject], oid: int) -> bool:
        """Whether this draft inserts the object, so that no stored row is about it."""
        write = self._writes[model.KIND.rows].get((oid,))
        return write is not None and write.before is None

    def skip_ids(self, table: str, oid: int) -> None:
        """Raise a counter, so that no new object gets this ID or a lower one."""
        call = self.call
        allocated = call.ids.get(table, call.reader.last_id(table))
        if oid > max(counters.last_oid(call.reader, table), -1 if allocated is None else allocated):
            self._last_ids[table] = call.ids[table] = oid

    def new_id(self, table: str) -> int:
        """Allocate an id from a counter."""
        self._last_ids[table] = oid = self.call.new_id(table)
        return oid
