"""Gives a user or group of a joining zone the ID and name that it has in the master.

Its objects, quotas and usage follow in batches. That ends before the first snapshot begins, so the
master's account with the former ID never owns them.
"""

# ruff: noqa: S608  # names of tables and columns are constants

from __future__ import annotations

import dataclasses
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any, TypeAlias

from msgspec import Struct
from msgspec.structs import replace

from oned.model.access import rules
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.audit import records
from oned.model.calls.draft import Draft
from oned.model.common.usage_rows import USAGE
from oned.model.federation.scopes import SHARED
from oned.model.pools import objects, xml
from oned.model.pools.objects import MODELS, PoolObject
from oned.model.pools.paths import BodyPath
from oned.model.pools.reference_sets import REFERENCES, Reference
from oned.model.tables import rows
from oned.model.tables.attached import Attached
from oned.model.tables.entry import Reader, Row
from oned.model.tables.table import DECLARED, Table
from oned.resources.usage.accounting.showback import IMPORTED
from oned.resources.vms.history.ledger import LEDGER
from oned.resources.vms.model import Vm

ROWS_MAX = 64
CHARACTERS_MAX = 256 * 1024
"""One log entry rewrites no more, unless a single row is larger."""

COLUMNS: dict[type[PoolObject], tuple[str, ...]] = {
    User: ("uid", "user_oid"),
    Group: ("gid", "egid", "group_oid"),
}
"""The names of the columns that refer to an account, in every local table."""

_IN_OBJECTS = {User: ("uid", "uname"), Group: ("gid", "gname")}
_QUOTAS = {User: "user_quotas", Group: "group_quotas"}
_WITH_OWNER = {LEDGER.name: "summary", IMPORTED.name: "body"}
"""The columns with XML that names the owner."""

_PATHS = {tag: BodyPath(None, tag) for tag in ("ID", "UID", "UNAME", "GID", "GNAME")}
(_MEMBERS,) = Group.KIND.relations


class Move(Struct, frozen=True, kw_only=True):
    """An account's way to its ID and name in the master.

    Attributes:
        source: its ID in this zone; None until the move begins. Until then it may be moved aside.
        place: the number of the tables that are done.
        after: the last object that is done in the next one.
    """

    is_user: bool
    name: str
    new_id: int
    new_name: str
    source: int | None = None
    place: int = 0
    after: int = -1

    @property
    def model(self) -> type[User | Group]:
        return User if self.is_user else Group


_Place: TypeAlias = Callable[[Draft, Move], Iterator[tuple[int, int]]]
"""Rewrites one row in each step, and yields its size and the move's next ``after``."""


def _local_models() -> list[type[PoolObject]]:
    return [MODELS[each] for each in sorted(MODELS) if each not in SHARED]


def owners_of_objects(reader: Reader, model: type[User | Group]) -> dict[int, str]:
    """Return the IDs that own local objects and have no account, each with its former name."""
    (column, name_in), found = _IN_OBJECTS[model], {}
    for pool in _local_models():
        table = pool.KIND.table
        sql = (
            f"SELECT {column}, max(oid) FROM {table} WHERE {column} NOT IN"
            f" (SELECT oid FROM {model.KIND.table}) GROUP BY {column}"
        )
        for owner, oid in reader.rows(*rows.loose(table, sql)()):
            found[int(owner or 0)] = getattr(pool.load(reader, int(oid or 0)), name_in)
    return found


def begin(draft: Draft, move: Move) -> Move | None:
    """Move the account's own row; the new ID must be free. None if there is nothing to do."""
    call = draft.call
    kind = move.model.KIND
    source = objects.named(call.reader, kind, move.name)
    if source is None or (source, move.name) == (move.new_id, move.new_name):
        return None
    found = call.load(move.model, source)
    found.oid = move.new_id
    # Otherwise the snapshot brings the name, after the account that has it here got another.
    if objects.named(call.reader, kind, move.new_name) is None:
        found.name = move.new_name
    table: Any = kind.rows
    draft.delete(table, source)
    draft.put(table, found.row())
    if source != move.new_id:
        records.hide_from_tenants(draft)
        for rule in call.rules.rules:  # They would count for the master's account, for a moment.
            if rule.names(kind.type, source):
                draft.delete(rules.ROWS, rule.oid)
    return replace(move, source=source)


