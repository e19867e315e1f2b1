"""Becoming a master, joining and leaving. These decisions check no rights."""

from __future__ import annotations

import hashlib
import hmac
from collections.abc import Iterator, Sequence

from msgspec.structs import replace

from oned.config.kinds import Endpoint, HostPort
from oned.fitness.clocks import is_future
from oned.model import activation
from oned.model.access.callers import USERS_GROUP
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.data_migrations import PROGRESS
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, action_error, transient
from oned.model.common import sealing
from oned.model.federation import log, membership
from oned.model.federation.log import Branch, Record, Replica, Scan
from oned.model.federation.membership import (
    INVITATIONS,
    MEMBERS,
    ZONES_MAX,
    Credentials,
    Epoch,
    Invitation,
    Membership,
    MemberZone,
    Role,
)
from oned.model.federation.messages import Admission, Applicant
from oned.model.pools import names, objects
from oned.model.tables import attributes, rows
from oned.model.zones import Zone
from oned.resources.accounts.acls import FIRST_RULES
from oned.resources.accounts.vdcs.grants import GRANTS
from oned.resources.accounts.vdcs.model import DEFAULT, Vdc
from oned.resources.federation import expulsions, imported, upkeep
from oned.resources.federation.promotion import require_slave
from oned.resources.markets.federation import adopt_orders
from oned.resources.markets.model import App, Marketplace

TOKEN_SECONDS_MAX = 7 * 86400
INVITATIONS_MAX = 64
ADDRESSES_MAX = 16
_CERTIFICATE_MAX = 8192
_LISTED_MAX = 10
"""Conflicting objects that are named, of each kind."""

_LAST_OF_FIRST = ((User, 1), (Group, 1), (Vdc, DEFAULT), (Marketplace, 0), (App, -1), (Zone, -1))


def _begin(draft: Draft, credentials: Credentials, addresses: Sequence[str]) -> None:
    """Commit ``draft`` with the first epoch."""
    call = draft.call
    _require_ready(call)
    level = membership.supported(call.reader)
    own = MemberZone(call.zone_id, 0, credentials.certificate, joined_addresses(addresses), level)
    digits = _hash(f"federation {call.fresh}")  # The call may use its digits for a secret too.
    uuid = "-".join((digits[:8], digits[8:12], digits[12:16], digits[16:20], digits[20:32]))
    branch = Branch(digits[32:48])
    epoch = Epoch(federation=uuid, number=1, promotions=0, master=own, branch=branch.id)
    draft.put(MEMBERS, own)
    adopt_orders(draft)
    _store(draft, Membership(zone_id=call.zone_id, epoch=epoch, credentials=credentials))
    draft.put(attributes.ROWS, Replica(branch).row())
    first = log.following(log.head(call.reader), Record(sequence=0, epoch=1, hash=""), branch.id)
    draft.commit(*log.append(call.reader, [first]))


def _store(draft: Draft, new: Membership) -> None:
    draft.call.replicates = True
    draft.put(attributes.ROWS, new.row())
    draft.put(attributes.ROWS, sealing.key_mark(sealing.zones_key(draft.call)))


def _require_ready(call: Call) -> None:
    call.require(membership.LEVEL, "Federation")
    activation.require_active(call.reader)
    if epoch := call.membership.epoch:
        raise action_error(
            f"This zone is already the {call.membership.role} of federation {epoch.federation}"
            if not call.membership.is_slave
            else f"This zone is already a slave of zone {epoch.master.zone_id}"
        )
    if unfinished := PROGRESS.find(call.reader, limit=1):
        raise transient(
            f"The data migration {unfinished[0].name} is running, try again", Code.ACTION
        )


def _require_master(call: Call) -> Epoch:
    if (epoch := call.membership.epoch) is None:
        raise action_error("This zone is in no federation")
    if call.membership.is_slave:
        raise action_error(f"Only the master, zone {epoch.master.zone_id}, can do this")
    return epoch


def joined_addresses(addresses: Sequence[str]) -> str:
    """Check a zone's addresses, and return them as they are stored."""
    if not 0 < len(addresses) <= ADDRESSES_MAX:
        raise action_error(f"A zone has 1 to {ADDRESSES_MAX} addresses")
    for address in addresses:
        try:
            HostPort().parse(address)
        except ValueError as error:
            raise action_error(f"A zone's address must be {error}") from None
    return " ".join(addresses)


def _hash(secret: str) -> str:
    return hashlib.sha256(secret.encode(errors="replace")).hexdigest()


