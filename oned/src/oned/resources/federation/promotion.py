"""Changes which zone is the master: by a planned handover, by force, or after a restore.

Each change begins an epoch, and zones follow the master of the highest-ranking one. A master that
may lack records also begins a branch, a new history of the shared rows, and assigns IDs from a new
*block*. Each member's *ID slot*, a number, decides which blocks it may use.
"""

from collections.abc import Mapping

from msgspec.structs import replace

from oned.model import activation
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.federation import log, membership
from oned.model.federation.log import Branch, Position, Record, Replica, Scan
from oned.model.federation.membership import (
    INVITATIONS,
    MEMBERS,
    ZONES_MAX,
    Epoch,
    Later,
    Membership,
    Recovery,
    Role,
)
from oned.model.tables import attributes, counters
from oned.model.tables.entry import Reader, Statement
from oned.resources.federation import expulsions, keys, shared

HANDOVER_SECONDS = 60
"""How long a slave asks for the master's role."""

BLOCK = 100_000
"""A new branch continues each shared counter at a block of so many IDs.

A zone begins only the blocks of its slot, and each once, so two masters give out different IDs
until one has used up a block.
"""

_ANCESTORS_MAX = 32


def require_slave(call: Call) -> Epoch:
    """Return the current epoch. Raise ``Failure`` unless this zone is a slave."""
    if (epoch := call.membership.epoch) is None:
        raise action_error("This zone is in no federation")
    if not call.membership.is_slave:
        raise action_error("This zone is the master already")
    return epoch


def _store(call: Call, new: Membership) -> None:
    """Store the zone's membership, without a record in the federation's log."""
    call.replicates = True
    with Draft(call) as draft:
        draft.put(attributes.ROWS, new.row())


def promote(call: Call, *, force: bool = False) -> None:
    """Store a request for the master's role, or with ``force`` become the master immediately.

    The leader's loop carries out a request.

    Raises:
        Failure: this zone is not an active slave, or is forced while its copy is incomplete.
    """
    epoch = require_slave(call)
    activation.require_active(call.reader)
    if not force:
        until = call.now + HANDOVER_SECONDS
        _store(call, replace(call.membership, promote_until=until, promotion_error=""))
        return
    if not _can_lead(call.reader):
        raise action_error(
            "This zone has only a part of the master's snapshot. Promote another zone, or leave"
            " the federation"
        )
    call.replicates = True
    above = replace(epoch, promotions=epoch.promotions + 1)
    Draft(call).commit(*branch_off(call.reader, above, call.fresh))


def give_up(call: Call, asked_until: int, reason: str) -> None:
    """Cancel this zone's request to become the master, and store ``reason`` as its error.

    ``asked_until`` is the deadline of the request. Nothing happens if the stored request has
    another.
    """
    if call.membership.promote_until == asked_until:
        _store(call, replace(call.membership, promote_until=0, promotion_error=reason))


def hand_over(call: Call, epoch: Epoch, zone_id: int, cursor: Position | None) -> None:
    """Make the slave ``zone_id`` the master, if its ``cursor`` is at this zone's last record.

    Nothing happens unless this zone is still the master of ``epoch``.
    """
    if call.membership.epoch != epoch or call.membership.role is not Role.MASTER:
        return
    head = log.head(call.reader)
    successor = MEMBERS.get(call.reader, zone_id)
    if successor and successor.certificate and cursor and cursor == head:
        new = replace(
            epoch,
            number=epoch.number + 1,
            promotions=epoch.promotions + 1,
            master=successor,
            handed_over_at=cursor.hash,
        )
        _store(call, replace(call.membership, epoch=new))


