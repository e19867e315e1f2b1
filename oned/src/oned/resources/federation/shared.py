"""Defines which rows a federation shares, and adds their changes to the federation's log.

A *shared part* is a shared table, or the shared subset of one. Only the master zone may change
shared rows.
"""

# ruff: noqa: S608  # names of tables and columns are constants

from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import get_type_hints

import msgspec

from oned.model import zones
from oned.model.access import rules
from oned.model.accounts import services
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error, internal_error, transient
from oned.model.common.authorship import AUTHORS
from oned.model.federation import log
from oned.model.federation.app_jobs import JOBS
from oned.model.federation.log import Record, SharedRow
from oned.model.federation.membership import MEMBERS
from oned.model.pools.objects import Kind, PoolObject
from oned.model.pools.reference_sets import REFERENCES
from oned.model.tables import attributes, counters, repairs, rows
from oned.model.tables.entry import Reader, Row, Statement, Value
from oned.model.tables.row_changes import subject
from oned.model.tables.table import Layout, Table
from oned.model.zones import Zone
from oned.resources.accounts.vdcs.grants import GRANTS
from oned.resources.accounts.vdcs.model import Vdc
from oned.resources.federation import keys
from oned.resources.markets.model import App, Marketplace

RECORD_MAX = 6 * 2**20
"""The most bytes in a record's rows. A slave stores them twice in one Raft entry."""


@dataclass(frozen=True)
class Part:
    """A shared table, or those of its rows whose first column is ``only``.

    Attributes:
        model: of a pool's objects.
        unique: the columns of its unique constraint, if it has one.
    """

    table: Layout
    only: Value = None
    model: type[PoolObject] | None = None
    unique: tuple[str, ...] = ()

    @cached_property
    def _types(self) -> tuple[type, ...]:
        """The Python type of each column."""
        if isinstance(self.table, Table):
            return tuple(get_type_hints(self.table.row).values())
        texts = ("name", "body", "tablename")
        return tuple(str if name in texts else int for name in self.table.columns)

    def fits(self, values: Row, width: int) -> bool:
        """Return True if ``values`` can be the first ``width`` columns of a row of this part.

        Their number and types must match. If the part is a subset of a table, so must the first
        value.
        """
        types = tuple(map(type, values))
        return types == self._types[:width] and self.only in (None, values[0])

    def select(self, reader: Reader, columns: str, after: Row, limit: int) -> list[Row]:
        """Read ``columns`` of up to ``limit`` rows of this part after the key ``after``, in key
        order.

        An empty key starts at the first row. The read is not tracked for conflicts.
        """
        key = ", ".join(self.table.key)
        tests = ["1"]
        values = list[Value]()
        if self.only is not None:
            tests.append(f"{self.table.key[0]} = ?")
            values.append(self.only)
        if after:
            tests.append(f"({key}) > ({', '.join('?' * len(after))})")
        where = " AND ".join(tests)
        sql = f"SELECT {columns} FROM {self.table.name} WHERE {where} ORDER BY {key} LIMIT ?"
        return reader.rows(*rows.loose(self.table.name, sql)(*values, *after, limit))


def _pool(model: type[PoolObject]) -> Iterator[Part]:
    """Yield the parts of a shared pool: its table, and the reference rows of each relation."""
    kind: Kind = model.KIND
    yield Part(kind.rows, model=model, unique=("name", "uid") if kind.per_owner else ("name",))
    yield from (Part(REFERENCES, relation) for relation in kind.relations)


_MODELS = (Zone, Group, User, Vdc, Marketplace, App)
COUNTERS = (*(model.KIND.table for model in _MODELS), rules.TABLE)
"""The shared ID counters."""

PARTS = (
    Part(MEMBERS),
    *(part for model in _MODELS for part in _pool(model)),
    Part(AUTHORS, int(App.KIND.type)),
    Part(JOBS),
    Part(GRANTS),
    Part(rules.ROWS, unique=rules.ROWS.unique["acl_rule"]),
    Part(attributes.ROWS, services.ATTRIBUTE),
    *(Part(counters.ROWS, name) for name in COUNTERS),
)
"""The tables that are declared ``shared``, in the order of a snapshot.

A change needs a new federation level.
"""

