"""Compares rows before and after a change, and describes each object for the audit record.

An *audit fact* is a named value of an object: ``facts`` declares them. The limits here apply only
to what grants no right, so padding cannot push a change of rights out of a record.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from functools import cache, lru_cache, partial
from typing import Any

from msgspec import Struct

from oned.base.errors import TemplateError
from oned.model.access import acl, rules
from oned.model.audit import facts
from oned.model.audit.facts import Account, SideTable
from oned.model.audit.records import CREATED, DELETED, NOBODY, Change, Subject
from oned.model.audit.template_facts import RIGHTS, Facts, Label, Secret
from oned.model.calls.call import Call
from oned.model.pools import differences
from oned.model.pools.objects import MODELS, Kind
from oned.model.tables.entry import Row, Statement
from oned.model.tables.row_changes import subject
from oned.model.tables.table import BY_KEY, Layout

OBJECTS_MAX = 64
"""The objects in one record, after which only those with recorded values are listed."""

ATTRIBUTES_MAX = 32
"""Of an object's attributes that grant no right: the most values, and the most further names."""

Stored = Callable[[Layout, Row], Row | None]
"""Returns the row that a table has under a key before the call, or None."""

_RENAMED = {"net": "vnet", "marketplace": "market", "marketplaceapp": "marketapp"}
_DAMAGE = (ValueError, LookupError, ArithmeticError, TemplateError)
"""What the parsers raise for a damaged row, whose repair must not fail on its record."""

_Identity = tuple[str, int]
_Rows = dict[_Identity, tuple[Any, Any]]
"""The rows of objects before and after a change. None stands for no row."""


class _Type(Struct, frozen=True):
    """An audited type of object.

    Attributes:
        kind: None for ACL rules.
        owner_at: the column of the owner's ID, or None. A user owns itself.
        templates: the tags of its templates.
    """

    table: Layout
    kind: Kind | None = None
    owner_at: int | None = None
    templates: tuple[str, ...] = ()


def type_of(kind: Kind) -> str:
    """Return a kind's name in audit records, which follows its CLI tool: "vnet" for ``onevnet``."""
    name = str(kind.type.name).lower()
    return _RENAMED.get(name, name)


@cache
def _types() -> dict[str, _Type]:
    types = {"acl": _Type(rules.ROWS)}
    for kind in (model.KIND for model in MODELS.values()):
        name = type_of(kind)
        owner_at = 0 if name == "user" else 3 if "UID" in kind.tags else None
        templates = tuple(element.tag for element in kind.elements if element.is_template)
        types[name] = _Type(kind.rows, kind, owner_at, templates)
    return types


@lru_cache(maxsize=1024)
def _target(sql: str) -> tuple[Layout, slice, bool, str | SideTable] | None:
    """Describe what an SQL statement writes; None if the trail does not compare its table.

    Returns:
        The table, the key's place among the parameters, whether it is an INSERT, and the name of
        the objects' type or the side table's declaration.
    """
    names = {declared.table: name for name, declared in _types().items()}
    table = BY_KEY.get(sql)
    row = subject(sql)
    if not (table and row and (content := names.get(table) or facts.SIDE_TABLES.get(table))):
        return None
    key = slice(row.parameter, row.parameter + len(table.key))
    return table, key, sql.startswith("INSERT"), content


def compare(
    named: dict[_Identity, None], statements: Sequence[Statement], stored: Stored, call: Call | None
) -> tuple[list[Subject], list[Change], int]:
    """Describe the objects that a call names or writes. Without ``call``, nothing is compared.

    ``named`` is an ordered set of the types and IDs in the call's arguments.

    Returns:
        The objects with their owners, in which one that changes hands appears twice; a ``Change``
        for each that exists before or after; and the number of objects that were left out.
    """
    rows, side_facts = _read(statements, stored, call)
    types = _types()
    subjects = []
    changes = []
    omitted = 0
    account_names: dict[Account, str] = {}

    def name_of(account: Account) -> str:
        """Return an account's name. It is read once, since thousands of ACL rules may name it."""
        if account not in account_names:
            old, new = rows.get(account) or (stored(types[account.type].table, (account.id,)), None)
            latest = new or old
            account_names[account] = str(latest[1]) if latest else ""
        return account_names[account]

    for position, identity in enumerate({**named, **rows, **side_facts, **_shared(rows, stored)}):
        name, oid = identity
        declared = types[name]
        if written := rows.get(identity):
            before, after = written
        else:
            before = after = stored(declared.table, (oid,))
        if not (row := after or before):
            subjects.append((name, oid, oid if name == "user" else NOBODY))
            continue
        change = Change(name, oid, row[4], row[1]) if declared.kind else Change(name, oid)
        if call:
            try:
                if before is not after and (pair := _own(call, declared, change, before, after)):
                    side_facts.setdefault(identity, []).insert(0, pair)
            except _DAMAGE:
                change.changed = ["unreadable"]
            if identity in side_facts:
                _add_differences(change, side_facts[identity], name_of)
        if position >= OBJECTS_MAX and not change.values:
            omitted += 1
            continue
        changes.append(change)
        if (at := declared.owner_at) is not None and before and before[at] != row[at]:
            subjects.append((name, oid, before[at]))
        subjects.append((name, oid, NOBODY if at is None else row[at]))
    return subjects, changes, omitted


def _shared(rows: _Rows, stored: Stored) -> dict[_Identity, None]:
    """Return the existing single objects of the ACL rules in a change that writes nothing else."""
    if any(name != "acl" for name, _ in rows):
        return {}
    written = [
        acl.Rule(*(after or before)[1:]) for before, after in rows.values() if after or before
    ]
    return {
        (name, rule.resource & acl.ID): None
        for rule in written
        if rule.resource & acl.INDIVIDUAL
        for name, declared in _types().items()
        if declared.kind
        and rule.resource & declared.kind.type
        and stored(declared.table, (rule.resource & acl.ID,))
    }