def observe(call: Call, heard: Epoch) -> None:
    """Switch to an epoch that another zone has reported, if it outranks this zone's.

    A master also yields to another epoch of equal rank and level. An epoch whose master was
    expelled never wins, whatever its rank.

    If the reported epoch names this zone as the master, a master begins a new branch above it. A
    slave accepts a handover if it has every record, and hands the role back if its snapshot is
    incomplete and the former master is still trusted. Otherwise it becomes a recovering master.

    Raises:
        Failure: the epoch belongs to another federation or needs a higher level, or a new branch
            cannot begin. Also if it is below the floor, and its master's member row was cleared.
    """
    own = call.membership
    known = call.membership.epoch
    if known is None or heard.federation != known.federation:
        raise action_error(f"zone {own.zone_id} is not in federation {heard.federation}")
    names_this_zone = heard.master.zone_id == own.zone_id
    if heard == known or not own.trusts(heard.master):
        return
    ours = (known.rank, known.level)
    theirs = (heard.rank, heard.level)
    if own.trusts(known.master) and (theirs < ours or (theirs == ours and own.is_slave)):
        return
    if heard.level > membership.supported(call.reader):
        raise action_error(f"the federation has level {heard.level}: upgrade zone {own.zone_id}")
    master = MEMBERS.get(call.reader, heard.master.zone_id)
    if master and not master.certificate and heard.level < membership.FLOOR:
        raise action_error(f"zone {master.zone_id} was expelled, and cannot be the master")
    if not names_this_zone:
        _store(call, replace(own, epoch=heard, recovery=None))
        return
    copy = log.replica(call.reader)
    head = log.head(call.reader)
    if not own.is_slave:  # This master has resumed without the zone that reported the epoch.
        call.replicates = True
        Draft(call).commit(*branch_off(call.reader, heard, call.fresh))
    elif copy.scan is None and head and head.hash == heard.handed_over_at:
        _store(call, replace(own, epoch=heard, promote_until=0, promotion_error=""))
    elif heard.handed_over_at and not _can_lead(call.reader) and own.trusts(known.master):
        # The handover has arrived during a snapshot, which only a master can complete.
        back = replace(heard, number=heard.number + 1, master=known.master, handed_over_at="")
        _store(call, replace(own, epoch=back))
    else:  # This zone was restored, and has forgotten that epoch.
        call.replicates = True
        Draft(call).commit(*_gone_back(call.reader, replace(own, epoch=heard), Recovery()))


def after_restore(
    reader: Reader,
    fresh: str,  # noqa: ARG001  # part of the released signature
    used_ids: Mapping[str, int],
    block: int = 0,
    *,
    later: Later | None = None,
    hold: bool = False,
    own: Membership | None = None,
) -> list[Statement]:
    """Return the statements that make a restored zone resynchronize with its federation, if any.

    A slave then compares all its shared rows with the master's, and a master with its slaves'.

    Args:
        reader: the restored tables.
        fresh: unused.
        used_ids: the last IDs that later copies of the zone gave out, by counter.
        block: the last block of IDs that they began.
        later: what the last of them knew of the federation.
        hold: a master waits for an administrator, who may roll the accounts back.
        own: the zone's membership, if the same entry changes it.
    """
    own = own or membership.read(reader)
    if own.epoch is None:
        return []
    raised = [
        counters.raise_to(counter, used_ids[counter])
        for counter in shared.COUNTERS
        if counter in used_ids
    ]
    joined: list[Statement] = []
    if later and later.own.epoch and later.own.epoch.federation == own.epoch.federation:
        known = {member.zone_id: member for member in membership.members(reader)}
        expelled = [
            known[row.zone_id] for row in later.rows if row.zone_id in known and not row.certificate
        ]
        digests = (
            *later.own.expelled,
            *(membership.digest(member.certificate) for member in expelled),
        )
        own = expulsions.merged(keys.carried(own, later.own), digests)
        if own.epoch and own.is_slave and own.credentials == later.own.credentials:
            # The backup's master may be gone. The master may now be this zone, or one that joined
            # after the backup.
            own = replace(own, epoch=max(own.epoch, later.own.epoch, key=lambda epoch: epoch.rank))
        for zone in later.rows:
            is_known = zone.zone_id in known and own.trusts(known[zone.zone_id])
            if own.trusts(zone) and not is_known and not own.is_slave:
                joined += [MEMBERS.delete((zone.zone_id,)), MEMBERS.insert(zone)]
    own = replace(own, block=max(own.block, block))
    return [*_gone_back(reader, own, Recovery(is_held=hold)), *joined, *raised]


