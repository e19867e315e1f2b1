"""In a zone that has just joined: aligns the IDs and names of its own accounts with the master.

The *join plan* lists the users and groups that the zone has yet to offer to the master, in batches.
The master answers with an ID and name for each, and the zone queues a move that renumbers the
account and its objects. All this ends before the zone copies its first snapshot. The plan and the
moves are stored, so the next leader, or a restored backup, continues with them.
"""

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from oned.model.accounts import denials
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, internal_error, transient
from oned.model.federation.messages import Adopt, Adopted, Candidate, Fate
from oned.model.pools import objects
from oned.model.tables import attributes
from oned.model.tables.entry import Reader
from oned.resources.federation import owners, renumbering, secrets, shared
from oned.resources.federation.adoption import CANDIDATES_MAX, CHARACTERS_MAX
from oned.resources.federation.renumbering import Move

_PLAN, _MOVES = "ONED_FEDERATION_PLAN", "ONED_FEDERATION_MOVES"
"""Rows of ``system_attributes``. The plan may be long, and the moves change often."""


class Pending(Struct, frozen=True, array_like=True):
    """An account as it was at the join. ``is_deleted``: only its objects are left."""

    is_user: bool
    oid: int
    name: str
    mark: str
    fate: Fate
    is_deleted: bool = False


class Plan(Struct, frozen=True, kw_only=True):
    """The accounts that the master has yet to be told of.

    Attributes:
        last_ids: the zone's counters of users and groups when the plan was made.
        pending: groups come first, so a user is offered with the master's IDs of its groups.
        new_groups: the IDs of those that were adopted. The master's users may be added to them.
    """

    last_ids: tuple[int, int]
    pending: tuple[Pending, ...] = ()
    new_groups: tuple[int, ...] = ()


def _plan(reader: Reader) -> Plan | None:
    """Read the stored plan. Return None if there is none."""
    stored = attributes.read(reader, _PLAN)
    return msgspec.json.decode(stored, type=Plan) if stored else None


def moves(call: Call) -> list[Move]:
    """Return the stored queue of unfinished moves."""
    return msgspec.json.decode(attributes.read(call.reader, _MOVES) or "[]", type=list[Move])


def _put(draft: Draft, name: str, value: object) -> None:
    """Store ``value`` as JSON in the system attribute ``name``. An empty value deletes the row."""
    if value:
        draft.put(attributes.ROWS, attributes.Attribute(name, msgspec.json.encode(value).decode()))
    else:
        draft.delete(attributes.ROWS, name)


def require_rest(call: Call) -> None:
    """Raise a transient ``Failure`` if a move has begun and is not finished.

    The zone's role must not change while some of an account's objects still have its old ID.
    """
    if any(it.source is not None for it in moves(call)):
        raise transient(
            "The last join is still moving an account's objects, try again", Code.ACTION
        )


def replace_plan(draft: Draft, plan: Plan | None) -> None:
    """Replace or delete the stored plan, and clear the queued moves. Refuse if a move has begun."""
    require_rest(draft.call)
    _put(draft, _PLAN, plan if plan and plan.pending else None)
    _put(draft, _MOVES, None)


def next_offer(call: Call) -> Adopt | None:
    """Build the request that offers the plan's next accounts. Return None if none are left."""
    plan = _plan(call.reader)
    epoch = call.membership.epoch
    if plan is None or epoch is None:
        return None
    candidates = list[Candidate]()
    sent = []
    room = CHARACTERS_MAX
    for pending in plan.pending[:CANDIDATES_MAX]:
        if room <= 0 or pending.is_user != plan.pending[0].is_user:
            break
        candidate = Candidate(
            pending.is_user, pending.oid, pending.name, pending.mark, pending.fate
        )
        model = User if pending.is_user else Group
        oid = None if pending.is_deleted else objects.named(call.reader, model.KIND, pending.name)
        if oid is not None:
            account = call.load(model, oid)
            if isinstance(account, User):
                denials.add_to(call.reader, account).tokens = []
                if pending.fate is Fate.AMEND:
                    account.groups &= set(plan.new_groups)
            candidate = replace(candidate, body=account.body())
            part = shared.part_of(model.KIND.table, None)
            sent += [(part, account.row())] if part else []
        candidates.append(candidate)
        room -= len(candidate.body)
    users, groups = map(max, zip(owners.highest(call.reader), plan.last_ids, strict=True))
    return Adopt(
        epoch=epoch,
        candidates=tuple(candidates),
        last_ids=(users, groups),
        secrets=secrets.in_rows(call, sent),
    )


def note_places(call: Call, asked: Adopt, answer: Adopted) -> None:
    """Queue moves to the IDs and names in ``answer``, and remove those accounts from the plan.

    This is idempotent. Raises ``Failure`` if the answer has the wrong number of accounts.
    """
    plan = _plan(call.reader)
    count = len(asked.candidates)
    offered = [(candidate.is_user, candidate.oid, candidate.name) for candidate in asked.candidates]
    if plan is None or offered != [
        (pending.is_user, pending.oid, pending.name) for pending in plan.pending[:count]
    ]:
        return  # It was stored already.
    if len(answer.places) != count:
        raise internal_error("the master's reply does not answer the offer of accounts")
    queue = moves(call)
    groups = list(plan.new_groups)
    for account, (oid, name) in zip(plan.pending, answer.places, strict=False):
        source = account.oid if account.is_deleted else None
        if source is not None or account.fate is not Fate.AMEND:
            queue.append(
                Move(
                    is_user=account.is_user,
                    name=account.name,
                    new_id=oid,
                    new_name=name,
                    source=source,
                )
            )
        if not account.is_user and account.fate is Fate.ADOPT:
            groups.append(oid)
    rest = replace(plan, pending=plan.pending[count:], new_groups=tuple(groups))
    with Draft(call) as draft:
        _put(draft, _PLAN, rest if rest.pending else None)
        _put(draft, _MOVES, queue)


def move(call: Call) -> None:
    """Rewrite the next batch of rows for the first queued move, and store the remaining queue.

    If another account has the new ID, that account first moves to a temporary one. The master is
    not needed.
    """
    call.replicates = True
    queue = moves(call)
    draft = Draft(call)
    while queue:
        first: Move | None = queue[0]
        assert first is not None
        if first.source is None:
            holder = call.peek(first.model, first.new_id)
            if holder and holder.name != first.name:  # The holder gets its final ID later.
                temporary_id = max(owners.highest(call.reader)[not first.is_user], first.new_id) + 1
                first = replace(first, name=holder.name, new_id=temporary_id, new_name=holder.name)
                queue.insert(0, first)
            first = renumbering.begin(draft, first)
        if first is None:
            del queue[0]
            continue
        rest = renumbering.advance(draft, first)
        queue[:1] = [rest] if rest else []
        break
    _put(draft, _MOVES, queue)
    draft.commit()
