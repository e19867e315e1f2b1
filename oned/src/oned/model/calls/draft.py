"""Collects the writes of a method's handler in a ``Draft``, and renders them as SQL.

The statements become the call's change, which is replicated as one log entry after the handler
returns. A *reaction* is a callback by which one resource responds to an event of another, in the
same draft. Generators of type ``Steps`` yield the cost of each step, so that the server can pause
them.

A handler that reads a row with a pending change waits for it, and runs again.
"""

import weakref
from collections import defaultdict
from collections.abc import Callable, Hashable
from itertools import chain, starmap
from typing import Any, Self, cast

from oned.model.calls.call import Call
from oned.model.calls.failures import not_found
from oned.model.calls.slices import OBJECT, QUERY, Steps
from oned.model.pools.objects import PoolObject
from oned.model.pools.reference_sets import REFERENCES, Reference
from oned.model.tables import counters
from oned.model.tables.entry import Row, Statement, Value
from oned.model.tables.table import UNREAD, Layout, Table, Write

type Reaction[T: PoolObject] = Callable[[Draft, T], Steps[None] | None]
"""A callback for an event. If it edits many objects, it is a generator that yields after each."""


class Reactions:
    """The callbacks that run in the same log entry as one event, by type of object."""

    def __init__(self) -> None:
        self._by_model: dict[type[PoolObject], list[Reaction[Any]]] = {}

    def of[T: PoolObject](
        self, model: type[T], *, is_first: bool = False
    ) -> Callable[[Reaction[T]], Reaction[T]]:
        """Return a decorator that registers a reaction to this event for ``model``.

        With ``is_first``, it runs before the others.
        """

        def register(react: Reaction[T]) -> Reaction[T]:
            """Register ``react`` for the model, and return it unchanged."""
            reactions = self._by_model.setdefault(model, [])
            reactions.insert(0 if is_first else len(reactions), react)
            return react

        return register

    def run(self, draft: Draft, subject: PoolObject) -> None:
        """Run all reactions that are registered for the type of ``subject``, without pauses."""
        for react in self._by_model.get(type(subject), ()):
            for _ in react(draft, subject) or ():
                pass

    def steps(self, draft: Draft, subject: PoolObject) -> Steps[None]:
        """Run the reactions registered for the type of ``subject``, and yield their steps."""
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


def derive[T: PoolObject, R: Row](
    model: type[T],
    table: Table[R],
    build: Callable[[Call, T], R | None],
    *,
    unless: Callable[[T], bool] | None = None,
) -> None:
    """Register ``build`` to recompute a row of ``table`` whenever a ``model`` object is written.

    The row's key is the object's ID. It is deleted with its object, or when ``build`` returns None.
    It is left alone if ``unless`` returns True for the object.
    """
    _DERIVED.setdefault(model, []).append((table, build, unless))


def save(call: Call, *changed: PoolObject) -> None:
    """Set the call's change to store these objects, which it has loaded and modified."""
    with Draft(call) as draft:
        for modified in changed:
            draft.update(modified)


