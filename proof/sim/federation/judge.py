"""The rules of a federation. They read the zones' committed tables, and never ask a server."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from oned.model.federation import log
from oned.model.federation.log import Record
from oned.model.federation.membership import Membership, Role
from oned.model.tables.entry import Row
from oned.resources.federation import status
from oned.resources.federation.status import LostWrite
from proof.linearizability import Outcome
from proof.sim.federation.world import ZoneWorld

NAMES = {"user_pool": "name", "group_pool": "name", "acl": "userset || '/' || resource"}
"""The tables that clients change, and what identifies an object for all its life."""

_SHARED = (
    *(f"SELECT * FROM {table}" for table in (*NAMES, "vdc_pool", "federation_members")),
    "SELECT oid, name FROM zone_pool",
    "SELECT * FROM object_references WHERE relation LIKE 'GROUP/%'",
    "SELECT * FROM pool_control WHERE tablename IN ('user_pool', 'group_pool', 'acl', 'zone_pool')",
)
"""Written out here, and not taken from the source that is judged."""

EVENTS = JOIN, SNAPSHOT, HANDOVER, TAKEOVER, DEPOSED, LOST = (
    *("joins", "snapshots", "handovers", "takeovers", "deposed masters", "reported losses"),
)


@dataclass(slots=True)
class Write:
    """A client's shared write.

    Attributes:
        mark: a text that only this write puts into its row; empty if it deletes the row.
        oid: -1 while a creation is not acknowledged.
    """

    method: str
    table: str
    mark: str
    oid: int
    outcome: Outcome = Outcome.UNKNOWN

    def is_in(self, row: Row | None) -> bool:
        return self.mark in str(row) if self.mark else row is None

    def is_shown_by(self, zone: ZoneWorld) -> bool:
        found = zone.tables.rows(f"SELECT * FROM {self.table} WHERE oid = ?", (self.oid,))
        return self.is_in(found[0] if found else None)


class Judge:
    """Looks at every entry that a zone commits.

    Attributes:
        events: what the run has reached: one of ``EVENTS`` for each time.
        was_forced: an administrator has asked for a forced promotion.
    """

    def __init__(self, zones: Sequence[ZoneWorld]) -> None:
        self._zones = zones
        self.writes: list[Write] = []
        self.events: list[str] = []
        self.was_forced = False
        self._records: dict[str, Record] = {}
        self._rows_at: dict[str, list[list[Row]]] = {}
        self._names: dict[tuple[str, object], object] = {}
        self._seen = {zone: (Membership(), False) for zone in zones}
        for zone in zones:
            zone.rules.ledger.on_commit = partial(self._committed, zone)

    def _committed(self, zone: ZoneWorld, _data: bytes) -> None:
        own, tables = zone.membership, zone.tables
        is_copying = log.replica(tables).scan is not None
        self._count(zone, own, is_copying=is_copying)
        if own.epoch is None or (head := log.head(tables)) is None:
            return
        if head.hash not in self._records:
            (self._records[head.hash],) = log.between(tables, head.sequence, head.sequence)
            if own.is_slave:
                zone.rules.broken("only a master writes", f"{zone.prefix}: {head}")
            self._check_ids(zone)
        if not is_copying:
            self._compare(zone, head)

    def _count(self, zone: ZoneWorld, own: Membership, *, is_copying: bool) -> None:
        (before, was_copying), self._seen[zone] = self._seen[zone], (own, is_copying)
        if was_copying and not is_copying and own.is_slave:
            self._note(zone, SNAPSHOT)
        if own.epoch is None or own.epoch == before.epoch:
            return
        if before.epoch is None:
            if own.is_slave:
                self._note(zone, JOIN)
        elif own.role is Role.MASTER:
            self._note(zone, HANDOVER if own.epoch.handed_over_at else TAKEOVER)
        elif before.role is Role.MASTER and own.epoch.branch != before.epoch.branch:
            self._note(zone, DEPOSED)

    def _note(self, zone: ZoneWorld, event: str) -> None:
        self.events.append(event)
        zone.note(f"zone {zone.prefix} counts for {event}: {position(zone)}")

    def _check_ids(self, zone: ZoneWorld) -> None:
        for table, name in NAMES.items():
            for oid, found in zone.tables.rows(f"SELECT oid, {name} FROM {table}"):
                if (first := self._names.setdefault((table, oid), found)) != found:
                    zone.rules.broken("an ID is used once", f"{table} {oid}: {first} and {found}")

    def _compare(self, zone: ZoneWorld, head: log.Position) -> None:
        rows = [zone.tables.rows(f"{query} ORDER BY 1, 2") for query in _SHARED]
        expected = self._rows_at.setdefault(head.hash, rows)
        for query, ours, theirs in zip(_SHARED, rows, expected, strict=True):
            if differing := sorted(set(ours) ^ set(theirs)):
                zone.rules.broken(
                    "equal shared rows at equal position",
                    f"{zone.prefix} at {head.sequence}, {query}: {differing}",
                )

    def at_rest(self) -> None:
        """Check the clients' writes, once all zones are at the same position."""
        master = self._zones[0]
        reported = [it for zone in self._zones for it in status.lost_writes(zone.tables)]
        if reported and not self.was_forced:
            master.rules.broken("only a forced promotion loses writes", str(reported[0]))
        committed = b"".join(data for zone in self._zones for data in zone.rules.ledger.data)
        deleted = {
            (it.table, it.oid)
            for it in self.writes
            if not it.mark and it.outcome is not Outcome.FAILED
        }
        for write in self.writes:
            if write.outcome is Outcome.FAILED and write.mark and write.mark.encode() in committed:
                master.rules.broken("outcomes are honest", f"failed, but done: {write}")
            if write.outcome is not Outcome.OK or write.is_shown_by(master):
                continue
            if write.mark and (write.table, write.oid) in deleted:
                continue
            record = self._record_of(write)
            if record is None or not any(_covers(it, record, write) for it in reported):
                master.rules.broken("a lost write is reported", f"{write} in {record}")
            self.events.append(LOST)

    def _record_of(self, write: Write) -> Record | None:
        for record in self._records.values():
            for each in record.rows:
                if (each.table, each.key) == (write.table, (write.oid,)) and write.is_in(each.row):
                    return record
        return None


def _covers(lost: LostWrite, record: Record, write: Write) -> bool:
    if span := re.match(r"records (\d+) to (\d+)", lost.objects):
        return int(span[1]) <= record.sequence <= int(span[2])
    is_same = (lost.epoch, lost.sequence) == (record.epoch, record.sequence)
    return is_same and lost.method == write.method and f"{write.table} {write.oid}" in lost.objects


def position(zone: ZoneWorld) -> tuple[object, ...]:
    """Its epoch and master, its last record, and how far its snapshot is."""
    epoch = zone.membership.epoch
    known = epoch and (epoch.rank, epoch.branch)
    return known, log.head(zone.tables), log.replica(zone.tables).scan