def invite(
    call: Call,
    name: str,
    secret: str,
    expires: int,
    *,
    first: tuple[Credentials, Sequence[str]] | None = None,
) -> None:
    """Let one zone join under ``name``. An earlier invitation for that name becomes invalid.

    Args:
        call: on the master.
        name: of the new zone. If a zone was registered with it, the new zone gets that ID.
        secret: of the token. Only its hash is stored.
        expires: seconds since the epoch.
        first: the credentials and addresses with which a standalone zone becomes the master.
    """
    call.require(membership.LEVEL, "Federation")
    if call.membership.epoch or first is None:
        _require_master(call)
    if fault := names.check_name(name):
        raise action_error(fault, attribute="NAME", reason=fault.reason)
    _registered(call, name)
    draft, others = Draft(call), [it for it in INVITATIONS.find(call.reader) if it.name != name]
    if len(others) >= INVITATIONS_MAX:  # Until then, an expired token is refused as such.
        oldest = min(others, key=lambda each: each.expires)
        if oldest.expires > call.now:
            raise action_error(f"{INVITATIONS_MAX} tokens are unused. Wait until one expires")
        draft.delete(INVITATIONS, oldest.name)
    draft.put(INVITATIONS, Invitation(name, _hash(secret), expires))
    if first and not call.membership.epoch:
        _begin(draft, *first)
    else:
        draft.commit()


def _registered(call: Call, name: str) -> int | None:
    """Return the ID of the zone with this name, which must not be a member."""
    oid = objects.named(call.reader, Zone.KIND, name)
    if oid == call.zone_id or any(it.zone_id == oid for it in membership.members(call.reader)):
        raise action_error(
            f"Zone {oid} is called {name}, and is in the federation. Choose another name, or expel"
            " that zone first"
        )
    return oid


def admit(call: Call, applicant: Applicant) -> Admission:
    """Make an applicant a member. One that is a member already gets the same answer again."""
    epoch, members = _require_master(call), membership.members(call.reader)
    activation.require_active(call.reader)
    for known in members:
        if known.certificate == applicant.certificate and known.zone_id != call.zone_id:
            return _admission(call.load(Zone, known.zone_id), epoch)
    invitation = _invitation(call, applicant.secret)
    _check_applicant(applicant, epoch)
    slot = min(set(range(ZONES_MAX)) - {each.slot for each in members}, default=None)
    if slot is None:
        raise action_error(f"A federation has {ZONES_MAX} zones at most")
    with Draft(call) as draft:
        oid = _registered(call, invitation.name)
        if applicant.former:
            zone = imported.welcome(draft, applicant.former, invitation.name)
        elif oid is None:
            zone = draft.insert(Zone(name=invitation.name))
            zone.template.set("ENDPOINT", applicant.endpoint)
        else:
            zone = call.load(Zone, oid)
        addresses = joined_addresses(applicant.addresses)
        new = MemberZone(zone.oid, slot, applicant.certificate, addresses, applicant.level)
        draft.put(MEMBERS, new)
        epoch = upkeep.leveled(draft, [*members, new])
        draft.delete(INVITATIONS, invitation.name)
    return _admission(zone, epoch)


def _invitation(call: Call, secret: str) -> Invitation:
    given = _hash(secret)
    for each in INVITATIONS.find(call.reader):
        if hmac.compare_digest(each.secret_hash, given):
            if each.expires <= call.now or is_future(each.expires - TOKEN_SECONDS_MAX, call.now):
                raise action_error("The token has expired. Create another one in the master zone")
            return each
    raise action_error("The master does not know this token: it is wrong, used or replaced")


def _check_applicant(applicant: Applicant, epoch: Epoch) -> None:
    if not epoch.level <= applicant.level < 2**31:
        raise action_error(
            f"The federation has level {epoch.level}, and the new zone knows {applicant.level}."
            " Upgrade it first"
        )
    if not 0 < len(applicant.certificate) <= _CERTIFICATE_MAX:
        raise action_error(f"A zone's certificate has 1 to {_CERTIFICATE_MAX} characters")
    if applicant.certificate == epoch.master.certificate:
        raise action_error("A zone cannot join itself")
    try:
        Endpoint().parse(applicant.endpoint)
    except ValueError as error:
        raise action_error(f"The new zone's ENDPOINT must be {error}") from None


def _admission(zone: Zone, epoch: Epoch) -> Admission:
    endpoint = zone.template.get("ENDPOINT")
    return Admission(zone_id=zone.oid, name=zone.name, endpoint=endpoint, epoch=epoch)


def conflicts(call: Call) -> list[str]:
    """Name this zone's own objects of the shared kinds, which a join would lose."""
    found = []
    for model, last in _LAST_OF_FIRST:
        kind, own = model.KIND, call.zone_id if model is Zone else -1
        sql = f"SELECT oid, name FROM {kind.table} WHERE oid > ? AND oid != ? ORDER BY oid LIMIT ?"  # noqa: S608
        listed = call.reader.rows(*rows.search(kind.table, sql)(last, own, _LISTED_MAX + 1))
        found += _cut([f"{kind.word} {oid} ({name})" for oid, name in listed], kind.word)
    found += _cut(list(_own_rules(call)), "ACL rule")
    settings = [it for it in call.view(Zone, call.zone_id).template.names() if it != "ENDPOINT"]
    return found + _cut([f"the zone's attribute {name}" for name in settings], "attribute")