def _read(
    statements: Sequence[Statement], stored: Stored, call: Call | None
) -> tuple[_Rows, dict[_Identity, list[tuple[Facts, Facts]]]]:
    """Return (before, after) pairs: of the written objects' rows, and of differing side facts."""
    rows: dict[Any, tuple[Any, Any]] = {}
    side_rows: dict[Any, tuple[Any, Any]] = {}
    for statement in statements:
        if not (target := _target(statement.sql)):
            continue
        table, key_at, is_insert, content = target
        key = statement.parameters[key_at]
        written: dict[Any, Any]
        place: Any
        if isinstance(content, str):
            written = rows
            place = content, key[0]
        elif call and len(key) == len(table.key) and (identity := content.subject(call, key)):
            written = side_rows
            place = identity, content, key
        else:
            continue
        if place in written:
            before, latest = written[place]
        else:
            before = latest = None if is_insert else stored(table, key)
        written[place] = before, table.row_after(statement, latest)
    side_facts: dict[_Identity, list[tuple[Facts, Facts]]] = {}
    for (identity, side, _), (before, after) in side_rows.items():
        old = _readable(side.facts, before)
        new = _readable(side.facts, after)
        if old != new:
            side_facts.setdefault(identity, []).append((old, new))
    return rows, side_facts


def _readable(read: Callable[[Row], Facts], row: Row | None) -> Facts:
    """Return a row's facts: none if it is missing, and only "unreadable" if it is damaged."""
    try:
        return read(row) if row else {}
    except _DAMAGE:
        return {"unreadable": Secret(row)}


def _own(
    call: Call, declared: _Type, change: Change, before: Any, after: Any
) -> tuple[Facts, Facts] | None:
    """Compare an object's own row, and return the old and new facts that may differ, if any.

    This sets ``change.event``. For a type whose attributes are only named, it also sets these
    names, or a new object's permissions.
    """
    if not (before and after):
        change.event = DELETED if before else CREATED
    if read := facts.OF_OBJECTS.get(change.type):
        read_row = partial(read, call)
        return _readable(read_row, before), _readable(read_row, after) if after else {}
    kind = declared.kind
    assert kind is not None
    if change.event:
        if after and (mode := facts.permissions(kind, after)):
            change.values = {"permissions": {"new": mode}}
        return None
    is_head_equal, change.changed = differences.of_bodies(before[2], after[2], declared.templates)
    if len(change.changed) > ATTRIBUTES_MAX:
        _limit_names(change, RIGHTS)
    if is_head_equal or (
        before[1] == after[1]
        and before[3:5] == after[3:5]
        and facts.permissions(kind, before) == facts.permissions(kind, after)
    ):
        return None
    return facts.ownership(kind, before), facts.ownership(kind, after)


def _merged(parts: Iterable[Facts]) -> Facts:
    """Combine the facts from several rows of one object. Sets of the same name are united."""
    merged: Facts = {}
    for part in parts:
        for name, value in part.items():
            if isinstance(value, set):
                merged.setdefault(name, set()).update(value)
            else:
                merged[name] = value
    return merged


def _add_differences(
    change: Change, pairs: list[tuple[Facts, Facts]], name_of: Callable[[Account], str]
) -> None:
    """Add the facts that differ to ``change``. ``pairs`` has the old and new facts of each row."""

    def shown(value: object) -> object:
        """Convert a value for JSON, and add an account's name. A secret becomes None."""
        if isinstance(value, Secret):
            return None
        if not isinstance(value, Account):
            return value.value if isinstance(value, Label) else value
        return {"type": value.type, "id": value.id, "name": name_of(value)}

    old_facts, new_facts = pairs[0] if len(pairs) == 1 else map(_merged, zip(*pairs, strict=True))
    essential = set(change.changed)
    labels = 0
    for name in new_facts | old_facts:
        old = old_facts.get(name)
        new = new_facts.get(name)
        if old == new or (name == "name" and change.event):
            continue
        sides = {} if old is None else {"old": old}
        if new is not None:
            sides["new"] = new
        types = set(map(type, sides.values()))
        labels += types == {Label}
        if set in types:
            difference = _set_difference(old or set(), new or set(), shown)
        elif types == {str}:
            difference = sides
        elif types <= {Label, Secret} and (Secret in types or labels > ATTRIBUTES_MAX):
            difference = {}
            change.changed.append(name)
            if Secret in types and any(
                isinstance(value, Secret) and value.is_essential for value in (old, new)
            ):
                essential.add(name)
        else:
            difference = {side: shown(value) for side, value in sides.items()}
        if difference:
            change.values[name] = difference
    if change.changed:
        _limit_names(change, essential)


def _set_difference(old: set[Any], new: set[Any], shown: Callable[[Any], object]) -> Facts:
    """Return the "added" and "removed" members, converted by ``shown``. Empty lists are omitted."""
    sides = {"added": new - old, "removed": old - new}
    return {side: [*map(shown, sorted(members))] for side, members in sides.items() if members}


def _limit_names(change: Change, essential: Collection[str]) -> None:
    """Shorten ``change.changed`` to ``essential`` and ``ATTRIBUTES_MAX`` others; count the rest."""
    others = [name for name in change.changed if name not in essential]
    change.more += len(others[ATTRIBUTES_MAX:])
    change.changed = [name for name in change.changed if name in essential]
    change.changed += others[:ATTRIBUTES_MAX]
