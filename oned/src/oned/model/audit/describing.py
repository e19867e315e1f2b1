"""Builds the audit record of a call from its declaration and its change.

A text gets into a record only if its parameter is listed here. So a new method cannot leak a secret
by default. Answers and the texts of failures never do. ``comparing`` adds what the change does.
"""

from collections.abc import Sequence
from dataclasses import replace
from functools import cache
from typing import Any, NamedTuple

import msgspec

from oned.model.access import rules
from oned.model.access.callers import SERVER, Caller
from oned.model.audit import comparing, records
from oned.model.audit.comparing import Stored, type_of
from oned.model.audit.records import Details, Record
from oned.model.calls import tasks
from oned.model.calls.call import AuditEvent, Call
from oned.model.calls.failures import internal_error
from oned.model.calls.registry import Method, Parameter, Type
from oned.model.pools.objects import MODELS, Kind
from oned.model.tables.entry import Statement
from oned.model.tables.row_changes import subject

RECORD_MAX = 4 * 2**20
"""Bytes of a record. Changes of rights are never left out, so a call with more is refused."""

TEXT_MAX = 128
"""Characters of a parameter in a record, and items of a list."""

PLAIN_TEXTS = frozenset(
    {
        *("action", "name", "username", "driver", "auth_driver", "im_mad", "vmm_mad"),
        *("user", "resource", "rights", "zone"),
        *("type", "size", "role", "mode", "object", "data", "from", "until"),
    }
)

_SYNONYMS = {"vn": "vnet", "app": "marketapp"}
_ENCODER = msgspec.json.Encoder()
_ACL = "acl"
_ACCOUNTS = ("user_pool", "group_pool", rules.TABLE)


@cache
def types() -> dict[str, Kind | None]:
    """Return a dict from each audited type name, such as "vnet", to its ``Kind``.

    The value is None for types whose objects have no owner.
    """
    kinds = (model.KIND for model in MODELS.values())
    return {_ACL: None} | {type_of(kind): kind if "UID" in kind.tags else None for kind in kinds}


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


def changes_accounts(statements: Sequence[Statement]) -> bool:
    """Whether a change writes users, groups or ACL rules."""
    return any((row := subject(each.sql)) and row.table in _ACCOUNTS for each in statements)


def build_record(
    caller: Caller,
    method: Method,
    arguments: Sequence[Any],
    statements: Sequence[Statement] = (),
    *,
    now: int,
    stored: Stored,
    call: Call | None = None,
    error: str = "",
) -> Record:
    """Build the audit record of a call, with ID 0. ``stored`` reads the rows before the call.

    Without ``statements`` it is marked as a *note*: the record of a call that changed nothing. Rows
    are compared only if ``call`` is given.

    Raises:
        Failure: the record would exceed ``RECORD_MAX``.
    """
    plan = _plan(method)
    count = len(arguments)
    named: dict[tuple[str, int], None] = {}
    for at, name in plan.objects:
        if at < count and arguments[at] >= 0:
            named[name, arguments[at]] = None
    subjects, changes, omitted = comparing.compare(named, statements, stored, call)
    parameters = {}
    for at, name in plan.kept:
        if at < count and not plan.parameters[at].hides(value := arguments[at]):
            parameters[name] = value[:TEXT_MAX] if isinstance(value, (str, tuple)) else value
    details = _ENCODER.encode(
        Details(
            method.name,
            caller.uname,
            caller.address,
            caller.via,
            caller.service,
            caller.zone_id,
            parameters,
            error,
            omitted,
            changes,
            tasks.handles(call) if call else [],
        )
    )
    if len(details) > RECORD_MAX:
        raise internal_error(
            f"Nothing was changed: an audit record has {RECORD_MAX >> 20} MiB at most. Change fewer"
            " rights at once"
        )
    is_note = 0 if statements else 1
    return Record(0, now, caller.uid, caller.gid, is_note, records.pack(subjects), details.decode())


def action(name: str, *parameters: Parameter) -> Method:
    """Return a dummy ``Method`` for recording an event that is not an API call."""
    return replace(Method.internal(name, str), parameters=parameters)


def by_leader(name: str) -> AuditEvent:
    """Return an ``AuditEvent`` that attributes the action ``name`` to the server itself.

    A handler assigns it to ``call.audit_event`` to have its change audited under that name.
    """
    return AuditEvent(SERVER, action(name))
