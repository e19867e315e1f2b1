"""How an audit record is stored, and its line of JSON.

The table has no index besides its ID, so that a write only appends to it. Records are never
rewritten, and IDs only grow.
"""

import json
from collections.abc import Iterable
from datetime import UTC, datetime
from functools import lru_cache
from typing import Any, NamedTuple

import msgspec

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.tasks import Handle
from oned.model.tables import attributes, rows
from oned.model.tables.entry import Reader, Statement
from oned.model.tables.table import Table

NOBODY = -1
"""The user of a record without one, and the owner of an object without one."""

SUCCESS = "success"
REFUSED = "refused"

CREATED = "created"
DELETED = "deleted"


class Change(msgspec.Struct, array_like=True, omit_defaults=True):
    """An object of a record: its group and name after the call, and its differences, if any.

    Attributes:
        changed: the names of the attributes whose values are not recorded.
        values: by name, the "old" and "new" value, or the "added" and "removed" members of a set.
        event: ``CREATED``, ``DELETED`` or empty.
        more: the number of names that were left out of ``changed``.
    """

    type: str
    id: int
    gid: int = NOBODY
    name: str = ""
    changed: list[str] = []
    values: dict[str, dict[str, Any]] = {}
    event: str = ""
    more: int = 0

    @property
    def differs(self) -> bool:
        """Whether anything that the trail compares has changed."""
        return bool(self.changed or self.values or self.event)


class Details(msgspec.Struct, omit_defaults=True):
    """The part of a record that is stored as JSON. The manual describes the fields."""

    call: str
    user: str = ""
    address: str = ""
    via: str = "api"
    service: str = ""
    from_zone: int = -1
    parameters: dict[str, Any] = {}
    error: str = ""
    more_objects: int = 0
    changes: list[Change] = []
    tasks: list[Handle] = []


class Record(NamedTuple):
    """One row of the trail.

    Attributes:
        id: 0 until it is stored.
        group_id: the caller's group, or ``NOBODY`` if the caller has not proved to be that user.
        is_note: it belongs to no change. The server that answered has written it to its log.
        objects: see ``pack``.
        details: ``Details`` as JSON.
    """

    id: int
    time: int
    caller_id: int
    group_id: int
    is_note: int
    objects: str
    details: str


class Sender(NamedTuple):
    """The last batch of notes that was stored for a server, so that a repetition is recognized."""

    server_id: int
    batch: str


RECORDS = Table("audit_records", Record, shared=False)
SENDERS = Table("audit_senders", Sender, shared=False)

Subject = tuple[str, int, int]
"""An object's type, its ID and its owner. One that changes hands is listed with both owners."""

INSERT = rows.loose(RECORDS.name, "INSERT INTO audit_records VALUES (?,?,?,?,?,?,?)")
"""It is in nearly every log entry, so it is short."""

_LAST = rows.loose(RECORDS.name, "SELECT MAX(id) FROM audit_records")
_FIRST_FOR_TENANTS = "ONED_AUDIT_RENUMBERED"

DECODER = msgspec.json.Decoder(Details)


def last_id(reader: Reader) -> int:
    """Return the highest ID of a stored record, or 0 if there is none."""
    return int(reader.rows(_LAST.sql)[0][0] or 0)


def insert(call: Call, record: Record) -> Statement:
    """Allocate the next record ID in ``call.ids``, and return the INSERT for ``record``.

    The table is read only if this leader has not allocated a record ID before.
    """
    name = RECORDS.name
    last = call.ids.get(name) or call.reader.last_id(name) or last_id(call.reader)
    call.ids[name] = last + 1
    return Statement(INSERT.sql, (last + 1, *record[1:]))


def hide_from_tenants(draft: Draft) -> None:
    """Add a write to ``draft`` that makes all existing records visible only to administrators.

    This is needed when user IDs are renumbered.
    """
    reader = draft.call.reader
    last = reader.last_id(RECORDS.name) or last_id(reader)
    draft.put(attributes.ROWS, attributes.Attribute(_FIRST_FOR_TENANTS, str(last)))


def last_hidden(reader: Reader) -> int:
    """Return the ID up to which only administrators may see records, or 0."""
    return int(attributes.read(reader, _FIRST_FOR_TENANTS) or 0)


def pack(subjects: Iterable[Subject]) -> str:
    """Encode (type, ID, owner) triples as a text such as ``,vm 5 3,host 0 -1,``.

    SQL can search it safely, because it contains no user's text.
    """
    text = ","
    for kind, oid, owner in subjects:
        text += f"{kind} {oid} {owner},"
    return text


def unpack(text: str) -> list[Subject]:
    """Decode the result of ``pack`` to (type, ID, owner) triples."""
    subjects = []
    for part in text.split(","):
        if part:
            kind, oid, owner = part.split()
            subjects.append((kind, int(oid), int(owner)))
    return subjects


def shown(record: Record, details: Details | None = None) -> dict[str, Any]:
    """Convert a record to the dictionary that administrators and the log file get as JSON.

    ``details``, if given, replace the record's own.
    """
    if details is None:
        details = DECODER.decode(record.details)
    names = {}
    changes = []
    for change in details.changes:
        names[change.type, change.id] = change.name
        if change.differs:
            changes.append(_shown_change(change))
    subjects = []
    for kind, oid, owner in unpack(record.objects):
        subjects.append(subject := {"type": kind, "id": oid, "owner": owner})
        if name := names.get((kind, oid)):
            subject["name"] = name
    fields: dict[str, Any] = {
        "id": record.id or None,
        "time": iso_time(record.time),
        "user": details.user,
        "uid": record.caller_id,
        "gid": record.group_id,
        "service": details.service,
        "via": details.via,
        "address": details.address,
        "call": details.call,
        "objects": subjects,
        "parameters": details.parameters,
        "outcome": REFUSED if details.error else SUCCESS,
    }
    if details.error:
        fields["error"] = details.error
    if details.from_zone >= 0:
        fields["from_zone"] = details.from_zone
    if details.more_objects:
        fields["more_objects"] = details.more_objects
    if changes:
        fields["changes"] = changes
    return fields


def _shown_change(change: Change) -> dict[str, Any]:
    """Convert a change to a dictionary for JSON, without its group and its empty parts."""
    fields: dict[str, Any] = {"type": change.type, "id": change.id, "name": change.name}
    if change.event:
        fields["event"] = change.event
    if change.values:
        fields["values"] = change.values
    if change.changed:
        fields["changed"] = change.changed
    if change.more:
        fields["more"] = change.more
    return fields


def marks_of_group(gid: int) -> tuple[str, str]:
    """Return two texts, one of which is in the details if an object is or was in this group."""
    return f',{gid},"', f'"group","id":{gid},'


def line(fields: dict[str, Any]) -> str:
    """Return JSON in printable ASCII, so that no name can break a line or control a terminal."""
    text = msgspec.json.encode(fields).decode()
    is_plain = text.isascii() and "\x7f" not in text
    return text if is_plain else json.dumps(fields, separators=(",", ":"))


@lru_cache(maxsize=4)
def iso_time(seconds: int) -> str:
    """Format a Unix time as ISO 8601 in UTC."""
    return datetime.fromtimestamp(seconds, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
