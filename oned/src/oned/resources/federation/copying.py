"""Stores what the master sends: rows, records and the snapshot's position in one log entry."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TypeAlias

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
from oned.model.tables.levels import Level
from oned.model.zones import Zone
from oned.resources.accounts import groups, revocations, users
from oned.resources.federation import expulsions, imported, owners, secrets, shared, status
from oned.resources.federation.shared import PARTS, Part

SURPLUS_MAX = 128
"""Rows that one page deletes. The next page continues behind them."""

REWOUND_MAX = 256
_REWOUND_CHARACTERS = 512 * 1024

Place: TypeAlias = tuple[Part, Row]
Rows: TypeAlias = dict[Place, Row | None]
"""New values of shared rows, by part and key; None deletes one."""

_SIDE_TABLES = {User: users.RESOURCE.side_table, Group: groups.RESOURCE.side_table}


def next_pull(call: Call) -> Pull | None:
    """Return the request for what this zone lacks; None unless it is a slave."""
    own = call.membership
    if own.epoch is None or not own.is_slave:
        return None
    return Pull(epoch=own.epoch, cursor=log.head(call.reader), scan=log.replica(call.reader).scan)


def _is_current(call: Call, asked: Pull) -> bool:
    """False if the answer was stored already, or the zone has changed its role since it asked."""
    return next_pull(call) == Pull(epoch=asked.epoch, cursor=asked.cursor, scan=asked.scan)


def _invalid(what: str) -> Failure:
    return internal_error(f"the master sent {what}")


def store(call: Call, asked: Pull, batch: Batch) -> None:
    """Apply a batch.

    Raises:
        Failure: it is invalid, or has secrets and this server lacks the zone's key.
    """
    if not _is_current(call, asked):
        return
    call.replicates = True
    reseal = secrets.resealing(call, batch.secrets)
    records = [_resealed(record, reseal) for record in batch.records]
    _check_order(asked, records)
    wanted: Rows = {}
    for each in (each for record in records for each in record.rows):
        part = shared.part_of(each.table, each.key[0]) if each.key else None
        if part is None or not part.fits(each.key, len(part.table.key)):
            raise _invalid(f"a row of {each.table[:64]} that is not shared")
        if each.row is not None and _key(part, each.row) != each.key:
            raise _invalid(f"a row of {each.table} under another key")
        wanted[part, each.key] = each.row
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
    for (part, key), row in wanted.items():
        if part.table is MEMBERS and row and not row[2]:
            if (before := MEMBERS.get(call.reader, *key)) and before.certificate:
                yield membership.digest(before.certificate)


def _row(row: Row, reseal: Callable[[str], str]) -> Row:
    return tuple(reseal(value) if isinstance(value, str) else value for value in row)


def _resealed(record: Record, reseal: Callable[[str], str]) -> Record:
    new = [replace(each, row=each.row and _row(each.row, reseal)) for each in record.rows]
    return replace(record, rows=tuple(new), event=record.event and reseal(record.event))


def _check_order(asked: Pull, records: list[Record]) -> None:
    if asked.cursor is None:
        if len(records) != 1:
            raise _invalid("a snapshot without its position")
    elif any(it.sequence != asked.cursor.sequence + at for at, it in enumerate(records, 1)):
        raise _invalid("records out of order")


def _key(part: Part, row: Row) -> Row:
    if not part.fits(row, len(part.table.columns)):
        raise _invalid(f"a row that does not fit {part.table.name}")
    return row[: len(part.table.key)]


def unpack(call: Call, scan: Scan, message: Batch | Surveyed) -> tuple[Rows, Scan | None]:
    """Return the rows as a message's pages have them, and the next position; None at the end."""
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
    """Render the changes. Unique values are given up first, since rows may exchange them."""
    for displaced in list(_displaced(call, wanted)):
        wanted[displaced] = None
    first = []
    then = []
    reactions = Draft(call)
    for (part, key), sent in wanted.items():
        table = part.table
        before = part.table.read(call.reader, key)
        row = sent
        if part.model is Zone and key == (call.zone_id,) and before:
            row = _own_zone(before, sent)
        if row == before:
            continue
        if row and before and part.model is User:
            revocations.follow(reactions, str(before[2]), str(row[2]))
        if row and before and _unique(part, row) == _unique(part, before):
            then.append(table.update(row, before))
            continue
        if before:
            first.append(table.delete(key))
        if row:
            then.append(table.insert(row))
        is_another = part.model in _SIDE_TABLES and row and before and row[1] != before[1]
        if before and part.model and (row is None or (is_another and key[0] not in owners.FIRST)):
            _react(reactions, part, before)
    local = [each for each in reactions.statements() if shared.part_written(each) is None]
    return [*first, *then, *local]


def _unique(part: Part, row: Row) -> Row:
    return tuple(row[part.table.columns.index(name)] for name in part.unique)


def _displaced(call: Call, wanted: Rows) -> Iterator[tuple[Part, Row]]:
    """Yield the rows that have the name of a wanted one.

    Only a snapshot leaves such rows, which it has yet to scan. It restores those that still exist.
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
    """Keep this zone's servers and STATE. Its row is never deleted, and only gives up its name."""
    own = Zone.parse(str(before[2]))
    if sent is None:
        own.name = f"zone/{own.oid}"  # No other zone can have a slash in its name.
        return own.row()
    try:
        zone = Zone.parse(str(sent[2]))
    except (ValueError, KeyError):
        raise _invalid("an unreadable zone") from None
    zone.oid = own.oid
    zone.servers = own.servers
    zone.state = own.state
    return zone.row()


def _react(draft: Draft, part: Part, deleted: Row) -> None:
    """Delete the local rows of a shared object. Its owner's objects stay."""
    assert part.model is not None
    if side_table := _SIDE_TABLES.get(part.model):
        found = part.model.parse(str(deleted[2]))
        side_table.cascade(draft, found.oid)
        DELETED.run(draft, found)


def rewind(call: Call, asked: Pull, answer: UnknownCursor) -> None:
    """Drop the newest records, and report those that the master's branch lacks.

    This is repeated until the master knows the cursor, or the log is empty.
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
        reached = log.version(call.reader).head if call.has(Level.FITNESS) else None
        draft.put(attributes.ROWS, replace(copy, scan=Scan(), reached=reached).row())
