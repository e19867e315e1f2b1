"""``one.zone.audit``: a page of the audit trail, as far as the caller may see it."""

from collections.abc import Iterator
from contextlib import closing
from typing import Any, NamedTuple

import msgspec

from oned.model.accounts import groups, users
from oned.model.audit import describing, histories, records
from oned.model.audit.audiences import Tenant
from oned.model.audit.records import RECORDS, Record
from oned.model.calls import tasks
from oned.model.calls.call import Call
from oned.model.calls.failures import unauthorized, wrong_parameter
from oned.model.calls.registry import Parameter, Registry, Type
from oned.model.pools import objects
from oned.model.tables.entry import Value

PAGE_RECORDS = 500
"""Records in one answer."""

PAGE_CHARACTERS = 512 * 1024
"""An answer ends with the record that takes it beyond this size."""

SEARCHED_RECORDS = 20_000
"""Records that one call looks at. The table has no index, which would slow down every write."""

_END = "SELECT MAX(id) FROM (SELECT id FROM audit_records WHERE id > ? ORDER BY id LIMIT ?)"
_START = (
    "SELECT MIN(id) FROM"
    " (SELECT id FROM audit_records WHERE id > ? AND id < ? ORDER BY id DESC LIMIT ?)"
)
_ANY = -1
_WITH_TASKS = ("vm", "image", "backupjob", "marketapp")
_ACCOUNTS = {"user": users.KIND, "group": groups.KIND}
_Conditions = dict[str, tuple[Value, ...]]


class Search(NamedTuple):
    """What ``newest`` looks for.

    Attributes:
        conditions: SQL that each record must fulfil, with its parameters.
        objects: types and IDs. Unless this is None, a record needs one, ``uid`` or ``name``.
        uid: a caller.
        name: the name that a caller or object had at the time, in any case.
    """

    conditions: _Conditions
    objects: list[tuple[str, int]] | None
    uid: int | None
    most: int
    name: str = ""


def register(registry: Registry) -> None:
    registry.read(
        "one.zone.audit",
        _page,
        Parameter("after", Type.STRING, default="0"),
        Parameter("user_id", Type.INT, default=_ANY),
        Parameter("object", Type.STRING, default=""),
        Parameter("object_id", Type.INT, default=_ANY),
        Parameter("since", Type.STRING, default=""),
        Parameter("until", Type.STRING, default=""),
        Parameter("username", Type.STRING, default=""),
        summary="A page of audit records as JSON lines. The first line is the value of"
        " ``after`` for the next page, or empty at the end. ``object`` is a type, or"
        " TYPE:NAME (not in OpenNebula)",
    )


