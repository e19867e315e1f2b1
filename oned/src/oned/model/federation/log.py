"""The federation's log: each change of shared rows, as values.

The master appends a record in the entry that makes the change, and a slave in the entry that
copies it. So the last record is a slave's cursor, and a promoted slave has the log to serve.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from typing import NamedTuple

import msgspec
from msgspec import UNSET, Struct, UnsetType

from oned.model.federation.membership import LEVEL, Epoch
from oned.model.tables import attributes, rows
from oned.model.tables.entry import Reader, Row, Statement
from oned.model.tables.table import Table

RECORDS_MAX = 10_000
CHARACTERS_MAX = 64 * 2**20
"""The log keeps no more. A slave that is further behind gets a snapshot."""

_TRIMMED_MAX = 64
"""Old records that one entry deletes, beyond the number that it adds."""


class SharedRow(Struct, frozen=True, array_like=True):
    """The new value of a shared row; None if it is deleted."""

    table: str
    key: Row
    row: Row | None


class Position(Struct, frozen=True):
    """Identifies a record. The hash covers all records before it."""

    sequence: int
    hash: str


class Record(Struct, frozen=True, kw_only=True):
    """One change. The first record of a branch, or after a snapshot, has no rows.

    Attributes:
        event: describes the API call, for the hooks of every zone. Such a record may have no rows.
    """

    sequence: int
    epoch: int
    hash: str
    time: int = 0
    uid: int = 0
    method: str = ""
    rows: tuple[SharedRow, ...] = ()
    event: str | UnsetType = UNSET

    @property
    def position(self) -> Position:
        return Position(self.sequence, self.hash)


class Stored(NamedTuple):
    """A record's row. ``total`` adds up the lengths of ``body`` so far."""

    sequence: int
    hash: str
    total: int
    body: str


LOG = Table("federation_log", Stored, level=LEVEL, shared=False)

_COLUMNS = "SELECT sequence, hash, total FROM federation_log"
_HEAD = rows.search(LOG.name, f"{_COLUMNS} ORDER BY sequence DESC LIMIT 1")
_AT = rows.loose(LOG.name, f"{_COLUMNS} WHERE sequence = ?")
_FROM = rows.loose(LOG.name, f"{_COLUMNS} WHERE sequence >= ? ORDER BY sequence LIMIT ?")
_BODIES = rows.loose(
    LOG.name, "SELECT body FROM federation_log WHERE sequence BETWEEN ? AND ? ORDER BY sequence"
)
_DECODER = msgspec.json.Decoder(Record)


class Branch(Struct, frozen=True):
    """A history of the shared rows. A forced promotion or a restore of the master begins one.

    Attributes:
        ancestors: the ID of each earlier branch, and the last of its records that this one has.
    """

    id: str
    ancestors: tuple[tuple[str, int], ...] = ()

    @property
    def start(self) -> int:
        """Its first record. A slave whose cursor is older needs a snapshot."""
        return self.ancestors[-1][1] + 1 if self.ancestors else 0

    def in_common(self, other: Branch, head: int) -> int:
        """Return the last of this branch's records, up to ``head``, that ``other`` has too."""
        theirs = dict([*other.ancestors, (other.id, head)])
        ours = (*self.ancestors, (self.id, head))
        return max((min(last, theirs[it], head) for it, last in ours if it in theirs), default=0)


class Scan(Struct, frozen=True):
    """How far a snapshot is: the number of a shared part, and the last key that was copied."""

    part: int = 0
    after: Row = ()


class Replica(Struct, frozen=True, omit_defaults=True):
    """What this zone's shared rows are a copy of.

    Attributes:
        branch: None until the first page of a new slave's snapshot.
        scan: None unless a snapshot is due or under way.
        is_partial: some pages have been copied, so the rows are not those of one moment.
        reached: the last record in the rows, if the log has dropped it for a snapshot.
    """

    branch: Branch | None = None
    scan: Scan | None = None
    is_partial: bool = False
    reached: Position | None = None

    def row(self) -> attributes.Attribute:
        return attributes.Attribute(REPLICA, msgspec.json.encode(self).decode())


