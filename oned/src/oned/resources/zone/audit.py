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
    """Handle ``one.zone.audit``: return a page of the records after the ID ``after`` as JSON lines.

    The first line is the next page's ``after``, or empty at the end. Only records that the caller
    may see are listed. ``uid`` filters by caller, and ``kind`` and ``oid`` by object. -1 and ""
    match anything, but an ``oid`` needs a ``kind``.
    """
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
    shown = [_shown(call, record) for record in page]
    if kind:  # The filter must not reveal an object that the tenant is not shown.
        shown = [
            record
            for record in shown
            if any(_matches(subject, kind, oid) for subject in record["objects"])
        ]
    following = str(end) if end < records.last_id(reader) else ""
    return "\n".join([following, *map(records.line, shown)])


def newest(
    call: Call, search: Search, after: int, before: int
) -> tuple[list[tuple[int, dict[str, Any]]], int]:
    """Return the newest visible records that match ``search``, with IDs between two bounds.

    ``after`` and ``before`` are both exclusive. One call examines at most ``SEARCHED_RECORDS``
    records.

    Returns:
        A list of ``(time, fields)``, newest first, and the value of ``before`` with which to
        continue. That value is 0 if nothing was left to search.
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
    matches = [(record.time, _shown(call, record)) for record in page]
    if wanted is not None:  # As in ``_page``.
        matches = [
            (time, record)
            for time, record in matches
            if record["uid"] == search.uid
            or any((subject["type"], subject["id"]) in wanted for subject in record["objects"])
        ]
    return matches, page[-1].id if len(page) == search.most else start


def _visible(call: Call, after: int) -> tuple[int, _Conditions]:
    """Restrict a search to the records that the caller may see. An administrator sees all.

    Returns ``after``, raised past any records that are hidden from ordinary users, and the SQL
    conditions that select the caller's own calls and objects.
    """
    if call.caller.is_admin:
        return after, {}
    own = call.caller.uid, f" {call.caller.uid},"
    return max(after, records.last_hidden(call.reader)), {"caller_id = ? OR instr(objects, ?)": own}


def _select(call: Call, conditions: _Conditions, order: str) -> list[Record]:
    """Return the records that meet all SQL ``conditions``. ``order`` follows ORDER BY."""
    rows = call.reader.rows(
        f"SELECT {', '.join(RECORDS.columns)} FROM audit_records"  # noqa: S608  # constants
        f" WHERE ({') AND ('.join(conditions)}) ORDER BY {order}",
        tuple(value for values in conditions.values() for value in values),
    )
    return list(map(Record._make, rows))


def _shown(call: Call, record: Record) -> dict[str, Any]:
    """Return a record's fields for display, redacted unless the caller is an administrator."""
    return records.shown(record) if call.caller.is_admin else _for_tenant(record, call.caller.uid)


def _conditions(uid: int, kind: str, oid: int, since: str, until: str) -> _Conditions:
    """Turn the filters into SQL conditions with parameters.

    Raise ``Failure`` for an invalid one.
    """
    conditions: _Conditions = {}
    if uid != _ANY:
        conditions["caller_id = ?"] = (uid,)
    if kind or oid != _ANY:
        if kind not in describing.types():
            raise wrong_parameter(
                f"The type of an object is one of {', '.join(sorted(describing.types()))}",
                attribute="OBJECT",
            )
        conditions["instr(objects, ?)"] = (f",{kind} " if oid == _ANY else f",{kind} {oid} ",)
    if since:
        conditions["time >= ?"] = (_number("since", since),)
    if until:
        conditions["time < ?"] = (_number("until", until),)
    return conditions


def _number(name: str, text: str) -> int:
    """Parse the parameter ``name`` as a number of up to 18 digits, or raise ``Failure``.

    IDs and times are sent as text, because XML-RPC's integers are too short for them.
    """
    if not (text.isascii() and text.isdecimal() and len(text) <= len(str(10**17))):
        raise wrong_parameter(
            f"{name} must be a number of at most 18 digits", attribute=name.upper()
        )
    return int(text)


def _matches(shown: dict[str, Any], kind: str, oid: int) -> bool:
    """Return True if an object of a record has this type and ID. An ``oid`` of -1 matches any."""
    return shown["type"] == kind and oid in (_ANY, shown["id"])


def _for_tenant(record: Record, uid: int) -> dict[str, Any]:
    """Return a record's fields, redacted for the ordinary user ``uid``.

    In the user's own calls, other users' objects show only their type and ID. Other calls lose the
    client's address, other users' objects, and all parameters except the action.
    """
    fields = records.shown(record)
    objects = fields["objects"]
    own = [subject for subject in objects if subject["owner"] == uid]
    if record.caller_id == uid and record.group_id != NOBODY:
        others = dict.fromkeys((it["type"], it["id"]) for it in objects)
        for owned in own:
            del others[owned["type"], owned["id"]]
        return fields | {"objects": own + [{"type": kind, "id": oid} for kind, oid in others]}
    fields.pop("more_objects", None)
    action = {key: value for key, value in fields["parameters"].items() if key == "action"}
    return fields | {"address": "", "objects": own, "parameters": action}
