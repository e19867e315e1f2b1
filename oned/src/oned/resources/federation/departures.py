"""What a zone had when it left, so that a later join knows what it has changed since."""

from __future__ import annotations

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
from oned.model.tables import attributes
from oned.model.tables.levels import Level
from oned.resources.federation import inventories

NAME = "ONED_FEDERATION_PARTING"
"""The row of ``system_attributes``."""

TOKENS_MAX = 4096
"""Login tokens whose revocation is noticed. Those that last longest come first."""


class Token(Struct, frozen=True, array_like=True):
    """A login token, named by the ``subject`` of its denial."""

    uid: int
    name: str
    subject: str
    expires: int


class Departure(Struct, frozen=True, kw_only=True):
    """Of a zone that has left. A member has only the first three.

    Attributes:
        branch: None if the rows were not those of the record ``sequence``.
        digest: of its inventory.
        last_ids: its counters of users and groups.
    """

    federation: str
    branch: Branch | None
    sequence: int
    digest: str = ""
    last_ids: tuple[int, int] | None = None
    tokens: tuple[Token, ...] = ()


def read(call: Call) -> Departure | None:
    """Return what the zone had when it left, or has as a member. Release 0.4 stored nothing."""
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
    """Note what a member has as it leaves."""
    call = draft.call
    if call.has(Level.FITNESS) and (now := read(call)):
        own = inventories.take(call)
        now = replace(
            now,
            digest=inventories.digest(own),
            last_ids=(own.users.last_id, own.groups.last_id),
            tokens=call.sliced("tokens", _tokens),
        )
        draft.put(attributes.ROWS, attributes.Attribute(NAME, msgspec.json.encode(now).decode()))


def _tokens(call: Call) -> Steps[tuple[Token, ...]]:
    found = []
    for user in inventories.objects_after(call.reader, User, -1):
        valid = (it for it in user.tokens if it.is_valid(call.now))
        found += [
            Token(user.oid, user.name, denials.of_token(it.token), it.expires) for it in valid
        ]
        yield OBJECT
    found.sort(key=lambda it: (it.expires != NEVER, -it.expires))
    return tuple(found[:TOKENS_MAX])


def end(draft: Draft) -> None:
    """As the zone joins: deny the tokens that it has revoked, which the master may still have."""
    call = draft.call
    for it in had.tokens if (had := read(call)) else ():
        user = call.peek(User, it.uid)
        kept = {denials.of_token(each.token) for each in user.tokens} if user else set()
        if it.subject not in kept and (it.expires == NEVER or call.now < it.expires):
            digits = hashlib.sha256(f"{it.subject} {call.fresh}".encode()).hexdigest()[:16]
            draft.put(DENIALS, Denial(it.uid, it.subject, it.name, f"t{digits}", call.caller.uid))
    draft.delete(attributes.ROWS, NAME)
