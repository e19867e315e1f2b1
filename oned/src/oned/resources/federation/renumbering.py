"""Gives a user or group of a joining zone the ID and name that it has in the master.

This is a *renumbering move*. The account's objects, quotas and usage are rewritten in batches. That
ends before the zone copies the master's accounts, so the master's account with the former ID never
owns them.
"""

# ruff: noqa: S608  # names of tables and columns are constants

import dataclasses
from collections.abc import Callable, Iterator
from functools import partial
from typing import Any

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
from oned.resources.usage.accounting.months import IMPORTED
from oned.resources.vms.history.ledger import LEDGER
from oned.resources.vms.model import Vm

ROWS_MAX = 64
CHARACTERS_MAX = 256 * 1024
"""The limits for one Raft entry. Only its last row may exceed the limit on characters."""

COLUMNS: dict[type[PoolObject], tuple[str, ...]] = {
    User: ("uid", "user_oid", "owner", "restorer"),
    Group: ("gid", "egid", "group_oid"),
}
"""The names of the columns that refer to an account, in every local table."""

_IN_OBJECTS = {User: ("uid", "uname"), Group: ("gid", "gname")}
_QUOTAS = {User: "user_quotas", Group: "group_quotas"}
_WITH_OWNER = {LEDGER.name: "summary", IMPORTED.name: "body"}
"""The columns with XML that names the owner."""

_LAST = ("host_maintenances", "image_tpms", "usage_spans")
"""The tables that are rewritten after the objects. A new table with an owner belongs here."""

_PATHS = {tag: BodyPath(None, tag) for tag in ("ID", "UID", "UNAME", "GID", "GNAME")}
(_MEMBERS,) = Group.KIND.relations


class Move(Struct, frozen=True, kw_only=True):
    """The progress of changing one account's ID and name.

    Attributes:
        source: its former ID in this zone. None until the move begins, because the account may
            first get a temporary ID.
        place: the number of tables that are done.
        after: the ID of the last object that is done in the next table.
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


type _Place = Callable[[Draft, Move], Iterator[tuple[int, int]]]
"""Rewrites one row in each step, and yields its size and the move's next ``after``."""


def _local_models() -> list[type[PoolObject]]:
    return [MODELS[each] for each in sorted(MODELS) if each not in SHARED]


def owners_of_objects(reader: Reader, model: type[User | Group]) -> dict[int, str]:
    """Return the IDs that own local objects and have no account, each with its former name."""
    column, name_in = _IN_OBJECTS[model]
    names = {}
    for pool in _local_models():
        table = pool.KIND.table
        sql = (
            f"SELECT {column}, max(oid) FROM {table} WHERE {column} NOT IN"
            f" (SELECT oid FROM {model.KIND.table}) GROUP BY {column}"
        )
        for owner, oid in reader.rows(*rows.loose(table, sql)()):
            names[int(owner or 0)] = getattr(pool.load(reader, int(oid or 0)), name_in)
    return names


def begin(draft: Draft, move: Move) -> Move | None:
    """Give the account's own row its new ID, which must be free, and its new name if that is free.

    If the ID changes, the account's ACL rules are deleted, and earlier audit records are hidden
    from tenants.

    Returns:
        The move with ``source`` set, or None if the account is gone or needs no change.
    """
    call = draft.call
    kind = move.model.KIND
    source = objects.named(call.reader, kind, move.name)
    if source is None or (source, move.name) == (move.new_id, move.new_name):
        return None
    account = call.load(move.model, source)
    account.oid = move.new_id
    # If the name is taken, the snapshot sets it later, once its holder has been renamed.
    if objects.named(call.reader, kind, move.new_name) is None:
        account.name = move.new_name
    table: Any = kind.rows
    draft.delete(table, source)
    draft.put(table, account.row())
    if source != move.new_id:
        records.hide_from_tenants(draft)
        # The rules would briefly apply to the master's account with this ID.
        for rule in call.rules.rules:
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
    """Return the steps of a move in order. Each is a function that rewrites one table.

    A group's members come before its objects, because they create new objects in their group.
    Quotas come early too. The order must never change, because ``Move.place`` is stored.
    """
    steps: list[_Place] = [] if move.is_user else [_members]
    last: list[_Place] = []
    if move.source != move.new_id:
        steps.append(partial(_rows, USAGE, "owner_id"))
        for table in sorted(
            DECLARED.values(), key=lambda table: (table.name in _WITH_OWNER, table.name)
        ):
            (last if table.name in _LAST else steps).extend(
                partial(_rows, table, column)
                for column in COLUMNS[move.model]
                if column in table.columns and not table.shared
            )
    return [*steps, *(partial(_objects, model) for model in _local_models()), *last]


def _members(draft: Draft, move: Move) -> Iterator[tuple[int, int]]:
    """Update a group's users to its new ID and name. Yield each user's body length and ID."""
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
    """Put the account's new ID and name into up to ``ROWS_MAX`` rows with its old ID in ``column``.

    For each rewritten row of ``table``, yields its size in characters, and -1 in place of a cursor.

    No cursor is needed, because a rewritten row no longer matches.
    """
    holder = f" AND holder = '{_QUOTAS[move.model]}'" if table is USAGE else ""
    sql = f"SELECT {', '.join(table.columns)} FROM {table.name} WHERE {column} = ?{holder} LIMIT ?"
    for row in draft.call.reader.rows(*rows.search(table.name, sql)(move.source, ROWS_MAX)):
        values = dict(zip(table.columns, row, strict=True))
        # The query does not see what an earlier step of this draft wrote to another column.
        for name in {column, *COLUMNS[move.model]} & values.keys():
            if values[name] == move.source:
                values[name] = move.new_id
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
        yield sum(len(str(value)) for value in new), -1


def _with(body: object, name: str, value: object) -> str:
    """Return the XML ``body`` with the element ``name`` set to ``value``.

    An empty body stays so.
    """
    tag = name.upper()
    text = str(body)
    return text and _PATHS[tag].replace(text, f"<{tag}>{xml.escape(str(value))}</{tag}>")


def _objects(model: type[PoolObject], draft: Draft, move: Move) -> Iterator[tuple[int, int]]:
    """Set the new ID and name in the account's next ``ROWS_MAX`` objects of a pool.

    Yields the body length and ID of each object.
    """
    column, name_in = _IN_OBJECTS[move.model]
    table = model.KIND.table
    sql = f"SELECT oid FROM {table} WHERE {column} = ? AND oid > ? ORDER BY oid LIMIT ?"
    owned = rows.search(table, sql)(move.source, move.after, ROWS_MAX)
    for (oid,) in draft.call.reader.rows(*owned):
        pool_object: Any = draft.edit(model, int(oid or 0))
        setattr(pool_object, column, move.new_id)
        setattr(pool_object, name_in, move.new_name)
        if not move.is_user:
            if getattr(pool_object, "egid", None) == move.source:
                pool_object.egid = move.new_id
        elif pool_object.lock and pool_object.lock.owner == move.source:
            pool_object.lock = dataclasses.replace(pool_object.lock, owner=move.new_id)
        if move.is_user and model is Vm and pool_object.spec.get("CREATED_BY") == str(move.source):
            pool_object.spec.set("CREATED_BY", str(move.new_id))  # The signer of its OneGate token.
        yield len(pool_object.body()), pool_object.oid
