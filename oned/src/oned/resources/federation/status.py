"""Reports a zone's federation status, lost writes and orphaned objects to administrators.

A *lost write* is a change of shared rows that this zone had and its new master lacks, as after a
forced promotion.
"""

from collections.abc import Sequence
from typing import NamedTuple

from msgspec import Struct

from oned.model.accounts.denials import DENIALS
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.federation import log, membership
from oned.model.federation.log import Branch, Record, SharedRow
from oned.model.federation.membership import MEMBERS, MemberZone, Role
from oned.model.federation.scopes import CLEANUPS, SHARED
from oned.model.pools.objects import MODELS
from oned.model.tables.entry import Reader
from oned.model.tables.table import Table

LISTED_MAX = 1000
_ROWS_NAMED = 8


class Status(Struct, frozen=True, kw_only=True):
    """The stored facts, which every server of the zone has.

    Attributes:
        sequence: of the last record, which clients know as FED_INDEX; -1 if there is none.
        is_copying: a snapshot is due or under way.
        is_recovering: it is a master that has yet to compare its rows with its slaves'.
        is_promoting: the zone is asking for the master's role.
        cleanups: deleted objects that the master has yet to be told of.
        denials: revocations that only this zone may know of.
    """

    role: Role
    zone_id: int
    federation: str = ""
    epoch: int = 0
    master_id: int = -1
    level: int = 0
    sequence: int = -1
    is_copying: bool = False
    is_recovering: bool = False
    is_promoting: bool = False
    promotion_error: str = ""
    members: tuple[MemberZone, ...] = ()
    cleanups: int = 0
    lost_writes: int = 0
    denials: int = 0


def sequence(reader: Reader) -> int:
    """Return the number of the last federation log record; -1 if standalone or the log is empty."""
    head = log.head(reader) if membership.read(reader).epoch else None
    return head.sequence if head else -1


def read(reader: Reader, now: int) -> Status:
    """Return the zone's federation status from its stored rows."""
    own = membership.read(reader)
    if (epoch := own.epoch) is None:
        return Status(role=own.role, zone_id=own.zone_id)
    return Status(
        role=own.role,
        zone_id=own.zone_id,
        federation=epoch.federation,
        epoch=epoch.number,
        master_id=epoch.master.zone_id,
        level=epoch.level,
        sequence=sequence(reader),
        is_copying=log.replica(reader).scan is not None,
        is_recovering=own.recovery is not None,
        is_promoting=now < own.promote_until,
        promotion_error=own.promotion_error,
        members=tuple(membership.members(reader)),
        cleanups=CLEANUPS.count(reader),
        denials=DENIALS.count(reader),
        lost_writes=LOST_WRITES.count(reader),
    )


class LostWrite(NamedTuple):
    """A shared write that this zone had, and its new master lacks. It has no values of rows.

    Attributes:
        method: empty for writes that the log no longer had.
        objects: the rows that it wrote.
    """

    branch: str
    sequence: int
    epoch: int
    time: int
    uid: int
    method: str
    objects: str


LOST_WRITES = Table("federation_lost_writes", LostWrite, key=2, shared=False)


def report(draft: Draft, branch: Branch, dropped: Sequence[Record], in_common: int) -> None:
    """Record as lost writes those ``dropped`` log records that the new master does not have.

    ``in_common`` is the sequence number of the last record that both zones have, and ``branch``
    identifies this zone's history. Records that change only member rows, or no rows, are skipped.
    If older records are lost too, but are no longer in this zone's log, one further entry gives
    their range.
    """
    for record in dropped:
        # Expulsions and keys are kept beside the rows, and each zone tells its addresses again.
        if record.sequence > in_common and any(
            change.table != MEMBERS.name for change in record.rows
        ):
            objects = [_named(change) for change in record.rows if change.table != "pool_control"]
            more = len(objects) - _ROWS_NAMED
            text = ", ".join(objects[:_ROWS_NAMED]) + (f" and {more} more" if more > 0 else "")
            lost = LostWrite(
                branch.id,
                record.sequence,
                record.epoch,
                record.time,
                record.uid,
                record.method,
                text,
            )
            draft.put(LOST_WRITES, lost)
    oldest = dropped[0]
    last_unknown = oldest.sequence - bool(oldest.rows)
    if last_unknown > in_common and log.is_oldest(draft.call.reader, oldest.sequence):
        text = f"records {in_common + 1} to {last_unknown}, which this zone's log does not have"
        draft.put(LOST_WRITES, LostWrite(branch.id, last_unknown, oldest.epoch, 0, -1, "", text))


def _named(written: SharedRow) -> str:
    """Describe a written row by its table and key, with its object's name or "(deleted)"."""
    name = f"{written.table} {'/'.join(map(str, written.key))}"
    if written.row is None:
        return f"{name} (deleted)"
    return f"{name} ({written.row[1]})" if written.table.endswith("_pool") else name


def lost_writes(reader: Reader) -> list[LostWrite]:
    """The first ``LISTED_MAX`` lost writes."""
    return LOST_WRITES.find(reader, limit=LISTED_MAX)


def dismiss_lost_writes(call: Call) -> int:
    """Delete the first ``LISTED_MAX`` lost writes from the report, and return how many they
    were.
    """
    listed = lost_writes(call.reader)
    with Draft(call) as draft:
        for write in listed:
            draft.replace(LOST_WRITES, write[:2], write, None)
    return len(listed)


class Orphan(NamedTuple):
    """A local object whose owner or group is gone."""

    kind: str
    oid: int
    uid: int
    gid: int


def orphans(reader: Reader) -> list[Orphan]:
    """Return the first ``LISTED_MAX`` orphans. Use this only in a call that does not write."""
    orphaned: list[Orphan] = []
    for kind in (
        MODELS[object_type].KIND for object_type in sorted(MODELS) if object_type not in SHARED
    ):
        sql = (
            f"SELECT oid, uid, gid FROM {kind.live_rows} AND (uid NOT IN (SELECT oid FROM"  # noqa: S608
            " user_pool) OR gid NOT IN (SELECT oid FROM group_pool)) ORDER BY oid LIMIT ?"
        )
        listed = reader.rows(sql, (LISTED_MAX - len(orphaned),))
        orphaned += [Orphan(kind.word, *(int(value or 0) for value in row)) for row in listed]
    return orphaned
