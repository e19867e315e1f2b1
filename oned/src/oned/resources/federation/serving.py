"""Answers other zones' requests for log records and snapshots, and checks forwarded callers.

A slave pulls the records after its cursor. A snapshot is a copy of all shared rows in pages, and a
``Scan`` is a position in it.
"""

from dataclasses import replace

from oned.model.access.callers import Caller
from oned.model.accounts import denials, protection
from oned.model.calls.call import Call
from oned.model.calls.failures import (
    UNAUTHENTICATED,
    Code,
    Failure,
    internal_error,
    wrong_parameter,
)
from oned.model.federation import log
from oned.model.federation.log import Record, Scan
from oned.model.federation.membership import MEMBERS
from oned.model.federation.messages import Batch, Page, Pull, Survey, Surveyed, UnknownCursor
from oned.model.tables import counters
from oned.model.tables.entry import Reader, Row
from oned.resources.federation import secrets, shared
from oned.resources.federation.shared import PARTS, Part

RECORDS_MAX = 128
PAGE_ROWS = 512
CHARACTERS = 256 * 1024
"""The size limit of a batch's records, and again of its pages. One record or row may exceed it."""


def batch(call: Call, asked: Pull) -> Batch | UnknownCursor:
    """Return the records and pages for a pull, or ``UnknownCursor`` if the log cannot continue it.

    If the pull asks for pages, no shared change may be in flight. Pages are sent only with all
    records up to the last. So the rows that a slave has scanned are always the master's as of its
    cursor, however long the snapshot takes.
    """
    reader = call.reader
    epoch = call.membership.epoch
    head = log.head(reader)
    branch = log.replica(reader).branch
    if not (epoch and head and branch):
        raise internal_error("The federation's rows in the master zone are incomplete")
    records: list[Record] | None = None
    if asked.cursor is None:
        records = [Record(sequence=head.sequence, epoch=epoch.number, hash=head.hash)]
    elif asked.cursor.sequence >= branch.start and log.has(reader, asked.cursor):
        records = log.after(reader, asked.cursor.sequence, most=RECORDS_MAX, characters=CHARACTERS)
    if records is None:
        return UnknownCursor(epoch=epoch, branch=branch)
    sent = [
        (part, change.row)
        for record in records
        for change in record.rows
        if change.row and (part := shared.part_of(change.table, change.key[0]))
    ]
    pages = []
    if asked.scan and (records[-1].position if records else asked.cursor) == head:
        pages = _pages(reader, asked.scan)
        sent += _rows(asked.scan, pages)
    return Batch(
        epoch=epoch,
        is_protected=protection.is_on(reader),
        head=head.sequence,
        records=tuple(records),
        pages=tuple(pages),
        branch=branch if asked.scan else None,
        secrets=secrets.in_rows(call, sent) | secrets.in_events(call, records),
    )


def surveyed(call: Call, asked: Survey) -> Surveyed:
    """In a slave: build the answer to a restored master that asks how new this zone's copy is.

    The answer has this zone's log position, the expelled zones, the highest shared ID, and the
    snapshot pages that ``asked`` requests, if any.
    """
    reader = call.reader
    own = call.membership
    assert own.epoch is not None
    pages = _pages(reader, asked.scan) if asked.scan else []
    return Surveyed(
        epoch=own.epoch,
        is_protected=protection.is_on(reader),
        version=log.version(reader),
        expelled=own.expelled,
        former_members=tuple(it.zone_id for it in MEMBERS.find(reader) if not it.certificate),
        last_id=max(counters.last_oid(reader, name) for name in shared.COUNTERS),
        pages=tuple(pages),
        secrets=secrets.in_rows(call, _rows(asked.scan or Scan(), pages)),
    )


def _rows(scan: Scan, pages: list[Page]) -> list[tuple[Part, Row]]:
    """Return each row of the pages that begin at ``scan``, paired with its part."""
    parts = PARTS[scan.part :]
    return [(part, row) for part, page in zip(parts, pages, strict=False) for row in page.rows]


def _pages(reader: Reader, scan: Scan) -> list[Page]:
    """Read the next pages from ``scan`` on, one for each part, until the size limits are reached.

    Raises:
        Failure: ``scan`` is invalid.
    """
    if not 0 <= scan.part < len(PARTS) or (
        scan.after and not PARTS[scan.part].fits(scan.after, len(PARTS[scan.part].table.key))
    ):
        raise wrong_parameter("The position of the snapshot is invalid")
    pages = []
    after = scan.after
    rows_left = PAGE_ROWS
    room = CHARACTERS
    for part in PARTS[scan.part :]:
        sizes = _sizes(reader, part, after, rows_left + 1)
        count = 0
        while count < min(len(sizes), rows_left) and room > 0:
            room -= sizes[count]
            count += 1
        stored_rows = part.select(reader, ", ".join(part.table.columns), after, count)
        page = tuple(row for stored in stored_rows if (row := shared.without_local(part, stored)))
        pages.append(Page(page, is_last=count == len(sizes)))
        after = ()
        rows_left = rows_left - count
        if count < len(sizes) or not rows_left or room <= 0:
            break
    return pages


def _sizes(reader: Reader, part: Part, after: Row, limit: int) -> list[int]:
    """Return the size in bytes of the column ``body`` in up to ``limit`` rows after a key.

    ``after`` is that key. Each size is 0 if the table has no such column.
    """
    size = "length(CAST(body AS BLOB))" if "body" in part.table.columns else "0"
    return [int(length or 0) for (length,) in part.select(reader, size, after, limit)]


def caller_now(reader: Reader, sent: Caller, zone_id: int) -> Caller:
    """Refresh the caller ``sent`` of a call that slave ``zone_id`` has forwarded, and return it.

    The copy has the user's current name and groups in this zone. A caller whose token is restricted
    to one group keeps only that group.

    Raises:
        Failure: the user was deleted or disabled, or has lost the group of its token.
    """
    user = denials.load(reader, sent.uid)
    if user is None or not user.enabled or (sent.restricted and sent.gid not in user.groups):
        raise Failure(Code.AUTHENTICATION, UNAUTHENTICATED)
    sent = replace(sent, uname=user.name, zone_id=zone_id if sent.zone_id < 0 else sent.zone_id)
    if sent.restricted:
        return replace(sent, groups=frozenset({sent.gid}))
    groups = frozenset(user.groups)
    return replace(sent, gid=user.gid, gname=user.gname, groups=groups)
