"""Keeps expelled zones out, whichever zone's rows go back in time.

Each zone remembers the expelled certificates beside the shared rows, and adds those that others
know. Nothing removes one.
"""

from __future__ import annotations

from collections.abc import Iterable

from msgspec.structs import replace

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.federation import membership
from oned.model.federation.membership import EXPELLED_MAX, MEMBERS, Membership, MemberZone
from oned.model.tables import attributes
from oned.model.tables.levels import Level


def merged(own: Membership, digests: Iterable[str]) -> Membership:
    """Add expulsions, except for the zone's own. Beyond the limit, the oldest ones stay.

    An expulsion covers all certificates that its zone has had.
    """

    def related(certificate: str) -> list[str]:
        return [membership.digest(it) for it in own.lineage(certificate)]

    given = [*own.expelled, *digests]
    for each in own.successions:
        if not set(covered := related(each.former)).isdisjoint(given):
            given += covered
    itself = related(own.credentials.certificate if own.credentials else "")
    new = (it for it in given if len(it) == len(itself[0]) and it not in itself)
    return replace(own, expelled=tuple(dict.fromkeys((*own.expelled, *new)))[:EXPELLED_MAX])


def remember(draft: Draft, digests: Iterable[str]) -> None:
    """Store expulsions, unless this zone may still go back to a release that lacks them."""
    call = draft.call
    may_store = call.has(Level.FITNESS) or call.membership.recovery is not None
    if may_store and (new := merged(call.membership, digests)) != call.membership:
        draft.put(attributes.ROWS, new.row())


def learn(call: Call, digests: Iterable[str]) -> None:
    """Store the expulsions that another zone knows."""
    with Draft(call) as draft:
        remember(draft, digests)


def expel(draft: Draft, zone: MemberZone) -> None:
    remember(draft, [membership.digest(zone.certificate)])
    if draft.call.membership.writes_shared:
        draft.put(MEMBERS, MemberZone(zone.zone_id, -1, "", ""))


def unrecorded(call: Call) -> list[MemberZone]:
    """Return the expelled zones whose rows still have a certificate."""
    return [
        it for it in MEMBERS.find(call.reader) if it.certificate and not call.membership.trusts(it)
    ]
