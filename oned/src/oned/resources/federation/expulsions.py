"""Keeps expelled zones out of the federation, even after any zone is restored from a backup.

Each zone stores the digests of expelled certificates in its own ``Membership``, outside the shared
rows, and adds those that other zones report. Nothing here removes one.
"""

from collections.abc import Iterable

from msgspec.structs import replace

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.federation import membership
from oned.model.federation.membership import EXPELLED_MAX, MEMBERS, Membership, MemberZone
from oned.model.tables import attributes


def merged(own: Membership, digests: Iterable[str]) -> Membership:
    """Return a copy of ``own`` that also lists ``digests`` as expelled, except the zone's own.

    An expulsion covers all certificates that its zone has had. Beyond ``EXPELLED_MAX``, the oldest
    expulsions are kept.
    """

    def related(certificate: str) -> list[str]:
        """Return the digests of all known certificates of the zone that has or had
        ``certificate``.
        """
        return [membership.digest(pem) for pem in own.lineage(certificate)]

    candidates = [*own.expelled, *digests]
    for succession in own.successions:
        if not set(covered := related(succession.former)).isdisjoint(candidates):
            candidates += covered
    own_digests = related(own.credentials.certificate if own.credentials else "")
    new = (
        digest
        for digest in candidates
        if len(digest) == len(own_digests[0]) and digest not in own_digests
    )
    return replace(own, expelled=tuple(dict.fromkeys((*own.expelled, *new)))[:EXPELLED_MAX])


def remember(draft: Draft, digests: Iterable[str]) -> None:
    """Add ``digests`` to this zone's list of expelled certificates, in ``draft``."""
    call = draft.call
    if (new := merged(call.membership, digests)) != call.membership:
        draft.put(attributes.ROWS, new.row())


def learn(call: Call, digests: Iterable[str]) -> None:
    """Store the digests of expelled certificates that another zone has reported."""
    with Draft(call) as draft:
        remember(draft, digests)


def expel(draft: Draft, zone: MemberZone) -> None:
    """Record a zone's expulsion, and clear its member row if this zone may write shared rows."""
    remember(draft, [membership.digest(zone.certificate)])
    if draft.call.membership.writes_shared:
        draft.put(MEMBERS, MemberZone(zone.zone_id, -1, "", ""))


def unrecorded(call: Call) -> list[MemberZone]:
    """Return the expelled zones whose rows still have a certificate."""
    return [
        zone
        for zone in MEMBERS.find(call.reader)
        if zone.certificate and not call.membership.trusts(zone)
    ]
