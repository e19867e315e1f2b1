"""``one.zone.audit``: a page of the audit trail, as far as the caller may see it."""

from __future__ import annotations

from typing import Any, NamedTuple

from oned.model.audit import describing, histories, records
from oned.model.audit.records import NOBODY, RECORDS, Record
from oned.model.calls.call import Call
from oned.model.calls.failures import unauthorized, wrong_parameter
from oned.model.calls.registry import Parameter, Registry, Type
from oned.model.tables.entry import Value

PAGE_RECORDS = 500
"""Records in one answer."""

SEARCHED_RECORDS = 20_000
"""Records that one call looks at. The table has no index, which would slow down every write."""

_END = "SELECT MAX(id) FROM (SELECT id FROM audit_records WHERE id > ? ORDER BY id LIMIT ?)"
_START = (
    "SELECT MIN(id) FROM"
    " (SELECT id FROM audit_records WHERE id > ? AND id < ? ORDER BY id DESC LIMIT ?)"
)
_ANY = -1
_Conditions = dict[str, tuple[Value, ...]]


class Search(NamedTuple):
    """What ``newest`` looks for.

    Attributes:
        conditions: SQL that each record must fulfil, with its parameters.
        objects: types and IDs. Unless this is None, a record needs one of them, or else ``uid``.
        uid: a caller.
    """

    conditions: _Conditions
    objects: list[tuple[str, int]] | None
    uid: int | None
    most: int


def register(registry: Registry) -> None:
    with registry.since(RECORDS.level):
        registry.read(
            "one.zone.audit",
            _page,
            Parameter("after", Type.STRING, default="0"),
            Parameter("user_id", Type.INT, default=_ANY),
            Parameter("object", Type.STRING, default=""),
            Parameter("object_id", Type.INT, default=_ANY),
            Parameter("since", Type.STRING, default=""),
            Parameter("until", Type.STRING, default=""),
            summary="A page of audit records as JSON lines. The first line is the value of"
            " ``after`` for the next page, or empty at the end (not in OpenNebula)",
        )


def _page(call: Call, after: str, uid: int, kind: str, oid: int, since: str, until: str) -> str:  # noqa: PLR0917
    caller = call.caller
    reader = call.reader
    if caller.restricted and not caller.is_admin:
        raise unauthorized(caller.uid, "A token for one group cannot read the audit trail")
    start, conditions = _visible(call, histories.resume_after(reader, _number("after", after)))
    conditions |= _conditions(uid, kind, oid, since, until)
    end = int(reader.rows(_END, (start, SEARCHED_RECORDS))[0][0] or start)
    conditions["id > ? AND id <= ?"] = (start, end)
    page = _select(call, conditions, f"id LIMIT {PAGE_RECORDS}")
    if len(page) == PAGE_RECORDS:
        end = page[-1].id
    shown = [_shown(call, it) for it in page]
    if kind:  # The filter must not reveal an object that the tenant is not shown.
        shown = [it for it in shown if any(_matches(each, kind, oid) for each in it["objects"])]
    following = str(end) if end < records.last_id(reader) else ""
    return "\n".join([following, *map(records.line, shown)])


def newest(
    call: Call, search: Search, after: int, before: int
) -> tuple[list[tuple[int, dict[str, Any]]], int]:
    """Search one step backwards between two IDs, as far as the caller may see the records.

    Returns:
        The records with their times, newest first; and ``before`` for the next step, or 0.
    """
    after, conditions = _visible(call, after)
    start = int(call.reader.rows(_START, (after, before, SEARCHED_RECORDS))[0][0] or 0)
    if not start or (call.caller.restricted and not call.caller.is_admin):
        return [], 0
    conditions |= search.conditions | {"id >= ? AND id < ?": (start, before)}
    if (wanted := search.objects) is not None:
        named = (search.uid, *(f",{kind} {oid} " for kind, oid in wanted))
        conditions[f"(caller_id = ?){' OR instr(objects, ?)' * len(wanted)}"] = named
    page = _select(call, conditions, f"id DESC LIMIT {search.most:d}")
    found = [(it.time, _shown(call, it)) for it in page]
    if wanted is not None:  # As in ``_page``.
        found = [
            (time, it)
            for time, it in found
            if it["uid"] == search.uid
            or any((each["type"], each["id"]) in wanted for each in it["objects"])
        ]
    return found, page[-1].id if len(page) == search.most else start


def _visible(call: Call, after: int) -> tuple[int, _Conditions]:
    """Narrow a search to the records that the caller may see."""
    if call.caller.is_admin:
        return after, {}
    own = call.caller.uid, f" {call.caller.uid},"
    return max(after, records.last_hidden(call.reader)), {"caller_id = ? OR instr(objects, ?)": own}


def _select(call: Call, conditions: _Conditions, order: str) -> list[Record]:
    found = call.reader.rows(
        f"SELECT {', '.join(RECORDS.columns)} FROM audit_records"  # noqa: S608  # constants
        f" WHERE ({') AND ('.join(conditions)}) ORDER BY {order}",
        tuple(value for values in conditions.values() for value in values),
    )
    return list(map(Record._make, found))


def _shown(call: Call, record: Record) -> dict[str, Any]:
    return records.shown(record) if call.caller.is_admin else _for_tenant(record, call.caller.uid)


def _conditions(uid: int, kind: str, oid: int, since: str, until: str) -> _Conditions:
    found: _Conditions = {}
    if uid != _ANY:
        found["caller_id = ?"] = (uid,)
    if kind or oid != _ANY:
        if kind not in describing.types():
            raise wrong_parameter(
                f"The type of an object is one of {', '.join(sorted(describing.types()))}",
                attribute="OBJECT",
            )
        found["instr(objects, ?)"] = (f",{kind} " if oid == _ANY else f",{kind} {oid} ",)
    if since:
        found["time >= ?"] = (_number("since", since),)
    if until:
        found["time < ?"] = (_number("until", until),)
    return found


def _number(name: str, text: str) -> int:
    """Read an ID or a time. XML-RPC's integers are too short for them."""
    if not (text.isascii() and text.isdecimal() and len(text) <= len(str(10**17))):
        raise wrong_parameter(
            f"{name} must be a number of at most 18 digits", attribute=name.upper()
        )
    return int(text)


def _matches(shown: dict[str, Any], kind: str, oid: int) -> bool:
    return shown["type"] == kind and oid in (_ANY, shown["id"])


def _for_tenant(record: Record, uid: int) -> dict[str, Any]:
    """Hide other owners; and of another user's call, all but who did what to the tenant's own."""
    fields = records.shown(record)
    objects = fields["objects"]
    own = [each for each in objects if each["owner"] == uid]
    if record.caller_id == uid and record.group_id != NOBODY:
        others = dict.fromkeys((it["type"], it["id"]) for it in objects)
        for each in own:
            del others[each["type"], each["id"]]
        return fields | {"objects": own + [{"type": kind, "id": oid} for kind, oid in others]}
    fields.pop("more_objects", None)
    action = {key: value for key, value in fields["parameters"].items() if key == "action"}
    return fields | {"address": "", "objects": own, "parameters": action}
