"""Records the periods in which auditing was turned off.

Such a gap begins with a record ``audit.off``, and ends with ``audit.on``. Each server has its own
setting, so there are two types. Changes are not recorded while the leader has auditing off. *Other
calls*, such as logins, are not recorded by any server that has it off.

One row lists the open gaps, so they outlast restarts, failovers and the trimming of the trail.
"""

from collections.abc import Collection

import msgspec

from oned.model.access.callers import SERVER
from oned.model.audit import records
from oned.model.audit.records import NOBODY, Details, Record
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.json_rows import JsonRows
from oned.model.tables.entry import Reader, Statement

CHANGES = "changes"
OTHER_CALLS = "other calls"


class Gap(msgspec.Struct, frozen=True, order=True):
    """The calls that one server does not record: ``CHANGES`` or ``OTHER_CALLS``."""

    type: str
    server_id: int


_OPEN = JsonRows("AUDIT_GAPS", list[Gap])


def open_gaps(reader: Reader) -> set[Gap]:
    """Return the gaps that have begun and not ended."""
    return set(_OPEN.get(reader) or ())


def still_open(gaps: set[Gap], leader: int, members: Collection[int], *, is_on: bool) -> set[Gap]:
    """Return ``gaps`` without those that the leader knows to have ended.

    Those are the gaps of servers that are no longer ``members``, and all gaps in changes, except
    the leader's own while its auditing is off (``is_on`` is False).
    """
    possible = {Gap(OTHER_CALLS, server_id) for server_id in (leader, *members)}
    if not is_on:
        possible.add(Gap(CHANGES, leader))
    return gaps & possible


def change(
    call: Call, begun: Collection[Gap] = (), ended: Collection[Gap] = ()
) -> tuple[Statement, ...]:
    """Return the statements that open and close these gaps, and insert a record for each.

    A gap that is already open or closed is skipped.
    """
    before = open_gaps(call.reader)
    after = before.union(begun).difference(ended)
    if after == before:
        return ()
    draft = Draft(call)
    _OPEN.put(draft, "", sorted(after) or None)
    return (
        *draft.statements(),
        *(_insert(call, "audit.off", gap) for gap in sorted(after - before)),
        *(_insert(call, "audit.on", gap) for gap in sorted(before - after)),
    )


def _insert(call: Call, name: str, gap: Gap) -> Statement:
    """Return the INSERT of the record ``name`` about a gap, and allocate its ID."""
    details = Details(name, via="server", parameters=msgspec.structs.asdict(gap))
    zone = records.pack([("zone", call.membership.zone_id, NOBODY)])
    record = Record(0, call.now, NOBODY, SERVER.gid, 0, zone, msgspec.json.encode(details).decode())
    return records.insert(call, record)
