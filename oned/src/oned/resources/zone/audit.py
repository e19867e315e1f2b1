"""``one.zone.audit``: a page of the audit trail, as far as the caller may see it."""

from __future__ import annotations

from typing import Any

from oned.model.audit import describing, records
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
_ANY = -1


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
    caller, reader = call.caller, call.reader
    if caller.restricted and not caller.is_admin:
        raise unauthorized(caller.uid, "A token for one group cannot read the audit trail")
    start, conditions = _number("after", after), _conditions(uid, kind, oid, since, until)
    if not caller.is_admin:
        start = max(start, records.last_hidden(reader))
        conditions["caller_id = ? OR instr(objects, ?)"] = (caller.uid, f" {caller.uid},")
    end = int(reader.rows(_END, (start, SEARCHED_RECORDS))[0][0] or start)
    conditions["id > ? AND id <= ?"] = (start, end)
    found = reader.rows(
        f"SELECT {', '.join(RECORDS.columns)} FROM audit_records"  # noqa: S608  # constants
        f" WHERE ({') AND ('.join(conditions)}) ORDER BY id LIMIT {PAGE_RECORDS}",
        tuple(value for values in conditions.values() for value in values),
    )
    page = list(map(Record._make, found))
    if len(page) == PAGE_RECORDS:
        end = page[-1].id
    shown = [records.shown(it) if caller.is_admin else _for_tenant(it, caller.uid) for it in page]
    if kind:  # The filter must not reveal an object that the tenant is not shown.
        shown = [it for it in shown if any(_matches(each, kind, oid) for each in it["objects"])]
    following = str(end) if end < records.last_id(reader) else ""
    return "\n".join([following, *map(records.line, shown)])


def _conditions(
    uid: int, kind: str, oid: int, since: str, until: str
) -> dict[str, tuple[Value, ...]]:
    found: dict[str, tuple[Value, ...]] = {}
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
