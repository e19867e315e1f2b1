"""Stores a zone's state when it leaves a federation, so that a later join can detect changes."""

import hashlib

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from oned.model.accounts import denials
from oned.model.accounts.denials import DENIALS, Denial
from oned.model.accounts.users import NEVER, User
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.slices import OBJECT, Steps
from oned.model.federation import log
from oned.model.federation.log import Branch
from oned.model.tables import at_rest, attributes
from oned.resources.federation import inventories

NAME = "ONED_FEDERATION_PARTING"
"""The row of ``system_attributes``."""

TOKENS_MAX = 4096
"""The most login tokens that are tracked for revocation. The longest-lived are preferred."""


class Token(Struct, frozen=True, array_like=True):
    """A login token, named by the ``subject`` of its denial."""

    uid: int
    name: str
    subject: str
    expires: int


class Departure(Struct, frozen=True, kw_only=True):
    """A zone's state when it left. For a present member, only the first three fields are set.

    Attributes:
        federation: the federation's UUID.
        branch: the history of its shared rows. None if they were not those of the record
            ``sequence``.
        sequence: the number of its last record in the federation's log.
        digest: the hash of its inventory.
        last_ids: its counters of users and groups.
        tokens: the login tokens that were valid.
    """

    federation: str
    branch: Branch | None
    sequence: int
    digest: str = ""
    last_ids: tuple[int, int] | None = None
    tokens: tuple[Token, ...] = ()


def read(call: Call) -> Departure | None:
    """Return the state stored when the zone left, or the present position if it is a member.

    The result is None if the zone never left, or has no record of that.
    """
    if (epoch := call.membership.epoch) is None:
        stored = attributes.read(call.reader, NAME)
        return msgspec.json.decode(stored, type=Departure) if stored else None
    copy = log.replica(call.reader)
    head = log.head(call.reader)
    branch = copy.branch if head and copy.scan is None else None
    return Departure(
        federation=epoch.federation, branch=branch, sequence=head.sequence if head else 0
    )


def store(draft: Draft) -> None:
    """Add to ``draft`` the departure record of this zone, which is leaving its federation.

    The record has the position in the federation's log, a hash of the shared objects, the last user
    and group IDs, and the valid login tokens.
    """
    call = draft.call
    if departure := read(call):
        inventory = inventories.take(call)
        departure = replace(
            departure,
            digest=inventories.digest(inventory),
            last_ids=(inventory.users.last_id, inventory.groups.last_id),
            tokens=call.sliced("tokens", _tokens),
        )
        draft.put(
            attributes.ROWS, attributes.Attribute(NAME, msgspec.json.encode(departure).decode())
        )


def _tokens(call: Call) -> Steps[tuple[Token, ...]]:
    """Return the valid login tokens, longest-lived first and at most ``TOKENS_MAX``.

    The generator yields the cost of each step, so that the caller can pause.
    """
    tokens = []
    for user in inventories.objects_after(call.reader, User, -1):
        valid = (login for login in user.tokens if login.is_valid(call.now))
        tokens += [
            Token(user.oid, user.name, denials.of_token(login.token), login.expires)
            for login in valid
        ]
        yield OBJECT
    tokens.sort(key=lambda token: (token.expires != NEVER, -token.expires))
    return tuple(tokens[:TOKENS_MAX])


def end(draft: Draft) -> None:
    """As the zone rejoins: delete its departure record, and deny tokens revoked since it left.

    That covers the unexpired tokens that the record lists. The master may still have them.
    """
    call = draft.call
    for token in departure.tokens if (departure := read(call)) else ():
        user = call.peek(User, token.uid)
        kept = {denials.of_token(login.token) for login in user.tokens} if user else set()
        if token.subject not in kept and (token.expires == NEVER or call.now < token.expires):
            digits = hashlib.sha256(f"{token.subject} {call.fresh}".encode()).hexdigest()[:16]
            subject = denials.ALL_TOKENS if at_rest.is_sealed(token.subject) else token.subject
            draft.put(
                DENIALS, Denial(token.uid, subject, token.name, f"t{digits}", call.caller.uid)
            )
    draft.delete(attributes.ROWS, NAME)
