"""Brings a master that was restored from a backup up to date from its slaves.

The master surveys the slaves, which yields ``Findings``. It merges their lists of expelled zones,
takes the shared rows of the most advanced slave, and begins a new epoch as the master. An
administrator may instead *roll back* to the backup's rows. ``Rows`` maps a shared table (``Part``)
and key to the new row, or to None for a deletion.
"""

from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from oned.model import activation
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, action_error, transient
from oned.model.federation import log, membership
from oned.model.federation.log import Record, Replica, Scan, Version
from oned.model.federation.membership import MEMBERS, MemberZone, Recovery
from oned.model.federation.messages import Surveyed
from oned.model.pools import objects, xml
from oned.model.tables import attributes, counters
from oned.model.tables.entry import Row, Statement
from oned.model.zones import Zone
from oned.resources.federation import (
    copying,
    differences,
    expulsions,
    owners,
    promotion,
    rebuilds,
    recovered,
    shared,
)
from oned.resources.federation.copying import Place, Rows
from oned.resources.federation.findings import Findings
from oned.resources.federation.shared import Part

ROWS_EACH = 256
CHARACTERS_EACH = 256 * 1024
"""The limits for one Raft entry. Only its last row may exceed the limit on characters."""

LISTED_MAX = 1000


def merge_expulsions(call: Call, found: Findings, heard: Sequence[str]) -> None:
    """Store the expulsions that a survey has found.

    These are the certificate digests in ``heard``, and each member that a slave lists as gone,
    unless that slave's copy is older than this zone's. The second source covers an expulsion
    that only the member rows show.
    """
    gone = {zone for slave in found.current for zone in found.answers[slave].former_members}
    certificates = [
        member.certificate for member in membership.members(call.reader) if member.zone_id in gone
    ]
    expulsions.learn(call, [*heard, *map(membership.digest, certificates)])


def compare(call: Call, scan: Scan, answer: Surveyed) -> tuple[Rows, Scan | None]:
    """Compare the pages of shared rows in a slave's ``answer`` with this zone's. Store nothing.

    Returns:
        The rows that would change here, and the position that follows ``scan``, at which to ask for
        the next pages. The position is None after the last page.
    """
    sent, rest = copying.unpack(call, scan, answer)
    changes: Rows = {}
    for (part, key), row in sent.items():
        own = shared.without_local(part, part.table.read(call.reader, key))
        if (wanted := _wanted(call, part, own, row)) != own:
            changes[part, key] = wanted
    return changes, rest


def _wanted(call: Call, part: Part, own: Row | None, sent: Row | None) -> Row | None:
    """Return the row to store, given this zone's version ``own`` and a slave's version ``sent``.

    None means that there is no row. The slave's version wins, except for this zone's own ENDPOINT
    and member row, higher ID counters, the stored certificate of a member that has only replaced
    its key, and members that joined later or were expelled.
    """
    if part.table is counters.ROWS:
        return max(own or (), sent or ()) or None
    is_own = own is not None and own[0] == call.zone_id
    if part.table is MEMBERS:
        member = MemberZone._make(sent) if sent else None
        if member is None or is_own or not call.membership.trusts(member):
            return own
        if own and str(own[2]) in call.membership.lineage(member.certificate):
            return member._replace(certificate=str(own[2]))  # A succession vouches for the newest.
        return sent
    if part.model is not Zone or own is None:
        return sent
    if sent is None:
        return own if is_own or _is_member(call, own[0]) else None
    if not is_own:
        return sent
    zone = Zone.parse(str(sent[2]))
    zone.template.set("ENDPOINT", Zone.parse(str(own[2])).template.get("ENDPOINT"))
    return zone.row()


def _is_member(call: Call, zone_id: object) -> bool:
    return any(each.zone_id == zone_id for each in membership.members(call.reader))


def granting(call: Call, rows: Rows) -> set[Place]:
    """Return the part and key of each row that would grant rights if it were stored.

    A restore gives oneadmin a temporary password. Changing it back does not count as granting
    rights.
    """
    places = {
        (part, key)
        for (part, key), row in rows.items()
        if differences.meaning(part, part.table.read(call.reader, key), row).grants
    }
    place = rebuilds.ADMIN_PLACE
    if place in places and (admin := rebuilds.shared_admin(call.reader)):
        if not differences.meaning(place[0], admin, rows[place]).grants:
            places.remove(place)
    return places


