"""The decisions of a recovering master: it merges expulsions, takes rows, and begins an epoch."""

from __future__ import annotations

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
"""One entry takes so much, unless a single row is larger."""

LISTED_MAX = 1000


def merge_expulsions(call: Call, found: Findings, heard: Sequence[str]) -> None:
    """Add what other zones know. Below level 2, only their rows tell of an expulsion."""
    out = {zone for each in found.current for zone in found.answers[each].former_members}
    certificates = [it.certificate for it in membership.members(call.reader) if it.zone_id in out]
    expulsions.learn(call, [*heard, *map(membership.digest, certificates)])


def compare(call: Call, scan: Scan, answer: Surveyed) -> tuple[Rows, Scan | None]:
    """Return the rows of a slave's pages that this zone may want, and where they end."""
    sent, rest = copying.unpack(call, scan, answer)
    found: Rows = {}
    for (part, key), row in sent.items():
        own = shared.without_local(part, part.table.read(call.reader, key))
        if (wanted := _wanted(call, part, own, row)) != own:
            found[part, key] = wanted
    return found, rest


def _wanted(call: Call, part: Part, own: Row | None, sent: Row | None) -> Row | None:
    """Keep what this zone knows better: its own ENDPOINT and key, used IDs, and later members."""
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
    """Select the rows that grant rights. Undoing the password of a rebuild grants none."""
    found = {
        (part, key)
        for (part, key), row in rows.items()
        if differences.meaning(part, part.table.read(call.reader, key), row).grants
    }
    place = rebuilds.ADMIN_PLACE
    if place in found and (admin := rebuilds.shared_admin(call.reader)):
        if not differences.meaning(place[0], admin, rows[place]).grants:
            found.remove(place)
    return found


def in_entries(rows: Rows) -> list[Rows]:
    """Divide rows into at least one entry's worth."""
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
    """Return the last records, as far as they are in the way of a slave's ``version``."""
    found = log.newest(call.reader, most=ROWS_EACH, characters=CHARACTERS_EACH)
    is_same = bool(found) and found[-1].position == version.head
    return [] if is_same else [it for it in found if it.sequence >= version.head.sequence]


def take(
    call: Call, rows: Rows, version: Version, *, is_last: bool, source: int | None = None
) -> None:
    """Store a slave's rows, and with the last of them its position, if the log has room for it."""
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
    """Begin an epoch with this zone's rows, and those that are ``kept``."""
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
    """List the members of which only a later copy of this zone knows."""
    listed = {key[0] for part, key in kept if part.model is Zone}
    zones = [
        Zone(oid=it.zone_id, name=f"zone-{it.zone_id}")
        for it in membership.members(call.reader)
        if it.zone_id not in listed and Zone.load(call.reader, it.zone_id) is None
    ]
    return [it.insert() for it in zones if objects.named(call.reader, Zone.KIND, it.name) is None]


def _survey(call: Call) -> Findings:
    if call.membership.recovery is None:
        raise action_error("This zone is not a master that waits after a restore")
    activation.require_active(call.reader)
    found = call.reader.observed.recovery()
    if not isinstance(found, Findings) or log.version(call.reader) != found.own:
        raise transient("The master is asking its slaves, try again", Code.ACTION)
    return found


def resume(call: Call, roll_back: bool, mark: str) -> int:
    """Go on as an administrator says, who has seen the differences with this mark."""
    found = _survey(call)
    if mark != found.mark:
        raise action_error(
            "Nothing was changed: the differences are not those that were shown. Look again",
            attribute="mark",
        )
    if not roll_back:
        state = Recovery(approved=mark, without=tuple(sorted(found.missing)))
        with Draft(call) as draft:
            draft.put(attributes.ROWS, replace(call.membership, recovery=state).row())
    elif (master := found.epoch.master.zone_id) != call.zone_id:
        raise action_error(f"Nothing was changed: zone {master} has been promoted since the backup")
    elif found.own.is_partial and found.source is not None:
        raise action_error(
            "Nothing was changed: this zone has only a part of the backup's accounts. Restore again"
        )
    else:
        finish(call, found, _of_members(call, found.rows))
    return call.zone_id


def _of_members(call: Call, rows: Rows) -> Rows:
    """Select what a rollback keeps: the zones that have joined since."""
    new = {key: row for (part, key), row in rows.items() if part.table is MEMBERS}
    return {
        (part, key): row
        for (part, key), row in rows.items()
        if part.table is MEMBERS
        or (part.model is Zone and row and (key in new or _is_member(call, key[0])))
    }


def report(call: Call) -> str:
    """Describe the survey as XML. Changes that grant rights come first."""
    found = _survey(call)
    master = found.epoch.master.zone_id
    listed = sorted(_differences(call, found), key=lambda it: (not it["alone"], not it["grants"]))
    fields = {
        "mark": found.mark,
        "zone_id": call.zone_id,
        "master_id": master,
        "source_id": -1 if found.source is None else found.source,
        "partial": int(found.newest.is_partial),
        "held": int(bool(call.membership.recovery and call.membership.recovery.is_held)),
        "count": len(listed),
        "new_accounts": sum(
            part.model in (User, Group) and part.table.read(call.reader, key) is None
            for part, key in found.rows
        ),
    }
    missing = (
        xml.record("MISSING", {"zone_id": zone, "reason": xml.printable(reason)})
        for zone, reason in sorted(found.missing.items())
    )
    shown = (xml.record("DIFFERENCE", each) for each in listed[:LISTED_MAX])
    return xml.record("DIFFERENCES", fields, "".join((*missing, *shown)))


def _differences(call: Call, found: Findings) -> Iterator[dict[str, object]]:
    kept = _of_members(call, found.rows)
    for (part, key), row in found.rows.items():
        own = part.table.read(call.reader, key)
        if part.table is not counters.ROWS and (either := row or own):
            taken = differences.meaning(part, own, row)
            undone = differences.meaning(part, row, own)
            yield {
                "object": xml.printable(differences.name_of(part, either)),
                "taken": xml.printable(taken.text),
                "rolled_back": "kept" if (part, key) in kept else xml.printable(undone.text),
                "grants": int(taken.grants),
                "alone": int((part, key) in found.alone),
            }
