"""The rules of a federation. They read the zones' committed tables, and never ask a server."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial
from itertools import permutations

from oned.model.federation import log
from oned.model.federation.log import Record
from oned.model.federation.membership import Membership, Role
from oned.model.tables.entry import Row
from oned.resources.federation import status
from oned.resources.federation.status import LostWrite
from proof.linearizability import Outcome
from proof.sim.federation.history import History, Step
from proof.sim.federation.rights import Accounts, Certificates, Owners, certificate_of, logins
from proof.sim.federation.world import Sites, ZoneWorld

NAMES = {"user_pool": "name", "group_pool": "name", "acl": "userset || '/' || resource"}
"""The tables that clients change, and what identifies an object for all its life."""

_SHARED = (
    *(f"SELECT * FROM {table}" for table in (*NAMES, "vdc_pool", "federation_members")),
    "SELECT oid, name FROM zone_pool",
    "SELECT * FROM object_references WHERE relation LIKE 'GROUP/%'",
    "SELECT * FROM pool_control WHERE tablename IN ('user_pool', 'group_pool', 'acl', 'zone_pool')",
)
"""Written out here, and not taken from the source that is judged."""

JOIN, SNAPSHOT, HANDOVER, TAKEOVER = "joins", "snapshots", "handovers", "takeovers"
DEPOSED, LOST, REVOKED, RECOVERY = (
    "deposed masters",
    "reported losses",
    "revoked tokens",
    "recoveries",
)
RESUMED, ROLLED_BACK, REJOINED, CHOWNED = "resumes", "rollbacks", "rejoins", "chowns"
SUCCEEDED = "promoted standbys"
EVENTS = (
    *(JOIN, SNAPSHOT, HANDOVER, TAKEOVER, DEPOSED, LOST, REVOKED, RECOVERY),
    *(RESUMED, ROLLED_BACK, REJOINED, CHOWNED, SUCCEEDED),
)


@dataclass(slots=True)
class Write:
    """A client's shared write.

    Attributes:
        mark: a text that only this write puts into its row; empty if it deletes the row.
        oid: -1 while a creation is not acknowledged.
        is_local: the zone may have stood alone, so that no other one gets the write.
    """

    method: str
    table: str
    mark: str
    oid: int
    outcome: Outcome = Outcome.UNKNOWN
    is_local: bool = False

    def is_in(self, row: Row | None) -> bool:
        return self.mark in str(row) if self.mark else row is None

    def is_shown_by(self, zone: ZoneWorld) -> bool:
        found = zone.tables.rows(f"SELECT * FROM {self.table} WHERE oid = ?", (self.oid,))
        return self.is_in(found[0] if found else None)


class Judge:
    """Looks at every entry that a zone commits.

    Attributes:
        events: what the run has reached: one of ``EVENTS`` for each time.
        may_lose: an administrator has forced a promotion, or has restored or joined a zone again.
        joined_at: the first entry after which a zone had a certificate.
    """

    def __init__(self, sites: Sites) -> None:
        self._sites = sites
        self.writes: list[Write] = []
        self.events: list[str] = []
        self.may_lose = False
        self.joined_at: dict[ZoneWorld, int] = {}
        self.history, self.accounts = History(), Accounts()
        self.certificates, self.owners = Certificates(), Owners()
        sites.route.on_trust = self.certificates.accepted
        self._rows_at: dict[str, list[list[Row]]] = {}
        self._names: dict[tuple[str, object], tuple[object, Step]] = {}
        self._seen: dict[ZoneWorld, tuple[Membership, bool]] = {}

    def watch(self, zone: ZoneWorld) -> None:
        self._seen[zone] = zone.membership, False
        zone.rules.ledger.on_commit = partial(self._committed, zone)
        self._committed(zone, b"first")

    def _committed(self, zone: ZoneWorld, data: bytes) -> None:
        if not data:
            return
        own, way = zone.membership, self.history.ways[zone]
        is_copying = log.replica(zone.tables).scan is not None
        before, _ = self._seen[zone]
        if own.credentials:
            self.joined_at.setdefault(zone, zone.rules.ledger.last_committed)
        if before.credentials and _has_left_or_joined(before, own):
            way.is_behind = way.was_out = self.may_lose = True
            self.certificates.forget(zone)
        self._count(zone, own, is_copying=is_copying)
        is_settled = bool(own.epoch) and not (is_copying or own.recovery) and zone.is_active
        new = self.history.follow(zone, is_settled=is_settled)
        if new:
            self._check_ids(zone, new)
        if own.epoch and not is_copying and way.step:
            self._compare(zone, way.step.record)
        if self.accounts.check(zone, may_go_back=way.is_behind):
            self.events.append(REVOKED)
        self.certificates.check(zone, may_go_back=way.is_behind)
        self.certificates.check_recovery(zone, self.members)
        self.owners.check(zone)
        way.is_behind &= not is_settled

    def _count(self, zone: ZoneWorld, own: Membership, *, is_copying: bool) -> None:
        (before, was_copying), self._seen[zone] = self._seen[zone], (own, is_copying)
        if not zone.is_active:
            return
        if was_copying and not is_copying and own.is_slave:
            self.note(zone, SNAPSHOT)
        if own.epoch is None or (before.epoch and own.epoch.rank == before.epoch.rank):
            return
        if before.epoch is None:
            if own.is_slave:
                self.note(zone, JOIN)
        elif own.role is Role.MASTER and before.recovery:
            self.note(zone, RECOVERY)
        elif own.role is Role.MASTER:
            self.note(zone, HANDOVER if own.epoch.handed_over_at else TAKEOVER)
        elif before.role is Role.MASTER and own.epoch.branch != before.epoch.branch:
            self.note(zone, DEPOSED)

    def note(self, zone: ZoneWorld, event: str) -> None:
        self.events.append(event)
        zone.note(f"zone {zone} counts for {event}: {position(zone)}")

    def _check_ids(self, zone: ZoneWorld, step: Step) -> None:
        for table, name in NAMES.items():
            for oid, found in zone.tables.rows(f"SELECT oid, {name} FROM {table}"):
                first, since = self._names.setdefault((table, oid), (found, step))
                if first != found and not _may_reuse_ids(step, since):
                    zone.rules.broken("an ID is used once", f"{table} {oid}: {first} and {found}")

    def _compare(self, zone: ZoneWorld, head: Record) -> None:
        rows = [zone.tables.rows(f"{query} ORDER BY 1, 2") for query in _SHARED]
        expected = self._rows_at.setdefault(head.hash, rows)
        for query, ours, theirs in zip(_SHARED, rows, expected, strict=True):
            if differing := sorted(set(ours) ^ set(theirs)):
                zone.rules.broken(
                    "equal shared rows at equal position",
                    f"{zone} at {head.sequence}, {query}: {differing}",
                )

    def members(self) -> list[ZoneWorld]:
        """The zones that have neither left nor been expelled.

        A zone that is expelled itself expels nobody. If two expel each other, the newer epoch wins.
        """
        revoked = self.certificates.revoked
        zones = [it for it in self._sites.zones if it.branch]
        against = {it: {by for by in zones if certificate_of(it) in revoked[by]} for it in zones}
        kept: list[ZoneWorld] = []
        for zone in sorted(zones, key=lambda it: (not against[it], rank(it)), reverse=True):
            if not any(it in against[zone] or zone in against[it] for it in (*kept, zone)):
                kept.append(zone)
        return kept

    def is_stranded(self, zone: ZoneWorld, master: ZoneWorld) -> bool:
        """Whether one of the two has missed the other's join, because it went back in time.

        Or they have both moved, and the zone knows no member that is still at its address.
        """
        trusted = self.certificates.trusted

        def knows(other: ZoneWorld) -> bool:
            return certificate_of(zone) in trusted[other] and certificate_of(other) in trusted[zone]

        others = [it for it in self.members() if it is not zone]
        if (
            zone.has_moved
            and master.has_moved
            and all(it.has_moved or not knows(it) for it in others)
        ):
            return position(zone) != position(master)
        return self.may_lose and not knows(master)

    def differing_rights(self, zones: Sequence[ZoneWorld]) -> str:
        """Name a certificate or a login that one of these zones refuses, and another accepts."""
        known = self.certificates
        for one, other in permutations(zones, 2):
            if found := known.trusted[one] & known.revoked[other] or logins(one) - logins(other):
                return f"{one} accepts {min(found)}, unlike {other}"
        for old in set(self.history.replaced) & set(self._sites.alive):
            is_trusted = any(certificate_of(old) in known.trusted[it] for it in zones)
            if is_trusted and self._sites.zones[old.place] in zones:
                return "a zone that a standby has replaced is still trusted"
        return ""

    def at_rest(self) -> None:
        """Check the clients' writes, once all zones are at the same position."""
        master, broken = self._sites.zones[0], self._sites.worlds[0].rules.broken
        reported = [it for zone in self._sites.zones for it in status.lost_writes(zone.tables)]
        if reported and not self.may_lose:
            broken("only an administrator loses writes", str(reported[0]))
        committed = b"".join(data for zone in self._sites.worlds for data in zone.rules.ledger.data)
        deleted = {
            (it.table, it.oid)
            for it in self.writes
            if not it.mark and it.outcome is not Outcome.FAILED
        }
        for write in self.writes:
            if write.outcome is Outcome.FAILED and write.mark and write.mark.encode() in committed:
                broken("outcomes are honest", f"failed, but done: {write}")
            if write.outcome is not Outcome.OK or write.is_local or write.is_shown_by(master):
                continue
            if write.mark and (write.table, write.oid) in deleted:
                continue
            if (step := self._step_of(write)) is None:
                broken("a lost write is reported", f"{write} is in no record")
            elif any(_covers(it, step.record, write) for it in reported):
                self.events.append(LOST)
            elif any(self._has_stayed(it) for it in step.holders):
                broken("a lost write is reported", f"{write} in {step.record}")

    def _has_stayed(self, zone: ZoneWorld) -> bool:
        return zone in self._sites.zones and not self.history.ways[zone].was_out

    def _step_of(self, write: Write) -> Step | None:
        for step in self.history.steps.values():
            for each in step.record.rows:
                if (each.table, each.key) == (write.table, (write.oid,)) and write.is_in(each.row):
                    return step
        return None


