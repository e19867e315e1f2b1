"""In the master: redeems an applicant's token, chooses its zone ID, and stores it as a member.

An *applicant* is a zone that asks to join, and an ``Admission`` is the reply to it. These functions
do not check the caller's rights: the module ``admission`` checks the password.
"""

import hashlib
import hmac

from oned.base.errors import TemplateError
from oned.config.kinds import Endpoint
from oned.fitness.clocks import is_future
from oned.model import activation
from oned.model.accounts.disclosure import TOKEN_PASSWORD
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, action_error, transient
from oned.model.federation import membership
from oned.model.federation.membership import (
    INVITATIONS,
    MEMBERS,
    ZONES_MAX,
    Epoch,
    Invitation,
    MemberZone,
)
from oned.model.federation.messages import Admission, Applicant, FormerSlave, Past
from oned.model.pools import objects
from oned.model.tables import counters
from oned.model.tables.entry import Reader
from oned.model.zones import Zone
from oned.resources.federation import expulsions, roles, upkeep
from oned.template import Template

_CERTIFICATE_MAX = 8192
_FIRST_USERS = (0, 1)


def origin(reader: Reader) -> tuple[str, ...]:
    """Return hashes of the random TOKEN_PASSWORD of oneadmin and serveradmin.

    All zones of a federation have the same, so they show that two zones have a common history.
    """
    users = (user for oid in _FIRST_USERS if (user := User.load(reader, oid)))
    values = (user.template.get(TOKEN_PASSWORD) for user in users)
    return tuple(hashlib.sha256(f"origin {it}".encode()).hexdigest() for it in values if it)


def member_with(call: Call, certificate: str) -> MemberZone | None:
    """Return the member, other than this zone, that has this certificate, or None."""
    others = (it for it in membership.members(call.reader) if it.zone_id != call.zone_id)
    return next((it for it in others if it.certificate == certificate), None)


def admit(call: Call, applicant: Applicant) -> Admission:
    """Make an applicant a member. One that is a member already gets the same answer again."""
    draft = Draft(call)
    admitted = prepare(draft, applicant)
    draft.commit()
    return admitted


def prepare(draft: Draft, applicant: Applicant) -> Admission:
    """Validate an applicant, add it as a member in ``draft``, and return the reply to it.

    This deletes its invitation. A former member with the same ID is expelled; otherwise the
    federation's level may rise. Nothing changes if the applicant is a member already.

    Raises:
        Failure: this zone cannot admit now, the token or applicant is invalid, or the federation is
            full.
    """
    call = draft.call
    epoch = roles.require_master(call)
    activation.require_active(call.reader)
    if not call.membership.writes_shared:
        raise transient("The master was restored, and has yet to recover. Try again", Code.ACTION)
    if known := member_with(call, applicant.certificate):
        return _admission(call, call.load(Zone, known.zone_id), epoch)
    invitation = _invitation(call, applicant.secret)
    _check_applicant(call, applicant, epoch)
    zone = _zone(draft, applicant, invitation.name)
    members = {it.zone_id: it for it in membership.members(call.reader)}
    replaced = members.pop(zone.oid, None)
    slot = min(set(range(ZONES_MAX)) - {it.slot for it in members.values()}, default=None)
    if slot is None:
        raise action_error(f"A federation has {ZONES_MAX} zones at most")
    addresses = roles.joined_addresses(applicant.addresses)
    new = MemberZone(zone.oid, slot, applicant.certificate, addresses, applicant.level)
    draft.put(MEMBERS, new)
    draft.delete(INVITATIONS, invitation.name)
    if replaced:
        expulsions.remember(draft, [membership.digest(replaced.certificate)])
        return _admission(call, zone, epoch)
    return _admission(call, zone, upkeep.leveled(draft, [*members.values(), new]))


def _invitation(call: Call, secret: str) -> Invitation:
    """Return the invitation for a token's secret. Raise ``Failure`` if it is unknown or expired."""
    secret_hash = roles.hashed(secret)
    for invitation in INVITATIONS.find(call.reader):
        if hmac.compare_digest(invitation.secret_hash, secret_hash):
            longest = roles.TOKEN_SECONDS_MAX
            if invitation.expires <= call.now or is_future(invitation.expires - longest, call.now):
                raise action_error("The token has expired. Create another one in the master zone")
            return invitation
    raise action_error("The master does not know this token: it is wrong, used or replaced")


