"""Reads and writes the federation's log, whose records hold the new values of shared rows.

The master appends a record in the Raft entry that makes the change, and a slave in the entry that
copies it. So the last record, the *head*, is a slave's replication cursor, and a promoted slave can
serve the log. A slave that cannot continue from its cursor copies a snapshot of all shared rows,
page by page.
"""

import hashlib
from collections.abc import Sequence
from typing import NamedTuple

import msgspec
from msgspec import UNSET, Struct, UnsetType

from oned.model.federation import membership
from oned.model.federation.membership import Epoch
from oned.model.tables import attributes, rows
from oned.model.tables.entry import Reader, Row, Statement
from oned.model.tables.table import Table

RECORDS_MAX = 10_000
CHARACTERS_MAX = 64 * 2**20
"""The log's size limits. A slave that is further behind gets a snapshot."""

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


LOG = Table("federation_log", Stored, shared=False)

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
        """The sequence number at which this branch forked from its parent, or 0 if it has none.

        The record with this number is the branch's first. A slave with an older cursor needs a
        snapshot.
        """
        return self.ancestors[-1][1] + 1 if self.ancestors else 0

    def in_common(self, other: Branch, head: int) -> int:
        """Return the sequence number of the last record, up to ``head``, that both branches have.

        The result is 0 if the branches are unrelated.
        """
        theirs = dict([*other.ancestors, (other.id, head)])
        ours = (*self.ancestors, (self.id, head))
        return max(
            (min(last, theirs[branch_id], head) for branch_id, last in ours if branch_id in theirs),
            default=0,
        )


class Scan(Struct, frozen=True):
    """A snapshot's progress: an index into ``shared.PARTS``, and the last key copied there."""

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
        """Encode this state as its row of ``system_attributes``."""
        return attributes.Attribute(REPLICA, msgspec.json.encode(self).decode())


REPLICA = "ONED_FEDERATION_REPLICA"
"""The name of the ``Replica``'s row in ``system_attributes``."""


def replica(reader: Reader) -> Replica:
    """Read the state of this zone's copy of the shared rows, or the default if none is stored."""
    return msgspec.json.decode(attributes.read(reader, REPLICA) or "{}", type=Replica)


def is_catching_up(reader: Reader) -> bool:
    """Return True while other zones of a federation may have accounts that this one lacks.

    That is so in a restored master until it resumes, and in a slave until its snapshot is complete.
    """
    own = membership.read(reader)
    return own.recovery is not None or (own.is_slave and replica(reader).scan is not None)


class Version(Struct, frozen=True):
    """How new a zone's shared rows are. The log may have dropped the record ``head``."""

    branch: Branch | None
    head: Position
    is_partial: bool

    def rank(self, epoch: Epoch) -> tuple[bool, int, int]:
        """Return a sort key for copies of the shared rows, which is higher for a newer copy.

        The key compares, in this order: whether the copy is on the branch of ``epoch``; where its
        branch starts, which is always later than the parent branch; and the sequence number of its
        last record. A copy without a branch ranks lowest.
        """
        if self.branch is None:
            return False, -1, -1
        return self.branch.id == epoch.branch, self.branch.start, self.head.sequence


def version(reader: Reader) -> Version:
    """Return the branch and last log position of this zone's shared rows.

    The result also says whether the rows are partial, which means that a snapshot is half copied.
    """
    copy = replica(reader)
    last = head(reader) or Position(0, "")
    reached = copy.reached if copy.reached and copy.reached.sequence > last.sequence else last
    return Version(copy.branch, reached, copy.is_partial)


def head(reader: Reader) -> Position | None:
    """Return the position of the last record, or None if the log is empty.

    A transaction that calls this waits for all shared changes in flight.
    """
    last_rows = reader.rows(*_HEAD())
    return Position(_number(last_rows[0][0]), str(last_rows[0][1])) if last_rows else None


def has(reader: Reader, position: Position) -> bool:
    """Return True if the log has a record with this sequence number and hash."""
    return any(row[1] == position.hash for row in reader.rows(*_AT(position.sequence)))


def after(reader: Reader, sequence: int, *, most: int, characters: int) -> list[Record] | None:
    """Return the records that follow ``sequence``, limited in number and total length.

    The next record is returned even if it exceeds ``characters``. The result is None if the log
    lacks the record ``sequence``, or has a gap after it.
    """
    headers = reader.rows(*_FROM(sequence, most + 1))
    if not headers or headers[0][0] != sequence:
        return None
    limit = _number(headers[0][2]) + characters
    count = max(
        sum(_number(total) <= limit for _, _, total in headers[1:]), min(len(headers) - 1, 1)
    )
    records = between(reader, sequence + 1, sequence + count)
    return records if len(records) == count else None


def between(reader: Reader, first: int, last: int) -> list[Record]:
    """Return the stored records with the sequence numbers ``first`` to ``last``, inclusive."""
    return [_DECODER.decode(str(body)) for (body,) in reader.rows(*_BODIES(first, last))]


def newest(reader: Reader, *, most: int, characters: int) -> list[Record]:
    """Return the last records, oldest first, and at least one unless the log is empty.

    There are at most ``most``, and their length exceeds ``characters`` by at most one record.
    """
    if (last := head(reader)) is None:
        return []
    headers = reader.rows(*_FROM(last.sequence - most + 1, most))
    limit = _number(headers[-1][2]) - characters
    first = next(_number(sequence) for sequence, _, total in headers if _number(total) >= limit)
    return between(reader, first, last.sequence)


def is_oldest(reader: Reader, sequence: int) -> bool:
    """Return True if the log has no record directly before ``sequence``."""
    return not reader.rows(*_AT(sequence - 1))


def following(last: Position | None, draft: Record, salt: str = "") -> Record:
    """Return a copy of the record ``draft``, numbered and hashed as the successor of ``last``.

    The hash covers ``last``, ``salt`` and the record. ``last`` is None for an empty log.
    """
    before = last or Position(0, "")
    digest = hashlib.sha256(msgspec.json.encode((before, salt, draft))).hexdigest()[:32]
    return msgspec.structs.replace(draft, sequence=before.sequence + 1, hash=digest)


def append(reader: Reader, records: Sequence[Record]) -> list[Statement]:
    """Return the statements that append records, and delete the oldest beyond the log's limits.

    One call deletes at most ``_TRIMMED_MAX`` more records than it appends.
    """
    total = sum(_number(row[2]) for row in reader.rows(*_HEAD()))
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
    """Assert that a column's value is an integer, and return it."""
    assert isinstance(value, int)
    return value
