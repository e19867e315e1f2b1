"""Builds the audit record that begins a new history: the zone's life after a restore.

A *collector*, a client that fetches the records in ID order, may hold any ID of the abandoned
history, even one that no surviving database has. So the new IDs start at the time in microseconds:
no zone writes a million records a second. They stay below 2**53, which every JSON parser reads
exactly.
"""

import msgspec

from oned.model.access.callers import SERVER
from oned.model.audit import records
from oned.model.audit.records import NOBODY, RECORDS, Details, Record
from oned.model.calls.call import Call
from oned.model.federation import membership
from oned.model.tables import zone_history
from oned.model.tables.entry import Reader, Statement

CALL = "zone.restore"
IDS_PER_SECOND = 1_000_000

_REBUILD_SECONDS = 3600
_FIRST = "SELECT MIN(id) FROM audit_records WHERE id >= ?"


def begin(reader: Reader, cause: str, now: int) -> tuple[Statement, ...]:
    """Return the INSERT of a new history's first audit record, for use while the zone is stopped.

    The result is empty if the zone's storage format is too old to have an audit table.

    Args:
        reader: the restored database. It must not stay a standby zone, because a standby copies its
            primary's record IDs.
        cause: why the zone was restored, such as "backup" or "lost quorum".
        now: seconds since 1970.
    """
    return (Statement(records.INSERT.sql, tuple(_build_record(reader, cause, now))),)


def begin_in(call: Call, cause: str) -> tuple[Statement, ...]:
    """Return the INSERT of a new history's first record, and advance the call's audit ID to it.

    The call's own record, and all later ones, then follow this one.
    """
    record = _build_record(call.reader, cause, call.now)
    call.ids[RECORDS.name] = record.id - 1
    return (records.insert(call, record),)


def resume_after(reader: Reader, cursor: int) -> int:
    """Return the record ID after which to continue a collector's feed.

    Normally that is ``cursor``, the last ID that the collector has received. In a restored zone, a
    cursor far above all stored IDs comes from another history, which began later or had a faster
    clock. The feed then restarts just before this history's first record.
    """
    if cursor < records.last_id(reader) + IDS_PER_SECOND // 2:
        return cursor
    rebuilt_at = zone_history.rebuilt_at(reader)
    if rebuilt_at is None:
        return cursor
    # The first record is dated a little earlier than the rebuild.
    ((first,),) = reader.rows(_FIRST, ((rebuilt_at - _REBUILD_SECONDS) * IDS_PER_SECOND,))
    return int(first) - 1 if first else cursor


def _build_record(reader: Reader, cause: str, now: int) -> Record:
    """Build the ``zone.restore`` record, with a time-based ID above all stored ones."""
    last = records.last_id(reader)
    first = now * IDS_PER_SECOND
    if first <= last:  # A clock is wrong. The leap still grows with each repeated restore.
        first = last + now * 1000
    details = Details(CALL, via="server", parameters={"type": cause, "last_kept_id": last})
    zone = records.pack([("zone", membership.zone_id(reader), NOBODY)])
    return Record(first, now, NOBODY, SERVER.gid, 0, zone, msgspec.json.encode(details).decode())
