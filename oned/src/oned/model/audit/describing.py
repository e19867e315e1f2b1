"""Builds the audit record of a call from its declaration and its change.

A text gets into a record only if its parameter is listed here. So a new method cannot leak a secret
by default. Templates, answers and the texts of failures never do.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import replace
from functools import cache, lru_cache
from itertools import islice
from typing import Any, NamedTuple

import msgspec

from oned.model.access import rules
from oned.model.access.callers import SERVER, Caller
from oned.model.accounts.denials import DENIALS
from oned.model.audit import records
from oned.model.audit.records import NOBODY, Details, Record, Subject
from oned.model.calls.call import AuditEvent
from oned.model.calls.registry import Method, Parameter, Type
from oned.model.pools.objects import MODELS, Kind
from oned.model.tables.entry import Statement
from oned.model.tables.row_changes import subject

OBJECTS_MAX = 64
"""Objects in one record. Further ones are counted."""

TEXT_MAX = 128
"""Characters of a parameter in a record, and items of a list."""

PLAIN_TEXTS = frozenset(
    {
        *("action", "name", "username", "driver", "auth_driver", "im_mad", "vmm_mad"),
        *("user", "resource", "rights", "zone"),
        *("type", "size", "role", "mode", "object", "data", "from", "until"),
    }
)

Owner = Callable[[Kind, int], int]
"""Returns the owner of an object before the call, or ``NOBODY``."""

_RENAMED = {"net": "vnet", "marketplace": "market", "marketplaceapp": "marketapp"}
_SYNONYMS = {"vn": "vnet", "app": "marketapp"}
_ACL = "acl"
_USER = "user"
_ACCOUNTS = ("user_pool", "group_pool", rules.TABLE)


@cache
def types() -> dict[str, Kind | None]:
    """Return a dict from each audited type name, such as "vnet", to its ``Kind``.

    The value is None for types whose objects have no owner.
    """
    kinds = (model.KIND for model in MODELS.values())
    return {_ACL: None} | {type_of(kind): kind if "UID" in kind.tags else None for kind in kinds}


def type_of(kind: Kind) -> str:
    """Return a kind's name in audit records, which follows its CLI tool: "vnet" for ``onevnet``."""
    name = str(kind.type.name).lower()
    return _RENAMED.get(name, name)


def type_in(method: str) -> str:
    """Return the object type that a method's name refers to, such as "vnet" for ``one.vn.info``.

    The result is not checked against the known types.
    """
    noun = method.removeprefix("one.").partition(".")[0]
    return _SYNONYMS.get(noun, noun)


class _Plan(NamedTuple):
    """The positions of a method's parameters that are recorded, and of those that are objects."""

    parameters: tuple[Parameter, ...]
    kept: list[tuple[int, str]]
    objects: list[tuple[int, str]]


_PLANS: dict[str, _Plan] = {}


def _plan(method: Method) -> _Plan:
    """Return which parameters of a method are recorded, and which are object IDs.

    This is cached.
    """
    plan = _PLANS.get(method.name)
    if plan is not None and plan.parameters is method.parameters:
        return plan
    plan = _PLANS[method.name] = _Plan(method.parameters, [], [])
    noun = type_in(method.name)
    for position, parameter in enumerate(method.parameters):
        is_text = parameter.type is Type.STRING
        if (
            parameter.secret
            or parameter.is_template
            or (is_text and parameter.name not in PLAIN_TEXTS)
        ):
            continue
        word = noun if parameter.name == "id" else parameter.name.removesuffix("_id")
        word = _SYNONYMS.get(word, word)
        is_in_other_zone = noun == "vdc" and word not in ("vdc", "group", "zone")
        is_object = parameter.type is Type.INT and word in types() and not is_in_other_zone
        if is_object:
            plan.objects.append((position, word))
        if not (is_object and parameter.name == "id"):
            plan.kept.append((position, parameter.name))
    return plan


@lru_cache(maxsize=1024)
def _written(sql: str) -> tuple[str, int, int] | None:
    """Describe the object that an SQL statement writes; None if it writes no audited object.

    Return its type name, and the positions of its ID and its owner among the parameters. The
    owner's position is 0 if the statement sets no owner.
    """
    row = subject(sql)
    tables = {
        model.KIND.table: str(object_type.name).lower() for object_type, model in MODELS.items()
    }
    name = row and (tables | {rules.TABLE: _ACL, DENIALS.name: _USER}).get(row.table)
    if not (row and name):
        return None
    kind = types()[name := _RENAMED.get(name, name)]
    if kind is None or sql == kind.rows.update_body or sql.startswith("DELETE"):
        return name, row.parameter, 0
    # An UPDATE has the key last.
    return name, row.parameter, kind.rows.columns.index("uid") - bool(row.parameter)


def changes_accounts(statements: Sequence[Statement]) -> bool:
    """Whether a change writes users, groups or ACL rules."""
    return any((row := subject(each.sql)) and row.table in _ACCOUNTS for each in statements)


def _subjects(
    plan: _Plan, arguments: Sequence[Any], statements: Sequence[Statement], owner: Owner
) -> dict[Subject, None]:
    """Return the objects that a call names or writes, as an ordered set of (type, ID, owner).

    An object whose owner changes is listed with both owners.
    """
    subjects: dict[Subject, None] = {}
    named = {(name, arguments[at], NOBODY): 1 for at, name in plan.objects if at < len(arguments)}
    for sql, values in statements:
        if written := _written(sql):
            name, at, owner_at = written
            named[name, values[at], values[owner_at] if owner_at else NOBODY] = 1  # type: ignore[index]
    kinds = types()
    for name, oid, new_owner in named:
        if oid < 0:
            continue
        kind = kinds[name]
        former = owner(kind, oid) if kind else oid if name == _USER else NOBODY
        if former != NOBODY or new_owner == NOBODY:
            subjects[name, oid, former] = None
        if new_owner != NOBODY:
            subjects[name, oid, new_owner] = None
    return subjects


def describe(
    caller: Caller,
    method: Method,
    arguments: Sequence[Any],
    statements: Sequence[Statement] = (),
    *,
    now: int,
    owner: Owner,
    error: str = "",
) -> Record:
    """Build the audit record of a call, with ID 0. ``owner`` looks up an object's owner.

    Without ``statements`` it is marked as a *note*: the record of a call that changed nothing.
    """
    plan = _plan(method)
    subjects = _subjects(plan, arguments, statements, owner)
    parameters = {
        name: value[:TEXT_MAX] if isinstance(value := arguments[at], str | tuple) else value
        for at, name in plan.kept
        if at < len(arguments)
    }
    details = Details(
        method.name,
        caller.uname,
        caller.address,
        caller.via,
        caller.service,
        caller.zone_id,
        parameters,
        error,
        max(len(subjects) - OBJECTS_MAX, 0),
    )
    return Record(
        0,
        now,
        caller.uid,
        caller.gid,
        int(not statements),
        records.pack(islice(subjects, OBJECTS_MAX)),
        msgspec.json.encode(details).decode(),
    )


def action(name: str, *parameters: Parameter) -> Method:
    """Return a dummy ``Method`` for recording an event that is not an API call."""
    return replace(Method.internal(name, str), parameters=parameters)


def by_leader(name: str) -> AuditEvent:
    """Return an ``AuditEvent`` that attributes the action ``name`` to the server itself.

    A handler assigns it to ``call.audit_event`` to have its change audited under that name.
    """
    return AuditEvent(SERVER, action(name))