def _own_rules(call: Call) -> Iterator[str]:
    grants = GRANTS.find(call.reader, group_id=USERS_GROUP)
    first = {rule.with_id(-1) for rule in (*FIRST_RULES, *(each.rule() for each in grants))}
    for rule in call.rules.rules:
        if rule.with_id(-1) not in first:
            yield f"ACL rule {rule.oid} ({rule})"


def _cut(lines: list[str], word: str) -> list[str]:
    return [*lines[:_LISTED_MAX], f"further {word}s"] if len(lines) > _LISTED_MAX else lines


def check_joinable(call: Call) -> None:
    """Raise ``Failure`` unless this zone can become a slave."""
    _require_ready(call)
    sealing.zones_key(call)
    if not imported.is_former_slave(call.reader) and (found := conflicts(call)):
        raise action_error(
            "This zone cannot join, because the master's objects would replace its own. Delete"
            f" these first: {', '.join(found)}"
        )


def join(call: Call, admission: Admission, credentials: Credentials) -> None:
    """Become a slave with the admitted ID. The leader then copies the master's shared rows."""
    known, epoch = call.membership.epoch, admission.epoch
    if known and (known.federation, call.zone_id) == (epoch.federation, admission.zone_id):
        return
    check_joinable(call)
    if epoch.level > membership.supported(call.reader):
        raise action_error(f"The federation has level {epoch.level}. Upgrade this zone first")
    if admission.zone_id < 0 or admission.zone_id == epoch.master.zone_id:
        raise action_error(f"The master gave this zone the unusable ID {admission.zone_id}")
    draft, zone = Draft(call), call.load(Zone, call.zone_id)
    removal = zone.delete()
    if not imported.is_former_slave(call.reader):
        zone.oid, zone.name = admission.zone_id, admission.name
    elif admission.zone_id != zone.oid:
        raise action_error(f"The master gave zone {zone.oid} another ID, {admission.zone_id}")
    zone.template.set("ENDPOINT", admission.endpoint)
    _store(draft, Membership(zone_id=zone.oid, epoch=epoch, credentials=credentials))
    draft.put(attributes.ROWS, Replica(scan=Scan(), is_partial=True).row())
    draft.commit(removal, zone.insert())
    call.warn(
        "The master's users, groups and VDCs replace this zone's. From now on, oneadmin and"
        " serveradmin have the passwords that they have in the master zone, and their running VMs"
        " need a restart to get valid OneGate tokens."
    )


def leave(call: Call) -> None:
    """Stand alone, with the same ID and a copy of the shared objects. This needs no other zone."""
    own = call.membership
    if own.role is Role.MASTER:
        others = [it.zone_id for it in membership.members(call.reader) if it.zone_id != own.zone_id]
        if others:
            raise action_error(
                f"The master cannot leave zones {', '.join(map(str, others))} behind. Promote one"
                " of them, or expel them"
            )
    else:
        require_slave(call)
    if log.replica(call.reader).is_partial:
        call.warn("The copy of the shared objects is incomplete. Run: onedb fsck")
    call.replicates = True
    with Draft(call) as draft:
        left = own.epoch if own.is_slave else None
        alone = Membership(zone_id=own.zone_id, credentials=own.credentials, left=left)
        draft.put(attributes.ROWS, alone.row())
        draft.delete(attributes.ROWS, log.REPLICA)
        for member in MEMBERS.find(call.reader):
            draft.delete(MEMBERS, member.zone_id)
        for invitation in INVITATIONS.find(call.reader):
            draft.delete(INVITATIONS, invitation.name)


def forget_master(call: Call) -> None:
    """Stop telling the former master that this zone has left."""
    if call.membership.left:
        call.replicates = True
        with Draft(call) as draft:
            draft.put(attributes.ROWS, replace(call.membership, left=None).row())


def expel(call: Call, zone_id: int) -> None:
    """Stop trusting a zone's certificate. Its row in the list of zones stays."""
    _require_master(call)
    if zone_id == call.zone_id:
        raise action_error("The master cannot expel itself")
    zone = next((it for it in membership.members(call.reader) if it.zone_id == zone_id), None)
    if zone is None:
        raise action_error(f"Zone {zone_id} is not in the federation")
    with Draft(call) as draft:
        expulsions.expel(draft, zone)


def note_addresses(call: Call, zone_id: int, addresses: Sequence[str]) -> None:
    """Store where a member zone is reached now."""
    _require_master(call)
    member, joined = MEMBERS.get(call.reader, zone_id), joined_addresses(addresses)
    if (
        member
        and member.certificate
        and member.addresses != joined
        and call.membership.writes_shared
    ):
        with Draft(call) as draft:
            draft.put(MEMBERS, member._replace(addresses=joined))