def in_entries(rows: Rows) -> list[Rows]:
    """Split rows into batches that each fit one Raft entry. No rows give one empty batch."""
    entries: list[Rows] = [{}]
    size = 0
    for place, row in rows.items():
        if len(entries[-1]) >= ROWS_EACH or size >= CHARACTERS_EACH:
            entries.append({})
            size = 0
        entries[-1][place] = row
        size += sum(len(value) for value in row or () if isinstance(value, str))
    return entries


def surplus_records(call: Call, version: Version) -> list[Record]:
    """Return the next batch of log records to delete, so that the log can end at ``version.head``.

    These are the newest records whose sequence number is at least that of ``version.head``. The
    result is empty if the log already ends with exactly that record.
    """
    records = log.newest(call.reader, most=ROWS_EACH, characters=CHARACTERS_EACH)
    is_same = bool(records) and records[-1].position == version.head
    return (
        []
        if is_same
        else [record for record in records if record.sequence >= version.head.sequence]
    )


def take(
    call: Call, rows: Rows, version: Version, *, is_last: bool, source: int | None = None
) -> None:
    """Store one batch of ``rows`` taken from the slave ``source``, with audit records.

    ``version`` is the slave's position in the federation's log. Each call also deletes a batch of
    this zone's log records that conflict with it. This zone's copy stays marked as partial until
    ``is_last`` is set and no such record is left. Then ``version`` becomes this zone's. Nothing
    happens unless the zone is recovering.

    Raises:
        Failure: a local object would pass to another account.
    """
    if call.membership.recovery is None:
        return
    owners.check(call.reader, rows)
    call.replicates = True
    draft = Draft(call)
    statements = copying.statements(call, dict(rows))
    surplus = surplus_records(call, version)
    for record in surplus:
        draft.clear(log.LOG, record.sequence)
    if surplus or not is_last:
        copy = replace(log.replica(call.reader), is_partial=True)
    else:
        copy = Replica(version.branch, Scan())
        if log.head(call.reader) != version.head:
            marker = Record(sequence=version.head.sequence, epoch=0, hash=version.head.hash)
            statements += log.append(call.reader, [marker])
    draft.put(attributes.ROWS, copy.row())
    draft.commit(*statements, *recovered.audit_records(call, rows, source))


def finish(call: Call, found: Findings, kept: Rows | None = None) -> None:
    """End the recovery, and begin a new epoch as the master, with a new block of IDs.

    ``kept`` is given only for a rollback: it has the slave's rows that are stored nevertheless.
    Members without a zone row get a placeholder. If this is no rollback and all slaves that
    answered lag behind this zone, oneadmin gets back the password that the restore replaced.
    Nothing happens if the zone is not recovering, or its rows have changed since the survey
    ``found``.

    Raises:
        Failure: this zone must be upgraded first, its federation rows are incomplete, or no block
            of IDs is left.
    """
    if call.membership.recovery is None or log.version(call.reader) != found.own:
        return
    if found.epoch.level > membership.supported(call.reader):
        raise action_error(
            f"The federation has level {found.epoch.level}: upgrade this zone, and see"
            " 'onezone level'"
        )
    call.replicates = True
    rows = dict(kept or {})
    if kept is None and found.answers and found.source is None:  # Its slaves lag behind it.
        if admin := rebuilds.shared_admin(call.reader):
            rows[rebuilds.ADMIN_PLACE] = admin
    draft = Draft(call)
    named = _missing_zones(call, rows)
    if attributes.read(call.reader, rebuilds.ADMIN) is not None:
        draft.delete(attributes.ROWS, rebuilds.ADMIN)
    begun = promotion.branch_off(call.reader, found.epoch, call.fresh, found.last_id)
    draft.commit(*copying.statements(call, rows), *named, *begun)


def _missing_zones(call: Call, kept: Rows) -> list[Statement]:
    """Return an INSERT of a placeholder zone for each member that has no row in the zone pool.

    Such members joined after the backup. A member is skipped if ``kept`` has its zone row, or if
    the name ``zone-ID`` is taken.
    """
    listed = {key[0] for part, key in kept if part.model is Zone}
    zones = [
        Zone(oid=member.zone_id, name=f"zone-{member.zone_id}")
        for member in membership.members(call.reader)
        if member.zone_id not in listed and Zone.load(call.reader, member.zone_id) is None
    ]
    return [
        zone.insert() for zone in zones if objects.named(call.reader, Zone.KIND, zone.name) is None
    ]