_BY_TABLE = {
    name: {part.only: part for part in PARTS if part.table.name == name}
    for name in {part.table.name for part in PARTS}
}


def part_of(table: str, first: Value) -> Part | None:
    """Return the part that contains the row of ``table`` whose first column is ``first``.

    Returns None if the row is local.
    """
    parts = _BY_TABLE.get(table)
    return (parts.get(None) or parts.get(first)) if parts else None


def part_written(statement: Statement) -> Part | None:
    """Return the part that a statement writes to, or None if it writes a local row."""
    target = subject(statement.sql)
    assert target is not None, statement.sql
    if target.table not in _BY_TABLE:
        return None
    return part_of(target.table, statement.parameters[target.parameter])


def is_repaired_by(fix: repairs.Fix) -> bool:
    """Whether one of fsck's fixes writes a shared row."""
    match fix:
        case repairs.Put(table=table, row=(first, *_)) | repairs.Delete(table, (first, *_)):
            return part_of(table, first) is not None
        case repairs.Rewrite(table=table, oid=oid):
            return part_of(table, oid) is not None
        case repairs.RaiseCounter(name=name):
            return name in COUNTERS
        case _:
            return False


def without_local(part: Part, row: Row | None) -> Row | None:
    """Return a zone's row with its local servers and STATE reset. Other rows are returned as is."""
    if row is None or part.model is not Zone:
        return row
    zone = Zone.parse(str(row[2]))
    zone.servers = {}
    zone.state = zones.ENABLED
    return zone.row()


def written(reader: Reader, statements: Iterable[Statement]) -> list[SharedRow]:
    """Return the shared rows that these statements would change, with their new values."""
    after: dict[tuple[Part, Row], Row | None] = {}
    for statement in statements:
        if (part := part_written(statement)) is None:
            continue
        table = part.table
        if raised := counters.raised(statement):
            name, last = raised
            before = after.get((part, (name,))) or table.read(reader, (name,)) or raised
            after[part, (name,)] = name, max(last, int(before[1] or 0))
            continue
        key, row = table.written(reader, statement)
        if len(key) == len(table.key):
            after[part, key] = row
        else:
            assert isinstance(table, Table)
            deleted_rows = table.find(reader, limit=None, **dict(zip(table.key, key, strict=False)))
            after |= {(part, tuple(deleted[: len(table.key)])): None for deleted in deleted_rows}
    return [
        SharedRow(part.table.name, key, new)
        for (part, key), row in after.items()
        if (new := without_local(part, row)) != without_local(part, part.table.read(reader, key))
    ]


def recovering(zone_id: int) -> Failure:
    """Build the transient error for a shared write while the restored master is catching up."""
    return transient(
        f"Nothing was changed: the master, zone {zone_id}, was restored, and has yet to catch up"
        " with its slaves. Run 'onezone federation status' there"
    )


def record(call: Call, event: str = "") -> list[Statement]:
    """Return the statements that add a call's shared changes to the federation's log.

    ``event`` describes the API call for the hooks of other zones, and goes into the same record. A
    slave ignores an event without changes.

    There are none in a standalone zone, for a call that only replicates, or if there is nothing to
    log.

    Raises:
        Failure: there is something to log, but this zone is a slave, is recovering or was replaced,
            or the change exceeds ``RECORD_MAX``.
    """
    epoch = call.membership.epoch
    if epoch is None or call.replicates:
        return []
    changed = written(call.reader, call.changes)
    if not changed and (not event or call.membership.is_slave):
        return []
    keys.require_unreplaced(call)
    if call.membership.is_slave:
        raise action_error(
            f"Nothing was changed: {changed[0].table} is shared by the federation, and only its"
            f" master, zone {epoch.master.zone_id}, can change it"
        )
    if call.membership.recovery:
        raise recovering(call.zone_id)
    if len(msgspec.json.encode(changed)) > RECORD_MAX:
        raise internal_error(
            f"Nothing was changed: a change of shared objects has {RECORD_MAX >> 20} MiB at most"
        )
    new = Record(
        sequence=0,
        epoch=epoch.number,
        hash="",
        time=call.now,
        uid=call.author.uid,
        method=call.method,
        rows=tuple(changed),
        event=event or msgspec.UNSET,
    )
    return log.append(call.reader, [log.following(log.head(call.reader), new)])
