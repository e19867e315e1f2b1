"""Replaces a zone's key, and follows the replacements of other zones."""

from __future__ import annotations

from collections.abc import Iterable

import msgspec
from msgspec import structs

from oned.model import activation
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.common import sealing
from oned.model.federation import log, membership, successions
from oned.model.federation.membership import INVITATIONS, MEMBERS, REPLACED, Membership
from oned.model.federation.successions import Succession, Successions
from oned.model.tables import attributes
from oned.model.tables.entry import Reader
from oned.model.tables.levels import Level
from oned.resources.federation import certificates, expulsions

_REJOIN = "join again with a new token. A master first needs another zone to be promoted"


def chain(call: Call) -> bytes | None:
    """Return the zone's certificate and key, if this server can decrypt it."""
    own = call.membership.credentials
    return certificates.chain(own, sealing.find_key(call)) if own else None


def why_unusable(call: Call) -> str:
    """Say why there is no ``chain``, and what to do."""
    if sealing.find_key(call):
        return f"the zone's federation key was lost with its former one_key: {_REJOIN}"
    return (
        "this server lacks the zone's one_key, which protects its federation key. Put that file"
        " back, or run 'onezone adopt-key --old FILE'. If it is lost, run 'onezone adopt-key"
        f" --lost', and {_REJOIN}"
    )


def require_unreplaced(call: Call) -> None:
    if call.membership.is_replaced:
        raise action_error(f"Nothing was changed: {REPLACED}")


def drafted(draft: Draft) -> Membership:
    """Return the zone's membership with the changes of a draft."""
    row = draft.get(attributes.ROWS, membership.NAME)
    return msgspec.json.decode(row.body, type=Membership) if row else membership.ALONE


def replace(draft: Draft) -> str:
    """Give a federated zone a new key. Return why it keeps the old one; empty if it does not."""
    call = draft.call
    own = drafted(draft)
    if own.epoch is None or own.credentials is None:
        return ""
    if own.is_replaced:
        return REPLACED
    if not membership.has_level(call.reader, membership.RECOVERY):
        return "not all zones of the federation can follow a new key yet. Upgrade them first"
    if (cipher := sealing.find_key(call)) is None:
        return why_unusable(call)
    # A removed server's disk has one_key, so the seed is random. Few of its digits are stored.
    new = certificates.create(f"succession {call.fresh}", cipher)
    if (signed := certificates.succession(own.credentials, new.certificate, cipher)) is None:
        return why_unusable(call)
    own = structs.replace(own, credentials=new)
    draft.put(attributes.ROWS, _with(call.reader, own, (*own.successions, signed)).row())
    for unused in INVITATIONS.find(call.reader):  # The old key can collect their secrets.
        draft.delete(INVITATIONS, unused.name)
    return ""


def replace_on_request(call: Call) -> int:
    """``one.federation.replacekey``."""
    if call.membership.epoch is None:
        raise action_error("This zone is in no federation")
    activation.require_active(call.reader)
    with Draft(call) as draft:
        if reason := replace(draft):
            raise action_error(f"Nothing was changed: {reason}")
    return call.zone_id


def learn(call: Call, heard: Iterable[Succession], *, is_from_member: bool) -> None:
    """Store the successions that continue a member's certificates.

    Only a member is believed about earlier certificates: anyone can sign a zone's present one.

    Raises:
        Failure: one of them is forged.
    """
    own = call.membership
    left = list(heard)
    if own.epoch is None or not call.has(Level.FITNESS):
        return
    found = own.successions
    known = {it for each in _certificates(call.reader, own) for it in own.lineage(each)}

    def continues(new: Succession) -> bool:
        is_later = new.former in known
        is_earlier = new.certificate in known
        is_wanted = is_later != is_earlier and (is_later or is_from_member)
        return is_wanted and successions.fits(found, new)

    while new := next(filter(continues, left), None):
        if not certificates.is_genuine(new):
            raise action_error("A new certificate is not signed by the zone's former key")
        found = (*found, new)
        known = known | {new.former, new.certificate}
    if found != own.successions:
        with Draft(call) as draft:
            draft.put(attributes.ROWS, _with(call.reader, own, found).row())


def _certificates(reader: Reader, own: Membership) -> list[str]:
    found = [it.certificate for it in membership.members(reader)]
    return [*found, own.credentials.certificate] if own.credentials else found


def _with(reader: Reader, own: Membership, found: Successions) -> Membership:
    """Expulsions are extended first, so that those of a zone whose successions go stay whole."""
    own = expulsions.merged(structs.replace(own, successions=found), ())
    wanted = _certificates(reader, own)
    if log.replica(reader).scan:  # The rows of some members have yet to arrive.
        wanted += [each.certificate for each in found]
    return structs.replace(own, successions=successions.kept(found, wanted))


def carried(own: Membership, later: Membership) -> Membership:
    """Add to a restored zone's membership the keys that a later copy of the zone knew."""
    found = later.successions
    for each in own.successions:
        found += (each,) if successions.fits(found, each) else ()
    before = own.credentials
    after = later.credentials
    own = structs.replace(own, successions=found)
    if before and after and before.certificate in own.lineage(after.certificate)[:-1]:
        return structs.replace(own, credentials=after)
    return own


def record(call: Call) -> None:
    """In the master: put the newest certificates into the members' rows, and into the epoch."""
    own = call.membership
    if own.epoch is None or not own.writes_shared:
        return
    with Draft(call) as draft:
        for row in MEMBERS.find(call.reader):
            if own.trusts(row):
                draft.put(MEMBERS, own.followed(row))
        if (master := own.followed(own.epoch.master)) != own.epoch.master:
            epoch = structs.replace(own.epoch, number=own.epoch.number + 1, master=master)
            draft.put(attributes.ROWS, structs.replace(own, epoch=epoch).row())
