"""In a slave: stores the shared rows and log records that the master sends.

The slave pulls the records after its cursor, which is its last record. During a snapshot it also
pulls pages of all shared rows, and a ``Scan`` is its position in them. Rows, records and position
are stored in one Raft entry.

``Rows`` maps a part and a primary key to the new row, or to None for a deletion.
"""

from collections.abc import Callable, Iterator

from msgspec.structs import replace

from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import DELETED, Draft
from oned.model.calls.failures import Failure, internal_error
from oned.model.federation import log, membership
from oned.model.federation.log import Record, Replica, Scan
from oned.model.federation.membership import MEMBERS
from oned.model.federation.messages import Batch, Pull, Surveyed, UnknownCursor
from oned.model.tables import attributes, rows
from oned.model.tables.entry import Row, Statement
from oned.model.zones import Zone
from oned.resources.accounts import groups, users
from oned.resources.federation import expulsions, imported, owners, secrets, shared, status
from oned.resources.federation.shared import PARTS, Part

SURPLUS_MAX = 128
"""The most rows that one page deletes. The next page continues after them."""

REWOUND_MAX = 256
_REWOUND_CHARACTERS = 512 * 1024

type Place = tuple[Part, Row]
type Rows = dict[Place, Row | None]
"""New values of shared rows, by part and key; None deletes one."""

_SIDE_TABLES = {User: users.RESOURCE.side_table, Group: groups.RESOURCE.side_table}


def next_pull(call: Call) -> Pull | None:
    """Return the next request for records and pages, or None if this zone is not a slave."""
    own = call.membership
    if own.epoch is None or not own.is_slave:
        return None
    return Pull(epoch=own.epoch, cursor=log.head(call.reader), scan=log.replica(call.reader).scan)


def _is_current(call: Call, asked: Pull) -> bool:
    """Return True if the zone is still a slave with the epoch, cursor and scan of ``asked``.

    Otherwise the answer was stored already, or the zone's role has changed since it asked.
    """
    return next_pull(call) == Pull(epoch=asked.epoch, cursor=asked.cursor, scan=asked.scan)


def _invalid(what: str) -> Failure:
    """Build the error for an invalid message from the master."""
    return internal_error(f"the master sent {what}")


def store(call: Call, asked: Pull, batch: Batch) -> None:
    """Store the master's answer ``batch`` to the request ``asked``.

    This writes and deletes shared rows, appends the log records, stores which zones were expelled,
    and advances the snapshot. A deleted account also loses its local rows, such as quotas. A slave
    imported from OpenNebula records which of its rows are replaced. Nothing happens if the zone's
    epoch or position has changed since ``asked``.

    Raises:
        Failure: the batch is invalid, would give local objects to another account, or has secrets
            while this server lacks the zone's key.
    """
    if not _is_current(call, asked):
        return
    call.replicates = True
    reseal = secrets.resealing(call, batch.secrets)
    records = [_resealed(record, reseal) for record in batch.records]
    _check_order(asked, records)
    wanted: Rows = {}
    for change in (change for record in records for change in record.rows):
        part = shared.part_of(change.table, change.key[0]) if change.key else None
        if part is None or not part.fits(change.key, len(part.table.key)):
            raise _invalid(f"a row of {change.table[:64]} that is not shared")
        if change.row is not None and _key(part, change.row) != change.key:
            raise _invalid(f"a row of {change.table} under another key")
        wanted[part, change.key] = change.row
    draft = Draft(call)
    if scan := asked.scan:
        paged, rest = unpack(call, scan, batch)
        wanted |= paged
        is_partial = rest is not None and (bool(batch.pages) or log.replica(call.reader).is_partial)
        draft.put(attributes.ROWS, Replica(batch.branch, rest, is_partial).row())
    changes = statements(call, wanted)
    if scan:
        owners.check(call.reader, wanted)
        imported.review(draft, wanted, is_last=rest is None)
    expulsions.remember(draft, _expelled(call, wanted))
    draft.commit(*changes, *log.append(call.reader, records))


def _expelled(call: Call, wanted: Rows) -> Iterator[str]:
    """Yield the certificate digest of each zone that the new rows ``wanted`` expel.

    A zone is expelled when its member row loses its certificate.
    """
    for (part, key), row in wanted.items():
        if part.table is MEMBERS and row and not row[2]:
            if (before := MEMBERS.get(call.reader, *key)) and before.certificate:
                yield membership.digest(before.certificate)


def _row(row: Row, reseal: Callable[[str], str]) -> Row:
    """Return the row with its encrypted values re-encrypted by ``reseal``."""
    return tuple(reseal(value) if isinstance(value, str) else value for value in row)


def _resealed(record: Record, reseal: Callable[[str], str]) -> Record:
    """Return the record with the encrypted values in its rows and event re-encrypted."""
    new = [replace(change, row=change.row and _row(change.row, reseal)) for change in record.rows]
    return replace(record, rows=tuple(new), event=record.event and reseal(record.event))


def _check_order(asked: Pull, records: list[Record]) -> None:
    """Raise ``Failure`` unless the records follow the cursor without gaps.

    Without a cursor, there must be exactly one record.
    """
    if asked.cursor is None:
        if len(records) != 1:
            raise _invalid("a snapshot without its position")
    elif any(
        record.sequence != asked.cursor.sequence + offset
        for offset, record in enumerate(records, 1)
    ):
        raise _invalid("records out of order")


def _key(part: Part, row: Row) -> Row:
    """Return a row's primary key. Raise ``Failure`` if the row does not fit its table."""
    if not part.fits(row, len(part.table.columns)):
        raise _invalid(f"a row that does not fit {part.table.name}")
    return row[: len(part.table.key)]