def _has_left_or_joined(before: Membership, after: Membership) -> bool:
    if not (before.epoch and after.epoch and after.credentials):
        return bool(before.epoch) != bool(after.epoch)
    is_signed = any(it.certificate == after.credentials.certificate for it in after.successions)
    return after.credentials != before.credentials and not is_signed


def _may_reuse_ids(one: Step, other: Step) -> bool:
    """Whether a zone has written on one of two branches that knew nothing of its own later IDs."""
    writers = {it.writer for it in set(one.back_to()) ^ set(other.back_to())}
    return any(it.has_forgotten for it in writers)


def rank(zone: ZoneWorld) -> tuple[int, ...]:
    epoch = zone.membership.epoch
    return epoch.rank if epoch else ()


def _covers(lost: LostWrite, record: Record, write: Write) -> bool:
    if span := re.match(r"records (\d+) to (\d+)", lost.objects):
        return int(span[1]) <= record.sequence <= int(span[2])
    is_same = (lost.epoch, lost.sequence) == (record.epoch, record.sequence)
    return is_same and lost.method == write.method and f"{write.table} {write.oid}" in lost.objects


def position(zone: ZoneWorld) -> tuple[object, ...]:
    """Its epoch and master, its last record, and how far its snapshot is."""
    epoch = zone.membership.epoch
    known = epoch and (epoch.rank, epoch.branch, epoch.level)
    return known, log.head(zone.tables), log.replica(zone.tables).scan