def advance(draft: Draft, move: Move) -> Move | None:
    """Rewrite the next batch of rows. Return the rest of the move; None if it is done."""
    count = size = 0
    for place in _places(move)[move.place :]:
        for characters, after in place(draft, move):
            count = count + 1
            size = size + characters
            if count >= ROWS_MAX or size >= CHARACTERS_MAX:
                return replace(move, after=after)
        move = replace(move, place=move.place + 1, after=-1)
    return None


def _places(move: Move) -> list[_Place]:
    """Members come before objects, which they create with their group. Quotas come early too."""
    found: list[_Place] = [] if move.is_user else [_members]
    if move.source != move.new_id:
        found.append(partial(_rows, USAGE, "owner_id"))
        found += [
            partial(_rows, table, column)
            for _, table in sorted(DECLARED.items(), key=lambda it: (it[0] in _WITH_OWNER, it[0]))
            for column in COLUMNS[move.model]
            if column in table.columns and not table.shared
        ]
    return [*found, *(partial(_objects, each) for each in _local_models())]


def _members(draft: Draft, move: Move) -> Iterator[tuple[int, int]]:
    reader = draft.call.reader
    assert move.source is not None
    for row in REFERENCES.find(reader, relation=_MEMBERS, owner_id=move.source):
        if row.member_id > move.after and (user := User.load(reader, row.member_id)):
            user.groups = draft.update(user).groups - {move.source} | {move.new_id}
            if user.gid == move.source:
                user.gid = move.new_id
                user.gname = move.new_name
            draft.delete(REFERENCES, *row)
            draft.put(REFERENCES, Reference(_MEMBERS, move.new_id, user.oid))
            yield len(user.body()), user.oid


def _rows(table: Table[Any], column: str, draft: Draft, move: Move) -> Iterator[tuple[int, int]]:
    holder = f" AND holder = '{_QUOTAS[move.model]}'" if table is USAGE else ""
    sql = f"SELECT {', '.join(table.columns)} FROM {table.name} WHERE {column} = ?{holder} LIMIT ?"
    for row in draft.call.reader.rows(*rows.search(table.name, sql)(move.source, ROWS_MAX)):
        values = dict(zip(table.columns, row, strict=True)) | {column: move.new_id}
        id_in, name_in = _IN_OBJECTS[move.model]
        if name_in in values:
            values[name_in] = move.new_name
        if isinstance(table, Attached):
            values["body"] = _with(values["body"], "ID", move.new_id)
        if body := _WITH_OWNER.get(table.name):
            values[body] = _with(_with(values[body], id_in, move.new_id), name_in, move.new_name)
        new: Row = tuple(values.values())
        draft.delete(table, *row[: len(table.key)])
        draft.put(table, table.row(*new))
        yield sum(len(str(each)) for each in new), -1


def _with(body: object, name: str, value: object) -> str:
    tag = name.upper()
    text = str(body)
    return text and _PATHS[tag].replace(text, f"<{tag}>{xml.escape(str(value))}</{tag}>")


def _objects(model: type[PoolObject], draft: Draft, move: Move) -> Iterator[tuple[int, int]]:
    (column, name_in), table = _IN_OBJECTS[move.model], model.KIND.table
    sql = f"SELECT oid FROM {table} WHERE {column} = ? AND oid > ? ORDER BY oid LIMIT ?"
    owned = rows.search(table, sql)(move.source, move.after, ROWS_MAX)
    for (oid,) in draft.call.reader.rows(*owned):
        found: Any = draft.edit(model, int(oid or 0))
        setattr(found, column, move.new_id)
        setattr(found, name_in, move.new_name)
        if not move.is_user:
            if getattr(found, "egid", None) == move.source:
                found.egid = move.new_id
        elif found.lock and found.lock.owner == move.source:
            found.lock = dataclasses.replace(found.lock, owner=move.new_id)
        if move.is_user and model is Vm and found.spec.get("CREATED_BY") == str(move.source):
            found.spec.set("CREATED_BY", str(move.new_id))  # The signer of its OneGate token.
        yield len(found.body()), found.oid