def _page(  # noqa: PLR0917
    call: Call,
    after: str,
    uid: int,
    kind: str,
    oid: int,
    since: str,
    until: str,
    username: str = "",
) -> str:
    """Handle ``one.zone.audit``: return a page of the records after the ID ``after`` as JSON lines.

    The first line is the next page's ``after``, or empty at the end. Only records that the caller
    may see are listed. ``uid`` and ``username`` filter by caller, and ``kind`` and ``oid`` by
    object. ``kind`` may be TYPE:NAME. -1 and "" match anything, but an ``oid`` needs a ``kind``.
    """
    caller = call.caller
    reader = call.reader
    if caller.restricted and not caller.is_admin:
        raise unauthorized(caller.uid, "A token for one group cannot read the audit trail")
    start = _first_visible(call, histories.resume_after(reader, _number("after", after)))
    conditions = _conditions(uid, kind, oid, since, until)
    kind, _, name = kind.partition(":")
    if username:
        conditions["instr(details, ?)"] = (f'"user":{_quoted(username)}',)
    present = _present_account(call, kind, name)
    if name:
        conditions["instr(details, ?) OR instr(objects, ?)"] = _quoted(name), f",{kind} {present} "
    elif kind:
        conditions["instr(objects, ?)"] = (f",{kind} " if oid == _ANY else f",{kind} {oid} ",)
    end = int(reader.rows(_END, (start, SEARCHED_RECORDS))[0][0] or start)
    conditions["id > ? AND id <= ?"] = (start, end)
    page, stopped_at = _select(call, conditions, "id", PAGE_RECORDS)
    end = stopped_at or end

    def is_about_object(record: dict[str, Any]) -> bool:
        """Test the filter on the redacted record, so that it cannot reveal a hidden object."""
        return any(
            _matches(subject, kind, oid)
            and (not name or subject.get("name") == name or subject["id"] == present)
            for subject in (_mentioned(record) if name else record["objects"])
        )

    shown = [
        record
        for _, record in page
        if username in ("", record["user"]) and (not kind or is_about_object(record))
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
        continue. That value is 0 if nothing was left to search. The field "tasks" has the handles
        of the work that the call began.
    """
    after = _first_visible(call, after)
    start = int(call.reader.rows(_START, (after, before, SEARCHED_RECORDS))[0][0] or 0)
    if not start or (call.caller.restricted and not call.caller.is_admin):
        return [], 0
    conditions = search.conditions | {"id >= ? AND id < ?": (start, before)}
    if (wanted := search.objects) is not None:
        name = f"*{in_any_case(_quoted(search.name))}*" if search.name else None
        named = (search.uid, name, *(f",{kind} {oid} " for kind, oid in wanted))
        has_object = " OR instr(objects, ?)" * len(wanted)
        conditions[f"caller_id = ? OR details GLOB ?{has_object}"] = named
    page, stopped_at = _select(call, conditions, "id DESC", search.most)
    matches = [
        (record.time, fields | {"tasks": _handles(record, fields)})
        for record, fields in page
        if _is_sought(fields, search)
    ]
    return matches, stopped_at or start


def _handles(record: Record, fields: dict[str, Any]) -> list[tasks.Handle]:
    """Return the handles of a record's tasks.

    ``UNTRACKED`` replaces those on objects that are not in the redacted ``fields``, and those that
    a record without its changes may lack.
    """
    details = records.DECODER.decode(record.details)
    visible = {(subject["type"], subject["id"]) for subject in fields["objects"]}
    if not (details.changes or record.is_note) and any(noun in _WITH_TASKS for noun, _ in visible):
        return [tasks.UNTRACKED]
    return [handle if handle[:2] in visible else tasks.UNTRACKED for handle in details.tasks]


def _is_sought(record: dict[str, Any], search: Search) -> bool:
    """Return True if the redacted record has a sought object, caller or name."""
    if search.objects is None or record["uid"] == search.uid:
        return True
    if any((subject["type"], subject["id"]) in search.objects for subject in record["objects"]):
        return True
    names = {record["user"], *(subject.get("name") for subject in _mentioned(record))}
    return bool(search.name) and search.name.lower() in {it.lower() for it in names if it}


def in_any_case(text: str) -> str:
    """Return a GLOB pattern for exactly this text in any case. LIKE would fold only ASCII."""
    cases = ({it for it in (char, char.lower(), char.upper()) if len(it) == 1} for char in text)
    return "".join(
        f"[{''.join(sorted(chars))}]" if len(chars) > 1 or chars & set("*?[") else chars.pop()
        for chars in cases
    )


def _mentioned(record: dict[str, Any]) -> Iterator[dict[str, Any]]:
    """Yield a record's objects, also under their former names, and the accounts in its values."""
    yield from record["objects"]
    for change in record.get("changes", ()):
        for name, sides in change.get("values", {}).items():
            if name == "name":
                yield change | {"name": sides.get("old")}
            for value in sides.values():
                members = value if isinstance(value, list) else [value]
                yield from (member for member in members if isinstance(member, dict))


def _present_account(call: Call, kind: str, name: str) -> int | None:
    """Return the ID of the user or group that has this name now, to find records without names.

    The result is None for other types. A tenant can look up only their own account.
    """
    caller = call.caller
    if kind in _ACCOUNTS and (caller.is_admin or (kind, name) == ("user", caller.uname)):
        return objects.named(call.reader, _ACCOUNTS[kind], name)
    return None


def _quoted(name: str) -> str:
    """Return a name as the JSON of a stored record has it."""
    return msgspec.json.encode(name).decode()


def _first_visible(call: Call, after: int) -> int:
    """Return ``after``, raised past the records that only administrators see, for other callers."""
    return after if call.caller.is_admin else max(after, records.last_hidden(call.reader))


def _select(
    call: Call, conditions: _Conditions, order: str, most: int
) -> tuple[list[tuple[Record, dict[str, Any]]], int]:
    """Read up to ``most`` records that meet all SQL ``conditions``. ``order`` follows ORDER BY.

    Returns:
        Each record with its fields, as far as the caller may see it; and the ID at which the
        page was full, or 0 if it was not.
    """
    tenant = None if call.caller.is_admin else Tenant(call)
    if tenant:
        conditions = conditions | tenant.candidates()
    rows = call.reader.scan(
        f"SELECT {', '.join(RECORDS.columns)} FROM audit_records"  # noqa: S608  # constants
        f" WHERE ({') AND ('.join(conditions)}) ORDER BY {order} LIMIT {most:d}",
        tuple(value for values in conditions.values() for value in values),
    )
    page = []
    size = 0
    with closing(rows):
        for count, record in enumerate(map(Record._make, rows), 1):
            if fields := tenant.shown(record) if tenant else records.shown(record):
                page.append((record, fields))
            size += len(record.details)
            if count == most or size > PAGE_CHARACTERS:
                return page, record.id
    return page, 0


def _conditions(uid: int, kind: str, oid: int, since: str, until: str) -> _Conditions:
    """Turn the filters by caller and time into SQL conditions with parameters.

    Raise ``Failure`` for an invalid time or type of object.
    """
    conditions: _Conditions = {}
    if uid != _ANY:
        conditions["caller_id = ?"] = (uid,)
    if (kind or oid != _ANY) and kind.partition(":")[0] not in describing.types():
        raise wrong_parameter(
            f"The type of an object is one of {', '.join(sorted(describing.types()))}",
            attribute="OBJECT",
        )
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