class Draft:
    """The only way for a decision to write. Each row is written once, however often it changes.

    ``with Draft(call) as draft:`` makes it the call's change when the block ends without an error.
    """

    def __init__(self, call: Call) -> None:
        self.call = call
        self.weak: Draft = weakref.proxy(self)
        self._objects: dict[tuple[type[PoolObject], int], PoolObject] = {}
        self._writes: defaultdict[Layout, dict[Row, Write]] = defaultdict(dict)
        self._rows: dict[Hashable, tuple[Any, Callable[[Any], None]]] = {}
        self._last_ids: dict[str, int] = {}
        self._inserted: list[PoolObject] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, error: type[BaseException] | None, *_: object) -> None:
        """Commit the draft, unless the block has raised an exception."""
        if error is None:
            self.commit()

    def commit(self, *nested: Statement) -> None:
        """Set the call's change to the draft's statements, followed by those of a nested call."""
        self._commit(*self.statements(), *nested)

    def commit_in_steps(self) -> Steps[None]:
        """Set the call's change to the draft's statements, and yield while rendering them."""
        yield from self._write_objects()
        statements: list[Statement] = []
        for write in self._changed():
            if statements:  # Most changes have one row, and need no pause.
                yield QUERY // 4
            statements.append(write.statement())
        self._commit(*statements, *self._counters())

    def _commit(self, *statements: Statement) -> None:
        """Set the call's change and drafted objects, and add new objects' warnings to its reply."""
        self.call.change(*statements)
        self.call.drafted = self._objects.values()
        for new in self._inserted:
            self.call.warn_of(new.template)

    def changes(self) -> list[Write]:
        """Serialize the edited objects, and return the draft's row writes so far.

        Writes that change nothing are omitted. If that leaves none, one redundant update may be
        kept, so that the call still goes through the Raft log.
        """
        for _ in self._write_objects():
            pass
        return self._changed()

    def _write_objects(self) -> Steps[None]:
        """Turn the edited objects, and the values cached by ``Draft.row``, into row writes.

        For each object, run the ``WRITTEN`` reactions, update its derived rows and the rows of its
        ID sets, and yield the cost.
        """
        for value, write in list(self._rows.values()):
            write(value)
        for (model, oid), edited in self._objects.items():
            WRITTEN.run(self, edited)
            if model.KIND.relations:
                self._set_references(edited)
            self._set(table := model.KIND.rows, (oid,), row := edited.row())
            before = self._writes[table][oid,].before
            edited.remember(body := str(row[2]), str(before[2]) if before else "")
            self._set_derived(model, oid, edited)
            yield OBJECT + len(body)

    def _changed(self) -> list[Write]:
        """Return the writes that change a row; if there are none, at most one redundant update.

        The redundant update sends the call through the Raft log, which a deposed leader cannot
        commit to.
        """
        writes = [*chain.from_iterable(map(dict.values, self._writes.values()))]
        changed = [write for write in writes if write.before != write.after]
        # A call that sets what is already stored still commits an entry: a deposed leader with
        # outdated rows must not report success.
        return changed or [write for write in writes if write.after not in (None, write.key)][:1]

    def statements(self) -> tuple[Statement, ...]:
        """Return the SQL for the draft's writes and ID counters, without committing it."""
        return (*[write.statement() for write in self.changes()], *self._counters())

    def _counters(self) -> list[Statement]:
        """Return the statements that raise the ID counters to the last IDs that the draft used."""
        return [*starmap(counters.raise_to, self._last_ids.items())]

    def edit[T: PoolObject](self, model: type[T], oid: int) -> T:
        """Return an object to modify, the same instance each time. No right is checked.

        Raises:
            Failure: NO_EXISTS, also if this draft has removed it.
        """
        edited = self._objects.get((model, oid))
        return self.update(self.call.load(model, oid)) if edited is None else cast("T", edited)

    def edited[T: PoolObject](self, model: type[T], oid: int) -> T | None:
        """Return an object if this draft stores it, without loading it otherwise."""
        return cast("T | None", self._objects.get((model, oid)))

    def update[T: PoolObject](self, found: T) -> T:
        """Mark a loaded object to be stored at commit, and return it. It may still be modified.

        Raises:
            Failure: NO_EXISTS, if this draft has removed the object.
        """
        slot = (type(found), found.oid)
        kind = found.KIND
        if slot not in self._objects and (found.oid,) in self._writes[kind.rows]:
            raise not_found(kind.word, found.oid)
        known = self._objects.setdefault(slot, found)
        assert known is found, f"two copies of {kind.word} {found.oid} are modified"
        return found

    def insert[T: PoolObject](self, new: T) -> T:
        """Give a new object its ID, add it to the draft, and return it.

        It may still be modified.
        """
        new.oid = self.new_id(new.KIND.table)
        self._objects[type(new), new.oid] = new
        self._inserted.append(new)
        self._set(new.KIND.rows, (new.oid,), None, is_new=True)
        return new

    def reinstate[T: PoolObject](self, recorded: T) -> T:
        """Add an object under its existing ID, replacing any stored or drafted one, and return it.

        The ID counter is raised if necessary.
        """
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

    def get[R: Row](self, table: Table[R], *key: Value) -> R | None:
        """Return the row with this key, taking the draft's writes into account; None if absent."""
        write = self._writes[table].get(key)
        return table.get(self.call.reader, *key) if write is None else cast("R | None", write.after)

    def find[R: Row](self, table: Table[R], /, **where: Value) -> list[R]:
        """Return the rows whose columns equal ``where``, taking the draft's writes into account."""
        stored = table.find(self.call.reader, limit=None, **where)
        writes = self._writes[table]
        width = len(table.key)
        if not writes:
            return stored
        written = [
            cast("R", write.after)
            for write in writes.values()
            if write.after and all(getattr(write.after, name) == where[name] for name in where)
        ]
        return sorted([*(row for row in stored if row[:width] not in writes), *written])

    def put[R: Row](self, table: Table[R], row: R, *, is_new: bool = False) -> None:
        """Insert or replace a row. ``is_new`` saves a read if its key cannot be in use."""
        self._set(table, row[: len(table.key)], row, is_new=is_new)

    def delete[R: Row](self, table: Table[R], *key: Value) -> None:
        """Delete a row, if it exists."""
        self._set(table, key, None)

    def replace(self, table: Layout, key: Row, before: Row | None, after: Row | None) -> None:
        """Write ``after`` under ``key``, or delete the row if that is None, without reading it.

        ``before`` is the stored row, which the call has already read as part of a range.
        """
        self._writes[table][key] = Write(table, key, before, after)

    def overwrite[R: Row](self, table: Table[R], row: R) -> None:
        """Replace a row that is known to exist, without reading it or waiting for pending
        changes.
        """
        key = row[: len(table.key)]
        self._writes[table][key] = Write(table, key, UNREAD, row)

    def clear(self, table: Layout, *prefix: Value) -> None:
        """Delete the rows whose key begins with ``prefix``, without reading them.

        This draft must not use those rows afterwards. If ``prefix`` is only part of the key, other
        calls that read a single row do not wait for this deletion. So the draft must also change
        the object that owns the rows, which those calls do wait for.
        """
        self._writes[table][prefix] = Write(table, prefix, UNREAD, None)

    def row[V](self, key: object, read: Callable[[], V], write: Callable[[V], None]) -> V:
        """Return the mutable value cached under ``key``, which ``read`` loads at the first use.

        ``write`` is called with the value when the draft is rendered, and must put it into the
        draft. Both must refer to the draft through ``weak``: a cycle would keep the call's memory
        until the next garbage collection.
        """
        if key not in self._rows:
            self._rows[key] = read(), write
        value: V = self._rows[key][0]
        return value

    def _set(self, table: Layout, key: Row, after: Row | None, *, is_new: bool = False) -> None:
        """Record ``after`` as a row's new value; None deletes it.

        The first write of a key reads the stored row for comparison, unless ``is_new``.
        """
        assert after is None or self.call.has(table.level), f"the zone has no {table.name} yet"
        writes = self._writes[table]
        if key in writes:
            before = writes[key].before
        else:
            before = None if is_new else table.read(self.call.reader, key)
        writes[key] = Write(table, key, before, after)

    def _set_references(self, owner: PoolObject) -> None:
        """Write the rows for IDs that were added to or removed from the ID sets of ``owner``.

        An example is a datastore's set of images.
        """
        for relation, members in owner.reference_sets().items():
            for member in sorted(members.added):
                self.put(REFERENCES, Reference(relation, owner.oid, member), is_new=True)
            for member in sorted(members.removed):
                self.delete(REFERENCES, relation, owner.oid, member)

    def _set_derived(self, model: type[PoolObject], oid: int, owner: PoolObject | None) -> None:
        """Recompute an object's derived rows in the draft, or delete them if ``owner`` is None.

        A table is skipped if the zone's level lacks it, or if its ``unless`` test is true for
        ``owner``.
        """
        for table, build, unless in _DERIVED.get(model, ()):
            if self.call.has(table.level) and not (owner and unless and unless(owner)):
                row = None if owner is None else build(self.call, owner)
                self._set(table, (oid,), row, is_new=self.is_new(model, oid))

    def is_new(self, model: type[PoolObject], oid: int) -> bool:
        """Return True if this draft inserts the object, so that no stored row can refer to it
        yet.
        """
        write = self._writes[model.KIND.rows].get((oid,))
        return write is not None and write.before is None

    def skip_ids(self, table: str, oid: int) -> None:
        """Raise a counter, so that no new object gets this ID or a lower one."""
        call = self.call
        allocated = call.ids.get(table, call.reader.last_id(table))
        if oid > max(counters.last_oid(call.reader, table), -1 if allocated is None else allocated):
            self._last_ids[table] = call.ids[table] = oid

    def new_id(self, table: str) -> int:
        """Allocate and return a table's next ID. The draft also stores the raised counter."""
        self._last_ids[table] = oid = self.call.new_id(table)
        return oid
