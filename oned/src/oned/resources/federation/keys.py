"""Replaces a zone's federation key, and tracks the replacements of other zones' keys.

The private key is stored in the zone's ``Membership``, encrypted with the zone's ``one_key``.
"""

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
from oned.resources.federation import certificates, expulsions

_REJOIN = "join again with a new token. A master first needs another zone to be promoted"


def chain(call: Call) -> bytes | None:
    """Return the zone's certificate and key as PEM. None if they are missing or undecryptable."""
    own = call.membership.credentials
    return certificates.chain(own, sealing.find_key(call)) if own else None


def why_unusable(call: Call) -> str:
    """Return a message that says why the federation key cannot be decrypted, and what to do."""
    if sealing.find_key(call):
        return f"the zone's federation key was lost with its former one_key: {_REJOIN}"
    return (
        "this server lacks the zone's one_key, which protects its federation key. Put that file"
        " back, or run 'onezone adopt-key --old FILE'. If it is lost, run 'onezone adopt-key"
        f" --lost', and {_REJOIN}"
    )


def require_unreplaced(call: Call) -> None:
    """Raise ``Failure`` if another copy of this zone has replaced its federation key."""
    if call.membership.is_replaced:
        raise action_error(f"Nothing was changed: {REPLACED}")


def drafted(draft: Draft) -> Membership:
    """Return the zone's membership as it will be once ``draft`` is committed."""
    row = draft.get(attributes.ROWS, membership.NAME)
    return msgspec.json.decode(row.body, type=Membership) if row else membership.ALONE


def replace(draft: Draft) -> str:
    """Give the zone a new federation key in ``draft``, and delete its unused invitations.

    Returns:
        The reason why the key cannot be replaced. Empty on success, and for a zone that is in no
        federation.
    """
    call = draft.call
    own = drafted(draft)
    if own.epoch is None or own.credentials is None:
        return ""
    if own.is_replaced:
        return REPLACED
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
    """Handle ``one.federation.replacekey``: replace the zone's key, and return the zone's ID.

    Raises:
        Failure: the zone is in no federation, is inactive, or cannot replace its key now.
    """
    if call.membership.epoch is None:
        raise action_error("This zone is in no federation")
    activation.require_active(call.reader)
    with Draft(call) as draft:
        if reason := replace(draft):
            raise action_error(f"Nothing was changed: {reason}")
    return call.zone_id


def learn(call: Call, heard: Iterable[Succession], *, is_from_member: bool) -> None:
    """Store those of the received successions that extend a member's chain of certificates.

    A predecessor of a known certificate is accepted only from a member, because anyone can sign a
    zone's present certificate. A standalone zone stores nothing.

    Raises:
        Failure: one of those successions is forged.
    """
    own = call.membership
    received = list(heard)
    if own.epoch is None:
        return
    accepted = own.successions
    known = {
        related
        for certificate in _certificates(call.reader, own)
        for related in own.lineage(certificate)
    }

    def continues(new: Succession) -> bool:
        """Return True if ``new`` extends a known chain: forwards, or backwards if a member sent
        it.
        """
        is_later = new.former in known
        is_earlier = new.certificate in known
        is_wanted = is_later != is_earlier and (is_later or is_from_member)
        return is_wanted and successions.fits(accepted, new)

    while new := next(filter(continues, received), None):
        if not certificates.is_genuine(new):
            raise action_error("A new certificate is not signed by the zone's former key")
        accepted = (*accepted, new)
        known = known | {new.former, new.certificate}
    if accepted != own.successions:
        with Draft(call) as draft:
            draft.put(attributes.ROWS, _with(call.reader, own, accepted).row())


def _certificates(reader: Reader, own: Membership) -> list[str]:
    """Return the certificates of all trusted members, and the one in ``own``."""
    of_members = [it.certificate for it in membership.members(reader)]
    return [*of_members, own.credentials.certificate] if own.credentials else of_members


def _with(reader: Reader, own: Membership, accepted: Successions) -> Membership:
    """Return a copy of ``own`` whose successions are taken from ``accepted``.

    Only the most recent ones of this zone and of each trusted member are kept. During a snapshot,
    those of unknown zones are kept too.

    Expulsions are first extended to all certificates of their zones, so that they stay complete
    when an expelled zone's successions are dropped.
    """
    own = expulsions.merged(structs.replace(own, successions=accepted), ())
    wanted = _certificates(reader, own)
    if log.replica(reader).scan:  # The rows of some members have yet to arrive.
        wanted += [succession.certificate for succession in accepted]
    return structs.replace(own, successions=successions.kept(accepted, wanted))


def carried(own: Membership, later: Membership) -> Membership:
    """Merge the successions of ``later`` into the restored membership ``own``. Return the result.

    ``later`` is from a copy of this zone that is newer than the backup. Its key and certificate are
    taken too, if they are successors of the restored ones.
    """
    merged = later.successions
    for succession in own.successions:
        merged += (succession,) if successions.fits(merged, succession) else ()
    before = own.credentials
    after = later.credentials
    own = structs.replace(own, successions=merged)
    if before and after and before.certificate in own.lineage(after.certificate)[:-1]:
        return structs.replace(own, credentials=after)
    return own


def record(call: Call) -> None:
    """In the master: store each trusted member's newest certificate in its member row.

    If the master's own certificate has changed, a new epoch (term as the master) begins with it.
    Nothing happens unless this zone may write shared rows.
    """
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