REPLICA = "ONED_FEDERATION_REPLICA"
"""Its row in ``system_attributes``."""


def replica(reader: Reader) -> Replica:
    return msgspec.json.decode(attributes.read(reader, REPLICA) or "{}", type=Replica)


class Version(Struct, frozen=True):
    """How new a zone's shared rows are. The log may have dropped the record ``head``."""

    branch: Branch | None
    head: Position
    is_partial: bool

    def rank(self, epoch: Epoch) -> tuple[bool, int, int]:
        """Order versions. The newest epoch's branch wins, and each begins later than its parent."""
        if self.branch is None:
            return False, -1, -1
        return self.branch.id == epoch.branch, self.branch.start, self.head.sequence


def version(reader: Reader) -> Version:
    copy = replica(reader)
    last = head(reader) or Position(0, "")
    reached = copy.reached if copy.reached and copy.reached.sequence > last.sequence else last
    return Version(copy.branch, reached, copy.is_partial)


def head(reader: Reader) -> Position | None:
    """The last record. A decision that reads it waits for all shared changes in flight."""
    found = reader.rows(*_HEAD())
    return Position(_number(found[0][0]), str(found[0][1])) if found else None


def has(reader: Reader, position: Position) -> bool:
    return any(found[1] == position.hash for found in reader.rows(*_AT(position.sequence)))


def after(reader: Reader, sequence: int, *, most: int, characters: int) -> list[Record] | None:
    """Return the next records, at least one if there are any. None if the first one is gone."""
    found = reader.rows(*_FROM(sequence, most + 1))
    if not found or found[0][0] != sequence:
        return None
    limit = _number(found[0][2]) + characters
    count = max(sum(_number(total) <= limit for _, _, total in found[1:]), min(len(found) - 1, 1))
    records = between(reader, sequence + 1, sequence + count)
    return records if len(records) == count else None


def between(reader: Reader, first: int, last: int) -> list[Record]:
    return [_DECODER.decode(str(body)) for (body,) in reader.rows(*_BODIES(first, last))]


def newest(reader: Reader, *, most: int, characters: int) -> list[Record]:
    """Return the last records in order, at least one unless the log is empty."""
    if (last := head(reader)) is None:
        return []
    found = reader.rows(*_FROM(last.sequence - most + 1, most))
    limit = _number(found[-1][2]) - characters
    first = next(_number(sequence) for sequence, _, total in found if _number(total) >= limit)
    return between(reader, first, last.sequence)


def is_oldest(reader: Reader, sequence: int) -> bool:
    return not reader.rows(*_AT(sequence - 1))


def following(last: Position | None, draft: Record, salt: str = "") -> Record:
    """Give a record its place after ``last``."""
    before = last or Position(0, "")
    digest = hashlib.sha256(msgspec.json.encode((before, salt, draft))).hexdigest()[:32]
    return msgspec.structs.replace(draft, sequence=before.sequence + 1, hash=digest)


def append(reader: Reader, records: Sequence[Record]) -> list[Statement]:
    """Store records after the last one, and delete the oldest beyond the log's limits."""
    total = sum(_number(found[2]) for found in reader.rows(*_HEAD()))
    statements = []
    for record in records:
        body = msgspec.json.encode(record).decode()
        total += len(body)
        statements.append(LOG.insert(Stored(record.sequence, record.hash, total, body)))
    if records:
        too_old = records[-1].sequence - RECORDS_MAX
        statements += [
            LOG.delete((sequence,))
            for sequence, _, so_far in reader.rows(*_FROM(0, len(records) + _TRIMMED_MAX))
            if _number(sequence) <= too_old or _number(so_far) <= total - CHARACTERS_MAX
        ]
    return statements


def _number(value: object) -> int:
    assert isinstance(value, int)
    return value
