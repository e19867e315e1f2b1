"""In the master: keeps the member rows and the federation's level up to date.

The federation level is stored in the epoch, the record of the current master's term.
"""

from collections.abc import Iterable

from msgspec.structs import replace

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.federation import membership
from oned.model.federation.membership import MEMBERS, Epoch, MemberZone
from oned.model.tables import attributes
from oned.resources.federation import expulsions


def leveled(draft: Draft, members: Iterable[MemberZone]) -> Epoch:
    """Raise the level in ``draft`` to the highest that all ``members`` support. Return the epoch.

    It rises at least to the floor. A master without slaves goes no further, so that a zone of the
    previous release can still join.
    """
    own = draft.call.membership
    assert own.epoch is not None
    others = [it.level for it in members if it.zone_id != own.zone_id]
    common = min(membership.supported(draft.call.reader), *others) if others else 0
    level = max(common, membership.FLOOR)
    if level <= own.epoch.level:
        return own.epoch
    epoch = replace(own.epoch, level=level)
    draft.put(attributes.ROWS, replace(own, epoch=epoch).row())
    return epoch


def keep_up(call: Call, zone_id: int, level: int) -> None:
    """Store that the member ``zone_id`` supports ``level``, and bring the federation up to date.

    The member rows of expelled zones that still have a certificate are cleared. The federation's
    level rises if all members now support a higher one.

    Nothing happens unless this zone is a master that may write shared rows.
    """
    if call.membership.epoch is None or not call.membership.writes_shared:
        return
    with Draft(call) as draft:
        for zone in expulsions.unrecorded(call):
            expulsions.expel(draft, zone)
        members = {it.zone_id: it for it in membership.members(call.reader)}
        stored = MEMBERS.get(call.reader, zone_id)
        if zone_id in members and stored and stored.level != level:
            members[zone_id] = stored._replace(level=level)
            draft.put(MEMBERS, members[zone_id])
        leveled(draft, members.values())