def unpack(call: Call, scan: Scan, message: Batch | Surveyed) -> tuple[Rows, Scan | None]:
    """Turn a message's snapshot pages into new row values, re-encrypted for this zone.

    Returns:
        The rows, with None for each stored row that the pages lack, and the next position. The
        position is None at the snapshot's end.

    Raises:
        Failure: the pages are invalid.
    """
    reseal = secrets.resealing(call, message.secrets)
    pages = message.pages
    wanted: Rows = {}
    if scan.part + len(pages) > len(PARTS):
        raise _invalid("too many pages")
    for page in pages:
        part = PARTS[scan.part]
        sent = {_key(part, row): _row(row, reseal) for row in page.rows}
        if not (sent or page.is_last):
            raise _invalid("an empty page")
        end = None if page.is_last else max(sent)
        keys = ", ".join(part.table.key)
        stored = part.select(call.reader, keys, scan.after, len(sent) + SURPLUS_MAX + 1)
        surplus = [key for key in stored if key not in sent and (end is None or key <= end)]
        if len(surplus) > SURPLUS_MAX:
            end = surplus[SURPLUS_MAX - 1]
        for key, row in (*dict.fromkeys(surplus).items(), *sent.items()):
            if end is None or key <= end:
                wanted[part, key] = row
        if end is not None:
            return wanted, Scan(scan.part, end)
        scan = Scan(scan.part + 1)
    return wanted, scan if scan.part < len(PARTS) else None


def statements(call: Call, wanted: Rows) -> list[Statement]:
    """Return the statements that store the ``wanted`` rows, and update dependent local rows.

    A stored row whose unique values a wanted row needs is deleted, and is added to ``wanted`` as
    None. Deletions come first, because rows may swap their unique values.
    """
    for displaced in list(_displaced(call, wanted)):
        wanted[displaced] = None
    deletes = []
    writes = []
    reactions = Draft(call)
    for (part, key), sent in wanted.items():
        table = part.table
        before = part.table.read(call.reader, key)
        row = sent
        if part.model is Zone and key == (call.zone_id,) and before:
            row = _own_zone(before, sent)
        if row == before:
            continue
        if row and before and _unique(part, row) == _unique(part, before):
            writes.append(table.update(row, before))
            continue
        if before:
            deletes.append(table.delete(key))
        if row:
            writes.append(table.insert(row))
        is_another = part.model in _SIDE_TABLES and row and before and row[1] != before[1]
        if before and part.model and (row is None or (is_another and key[0] not in owners.FIRST)):
            _react(reactions, part, before)
    local = [
        statement for statement in reactions.statements() if shared.part_written(statement) is None
    ]
    return [*deletes, *writes, *local]


def _unique(part: Part, row: Row) -> Row:
    """Return a row's values in the columns of its table's unique constraint."""
    return tuple(row[part.table.columns.index(name)] for name in part.unique)


def _displaced(call: Call, wanted: Rows) -> Iterator[tuple[Part, Row]]:
    """Yield the part and key of each stored row that conflicts with the new rows ``wanted``.

    Such a row is not in ``wanted``, and would violate a unique constraint, as a duplicate name
    does. It can be deleted: conflicts arise only with rows that the snapshot has yet to reach, and
    the snapshot copies the row again if the master still has it.
    """
    for (part, _), row in wanted.items():
        if row and part.unique:
            name = part.table.name
            where = " AND ".join(f"{it} = ?" for it in part.unique)
            holders = rows.loose(name, f"SELECT oid FROM {name} WHERE {where}")  # noqa: S608
            for key in call.reader.rows(*holders(*_unique(part, row))):
                if (part, key) not in wanted:
                    yield part, key


def _own_zone(before: Row, sent: Row | None) -> Row:
    """Return the master's version of this zone's own row, with the local servers and STATE.

    If the master has deleted the row (``sent`` is None), it is kept under a placeholder name.
    """
    own = Zone.parse(str(before[2]))
    if sent is None:
        own.name = f"zone/{own.oid}"  # No other zone can have a slash in its name.
        return own.row()
    try:
        zone = Zone.parse(str(sent[2]))
    except ValueError, KeyError:
        raise _invalid("an unreadable zone") from None
    zone.oid = own.oid
    zone.servers = own.servers
    zone.state = own.state
    return zone.row()


def _react(draft: Draft, part: Part, deleted: Row) -> None:
    """Delete the local rows, such as quotas, of a deleted user or group in ``draft``.

    The objects that the account owns stay. Other shared objects need no cleanup.
    """
    assert part.model is not None
    if side_table := _SIDE_TABLES.get(part.model):
        account = part.model.parse(str(deleted[2]))
        side_table.cascade(draft, account.oid)
        DELETED.run(draft, account)


def rewind(call: Call, asked: Pull, answer: UnknownCursor) -> None:
    """Handle the master's answer that its log does not contain this zone's cursor.

    Deletes a batch of the newest log records, and restarts the snapshot. Deleted records that are
    not in the master's history are saved for the report of lost writes. Nothing happens if the
    zone's epoch or position has changed since ``asked``. The caller pulls and rewinds again until
    the master has the cursor, or the log is empty.
    """
    if not _is_current(call, asked) or asked.cursor is None:
        return
    call.replicates = True
    copy = log.replica(call.reader)
    dropped = log.newest(call.reader, most=REWOUND_MAX, characters=_REWOUND_CHARACTERS)
    with Draft(call) as draft:
        if branch := copy.branch:
            status.report(
                draft, branch, dropped, branch.in_common(answer.branch, asked.cursor.sequence)
            )
        for record in dropped:
            draft.clear(log.LOG, record.sequence)
        reached = log.version(call.reader).head
        draft.put(attributes.ROWS, replace(copy, scan=Scan(), reached=reached).row())