def _gone_back(reader: Reader, own: Membership, recovery: Recovery) -> list[Statement]:
    """Return the statements that store the membership ``own`` after a restore.

    They also mark all shared rows as due to be compared again, give a master the state
    ``recovery``, and cancel a pending promotion. They delete the invitations, because a zone that
    is now expelled may have used them since the backup.
    """
    new = replace(own, recovery=None if own.is_slave else recovery, promote_until=0)
    return [
        *attributes.put(*new.row()),
        *attributes.put(*replace(log.replica(reader), scan=Scan()).row()),
        *[INVITATIONS.delete((each.name,)) for each in INVITATIONS.find(reader)],
    ]


def _can_lead(reader: Reader) -> bool:
    """Return True if this zone is a member with a complete, consistent copy of the shared rows."""
    copy = log.replica(reader)
    own = MEMBERS.get(reader, membership.zone_id(reader))
    is_member = own is not None and bool(own.certificate)
    return is_member and bool(copy.branch and log.head(reader)) and not copy.is_partial


def branch_off(reader: Reader, above: Epoch, fresh: str, used: int = 0) -> list[Statement]:
    """Return the statements that make this zone the master of a new branch and epoch.

    The epoch outranks ``above``, and new IDs lie above ``used``. The random digits ``fresh`` name
    the branch. A branch is needed because other zones may have records that this one lacks.

    Raises:
        Failure: this zone's federation rows are incomplete, or no block of IDs is left.
    """
    own = membership.read(reader)
    version = log.version(reader)
    member = MEMBERS.get(reader, own.zone_id)
    former = version.branch
    head = version.head
    if not (member and former):
        raise action_error("The federation's rows in this zone are incomplete")
    raised, block = next_block(reader, member.slot, max(used, (above.block - 1) * BLOCK))
    ends = [(branch_id, min(last, head.sequence)) for branch_id, last in former.ancestors]
    branch = Branch(fresh[:16], (*ends, (former.id, head.sequence))[-_ANCESTORS_MAX:])
    number = max(above.number, own.epoch.number if own.epoch else 0) + 1
    epoch = replace(
        above,
        number=number,
        master=own.followed(member),
        branch=branch.id,
        block=block,
        handed_over_at="",
    )
    new = replace(own, epoch=epoch, block=block, promote_until=0, promotion_error="", recovery=None)
    first = log.following(head, Record(sequence=0, epoch=number, hash=""), branch.id)
    return [
        *attributes.put(*new.row()),
        *attributes.put(*Replica(branch).row()),
        *log.append(reader, [first]),
        *raised,
    ]


def next_block(reader: Reader, slot: int, used: int = 0) -> tuple[list[Statement], int]:
    """Choose an unused block of a slot, above the ID ``used`` and all shared counters.

    Returns:
        The statements that move the counters there, and the block's number, which the caller stores
        in ``Membership.block``.

    Raises:
        Failure: no block is left.
    """
    last_id = max(used, *(counters.last_oid(reader, name) for name in shared.COUNTERS))
    block = max(last_id // BLOCK + 2, membership.read(reader).block + 1)
    block += (slot - block) % ZONES_MAX
    if (block + 1) * BLOCK > counters.OID_MAX:
        raise action_error("No block of IDs is left for a new master")
    return [counters.raise_to(name, block * BLOCK) for name in shared.COUNTERS], block


def skip_ids(call: Call, seen: tuple[int, int]) -> None:
    """In the master: raise the ID counters to the user ID and group ID that a slave has ``seen``.

    So an ID from another branch is never assigned again. If such an ID lies in a later block, all
    shared counters move to a new block. Nothing happens if the counters are high enough, or this
    zone may not write shared rows.
    """
    own = call.membership
    reader = call.reader
    lasts = {name: counters.last_oid(reader, name) for name in (User.KIND.table, Group.KIND.table)}
    ahead = {name: oid for name, oid in zip(lasts, seen, strict=True) if oid > lasts[name]}
    if not (ahead and own.epoch and own.writes_shared):
        return
    draft = Draft(call)
    raised = [counters.raise_to(*counter) for counter in ahead.items()]
    if any(oid // BLOCK != lasts[name] // BLOCK for name, oid in ahead.items()):
        raised, block = next_block(reader, own.epoch.master.slot, max(seen))
        draft.put(attributes.ROWS, replace(own, block=block).row())
    call.ids |= dict(filter(None, map(counters.raised, raised)))
    draft.commit(*raised)
