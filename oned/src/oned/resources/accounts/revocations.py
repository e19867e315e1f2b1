"""Records revocations, so that no token or login works again when a user's former state returns.

Tokens are deleted. Console logins are not stored, but end when one of two random values changes:
the user's ``stamp``, or the ``serial`` of their token. A zone that cannot change the federation's
shared rows stores a denial: a revocation that applies locally until the master zone has applied it
(``oned.model.accounts.denials``).
"""

import hashlib

from oned.model.access.callers import SERVER
from oned.model.accounts import denials, second_factors
from oned.model.accounts.denials import ACCOUNT, ALL_TOKENS, DENIALS, Denial
from oned.model.accounts.users import SUSPENDED, User
from oned.model.calls.call import Call
from oned.model.calls.draft import WRITTEN, Draft
from oned.model.calls.failures import transient
from oned.resources.accounts import logouts

DENIALS_MAX = 8192
TENANTS_MAX = 4096
EACH_TENANT_MAX = 256
"""Limits on stored denials: the total, the total from which only group oneadmin may add more,
and the number for each author outside that group.
"""

ONLY_HERE = (
    "This applies in this zone now. The other zones do not know of it yet, and will follow as soon"
    " as a master takes this zone's changes: see 'onezone federation status'."
)


def new_stamp(call: Call, *_arguments: object) -> str:
    """Return 16 random hexadecimal digits, for a stamp, a serial or a revocation's ID.

    They are a hash of the random value ``call.fresh``, which must not be revealed because it may
    also become a token.
    """
    return hashlib.sha256(f"stamp {call.fresh}".encode()).hexdigest()[:16]


@WRITTEN.of(User)
def _record(draft: Draft, user: User) -> None:
    """Invalidate outdated tokens and logins just before a changed user is stored.

    Deletes the tokens that the change makes unusable, and the tokens without a serial that it would
    make usable again. Deletes all tokens if the user is linked to an identity provider, or gains a
    group from it. If the credentials have changed or the second factor is gone, ends the user's
    console logins. Does nothing for a new user.
    """
    call = draft.call
    if draft.is_new(User, user.oid) or (before := User.load(call.reader, user.oid)) is None:
        return
    # A token without a serial that becomes usable may be one that was revoked, and must not be
    # revived. One with a serial is kept: an administrator has created it in advance.
    user.tokens = [
        token
        for token in user.tokens
        if user.admits(token) == before.admits(token) or (user.admits(token) and token.serial)
    ]
    # A group's administrator may have made the account and a token in advance.
    is_promoted = call.caller == SERVER and not user.groups <= before.groups
    if user.has_provider and (is_promoted or user.driver != before.driver):
        user.tokens = []
    # Enrolling a factor renews a console login, which must not be repeatable.
    has_lost_factor = second_factors.has_one(before) and not second_factors.has_one(user)
    if user.credentials != before.credentials or has_lost_factor:
        user.stamp = (SUSPENDED if user.is_suspended else "") + new_stamp(call)


def revoke(call: Call, user: User, subject: str, prepared: str) -> None:
    """Disable a user or delete the user's tokens, and save the change.

    A zone that cannot change the shared rows stores a denial instead.

    Args:
        call: an already authorized call.
        user: the stored user, without this zone's denials applied.
        subject: ``ACCOUNT`` to disable the user, ``ALL_TOKENS``, or the digest of one token.
        prepared: the random ID that a forwarding slave zone chose for the revocation, or "". The
            slave stores a denial with that ID if the master's answer is lost.
    """
    key = ("a" if subject == ACCOUNT else "t") + (prepared or new_stamp(call))
    denial = Denial(user.oid, subject, user.name, key, call.caller.uid)
    is_forwarded = call.caller.zone_id >= 0
    with Draft(call) as draft:
        if not (call.membership.writes_shared or is_forwarded):
            store(draft, denial)
        elif prepared:
            denial.apply(draft.update(user))
        else:
            denial.revoke(draft.update(user))


def store(draft: Draft, denial: Denial) -> None:
    """Store a denial, and warn the caller that it applies only in this zone so far.

    Disabling an account also ends its console logins. Refuses if there are too many denials.
    """
    call = draft.call
    if draft.get(DENIALS, denial.uid, denial.subject) is None:
        _check_room(call)
    draft.put(DENIALS, denial)
    if denial.subject == ACCOUNT:  # This lasts even if a new master lacks the denial's effect.
        logouts.end_all(draft, denial.uid)
    call.warn(ONLY_HERE)


def _check_room(call: Call) -> None:
    """Raise a transient failure if the zone or the caller has too many stored denials."""
    caller = call.caller
    count = DENIALS.count(call.reader)
    if caller.is_admin:
        is_full = count >= DENIALS_MAX
    else:
        own = DENIALS.find(call.reader, author=caller.uid, limit=EACH_TENANT_MAX)
        is_full = count >= TENANTS_MAX or len(own) >= EACH_TENANT_MAX
    if is_full:
        advice = "try again later" if caller.is_admin else "ask an administrator"
        raise transient(
            f"Nothing was changed: too many revocations wait for the master zone, {advice}"
        )


def enable(draft: Draft, user: User) -> None:
    """Enable a user in the draft. Its revoked tokens stay revoked.

    This zone's denials are applied to the user first, since they would otherwise disable it again.
    """
    denials.add_to(draft.call.reader, draft.update(user)).enabled = True
    if lockout := draft.get(DENIALS, user.oid, ACCOUNT):
        # A zone that has left keeps its denials for its return. The tokens are to stay revoked.
        draft.delete(DENIALS, user.oid, ACCOUNT)
        draft.put(DENIALS, lockout._replace(subject=ALL_TOKENS))