def _survey(call: Call) -> Findings:
    """Return the findings of the leader's latest survey.

    Raises:
        Failure: this zone is not an active, recovering master, or has no current findings yet.
    """
    if call.membership.recovery is None:
        raise action_error("This zone is not a master that waits after a restore")
    activation.require_active(call.reader)
    findings = call.reader.observed.recovery()
    if not isinstance(findings, Findings) or log.version(call.reader) != findings.own:
        raise transient("The master is asking its slaves, try again", Code.ACTION)
    return findings


def resume(call: Call, roll_back: bool, mark: str) -> int:
    """Handle ``one.federation.resume``: let a waiting master continue, and return its ID.

    With ``roll_back``, the recovery ends now with the backup's accounts. Otherwise this stores the
    approval to take the slave's rows, without waiting for missing zones.

    Raises:
        Failure: ``mark`` is not the hash of the current findings, or a rollback is impossible.
    """
    findings = _survey(call)
    if mark != findings.mark:
        raise action_error(
            "Nothing was changed: the differences are not those that were shown. Look again",
            attribute="mark",
        )
    if not roll_back:
        state = Recovery(approved=mark, without=tuple(sorted(findings.missing)))
        with Draft(call) as draft:
            draft.put(attributes.ROWS, replace(call.membership, recovery=state).row())
    elif (master := findings.epoch.master.zone_id) != call.zone_id:
        raise action_error(f"Nothing was changed: zone {master} has been promoted since the backup")
    elif findings.own.is_partial and findings.source is not None:
        raise action_error(
            "Nothing was changed: this zone has only a part of the backup's accounts. Restore again"
        )
    else:
        finish(call, findings, _of_members(call, findings.rows))
    return call.zone_id


def _of_members(call: Call, rows: Rows) -> Rows:
    """Return the rows that even a rollback takes: member rows, and the members' zone rows.

    So the zones that have joined since the backup stay members.
    """
    new = {key: row for (part, key), row in rows.items() if part.table is MEMBERS}
    return {
        (part, key): row
        for (part, key), row in rows.items()
        if part.table is MEMBERS
        or (part.model is Zone and row and (key in new or _is_member(call, key[0])))
    }


def report(call: Call) -> str:
    """Return the latest survey's findings as XML, with at most ``LISTED_MAX`` differences.

    Changes that grant rights come first. Raises ``Failure`` unless this zone is an active,
    recovering master with current findings.
    """
    findings = _survey(call)
    master = findings.epoch.master.zone_id
    listed = sorted(
        _differences(call, findings), key=lambda change: (not change["alone"], not change["grants"])
    )
    fields = {
        "mark": findings.mark,
        "zone_id": call.zone_id,
        "master_id": master,
        "source_id": -1 if findings.source is None else findings.source,
        "partial": int(findings.newest.is_partial),
        "held": int(bool(call.membership.recovery and call.membership.recovery.is_held)),
        "count": len(listed),
        "new_accounts": sum(
            part.model in (User, Group) and part.table.read(call.reader, key) is None
            for part, key in findings.rows
        ),
    }
    missing = (
        xml.record("MISSING", {"zone_id": zone, "reason": xml.printable(reason)})
        for zone, reason in sorted(findings.missing.items())
    )
    shown = (xml.record("DIFFERENCE", change) for change in listed[:LISTED_MAX])
    return xml.record("DIFFERENCES", fields, "".join((*missing, *shown)))


def _differences(call: Call, findings: Findings) -> Iterator[dict[str, object]]:
    """Yield the report's fields for each differing row, except ID counters.

    They describe the effects of taking the row and of rolling it back, and whether it grants
    rights.
    """
    kept = _of_members(call, findings.rows)
    for (part, key), row in findings.rows.items():
        own = part.table.read(call.reader, key)
        if part.table is not counters.ROWS and (either := row or own):
            taken = differences.meaning(part, own, row)
            undone = differences.meaning(part, row, own)
            yield {
                "object": xml.printable(differences.name_of(part, either)),
                "taken": xml.printable(taken.text),
                "rolled_back": "kept" if (part, key) in kept else xml.printable(undone.text),
                "grants": int(taken.grants),
                "alone": int((part, key) in findings.alone),
            }