def _check_applicant(call: Call, applicant: Applicant, epoch: Epoch) -> None:
    """Raise ``Failure`` if the applicant's level, certificate or endpoint is unacceptable."""
    level = max(epoch.level, membership.FLOOR)
    if not level <= applicant.level < 2**31:
        raise action_error(
            f"The federation has level {level}, and the new zone knows {applicant.level}."
            " Upgrade it first"
        )
    if not 0 < len(applicant.certificate) <= _CERTIFICATE_MAX:
        raise action_error(f"A zone's certificate has 1 to {_CERTIFICATE_MAX} characters")
    if applicant.certificate == epoch.master.certificate:
        raise action_error("A zone cannot join itself")
    if membership.digest(applicant.certificate) in call.membership.expelled:
        raise action_error("The zone that used this token was expelled. Create another token")
    try:
        Endpoint().parse(applicant.endpoint)
    except ValueError as error:
        raise action_error(f"The new zone's ENDPOINT must be {error}") from None


def has_common_history(call: Call, former: FormerSlave | None) -> bool:
    """Return True if the applicant once had a copy of this federation's shared objects."""
    epoch = call.membership.epoch
    if former is None or epoch is None:
        return False
    if former.federation == epoch.federation or set(former.origin) & set(origin(call.reader)):
        return True
    # A zone may have left without a record of its federation, and its origin can be changed.
    is_listed = objects.named(call.reader, Zone.KIND, former.name) == former.zone_id
    return former.past is Past.LEFT and not former.federation and is_listed


def _zone(draft: Draft, applicant: Applicant, invited: str) -> Zone:
    """Create or edit the zone ``invited`` in ``draft`` with the applicant's attributes. Return it.

    Raises:
        Failure: the name or the claimed ID is another zone's, or the attributes are invalid.
    """
    call = draft.call
    former = applicant.former
    oid = objects.named(call.reader, Zone.KIND, invited)
    claimed = _claimed_id(call, applicant)
    if claimed is not None and claimed != oid:
        _check_unused(call, claimed, invited, oid)
    roles.require_vacant(call, oid, invited)
    zone = _new_zone(draft, invited, claimed) if oid is None else draft.edit(Zone, oid)
    registered = zone.template.get("ENDPOINT") if claimed is None else ""
    try:
        zone.template.merge(Template.parse(former.template if former else ""))
    except TemplateError as error:
        raise action_error(f"The zone's attributes cannot be read: {error}") from None
    zone.template.set("ENDPOINT", registered or zone.template.get("ENDPOINT") or applicant.endpoint)
    zone.normalize_template()
    return zone


def _claimed_id(call: Call, applicant: Applicant) -> int | None:
    """Return the ID that an applicant had in this federation and wants again, or None.

    Raises:
        Failure: it is in another federation, or was imported from one and has not asked for a new
            ID.
    """
    if (former := applicant.former) is None:
        return None
    if not has_common_history(call, former):
        if former.past is Past.MEMBER:
            raise action_error(
                f"Zone {former.zone_id} is in another federation. Run 'onezone federation leave'"
                " in it first"
            )
        if former.past is Past.IMPORTED and not applicant.wants_new_id:
            raise action_error(
                f"Zone {former.zone_id} was a slave of another OpenNebula federation: neither"
                " oneadmin nor serveradmin has the same TOKEN_PASSWORD here. Use a token of the"
                " zone that was imported from its master, or join with --new-id"
            )
        return None
    is_copy = former.past is Past.NONE and roles.is_in_contact(call, former.zone_id)
    return None if applicant.wants_new_id or is_copy else former.zone_id


def _check_unused(call: Call, claimed: int, invited: str, named: int | None) -> None:
    """Raise ``Failure`` if the zone ID ``claimed`` is invalid or taken, or the name ``invited`` is
    taken.

    ``named`` is the ID of the zone that has this name, if any.
    """
    if not 0 <= claimed < counters.OID_MAX:
        raise action_error(f"No zone can have the ID {claimed}")
    if known := call.peek(Zone, claimed):
        raise action_error(
            f"The token is for the name {invited}, but zone {claimed} is called {known.name}. If"
            f" that is this zone, run 'onezone federation invite {known.name}' in the master. If"
            " the master has given the ID to another zone, join with --new-id",
            attribute="new_id",
        )
    if named is not None:
        raise action_error(
            f"The master has given the name {invited} to zone {named}. Invite zone {claimed} under"
            " another name, and it keeps its ID"
        )


def _new_zone(draft: Draft, name: str, oid: int | None) -> Zone:
    """Insert and return a zone with the free ID ``oid``, or with the next ID if that is None."""
    call = draft.call
    table = Zone.KIND.table
    if oid is None:
        return draft.insert(Zone(name=name))
    last = draft.new_id(table) - 1
    call.ids[table] = oid - 1
    zone = draft.insert(Zone(name=name))
    call.ids[table] = max(last, oid)
    return zone


def _admission(call: Call, zone: Zone, epoch: Epoch) -> Admission:
    """Build the reply that tells an admitted zone its ID, name and endpoint, and the epoch."""
    return Admission(
        zone_id=zone.oid,
        name=zone.name,
        endpoint=zone.template.get("ENDPOINT"),
        epoch=epoch,
        lineage=tuple(map(membership.digest, call.membership.lineage(epoch.master.certificate))),
    )
