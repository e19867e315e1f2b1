"""Suspends a user whom their identity provider (LDAP or OpenID Connect) no longer admits.

A *suspended* user is disabled, which ends their tokens, logins and deferred work. Unlike an
administrator's lockout, a suspension ends at the next login that the provider admits. A zone that
cannot change the federation's users stores it as a denial (``oned.model.accounts.denials``).
"""

from oned.model.access.callers import ONEADMIN, USERS_GROUP
from oned.model.accounts import denials
from oned.model.accounts.denials import ACCOUNT, PROVIDER, Denial
from oned.model.accounts.users import User
from oned.model.audit import describing
from oned.model.calls.call import Call
from oned.model.calls.draft import WRITTEN, Draft
from oned.resources.accounts import directory_users, memberships, revocations

_LABEL = "AUTH_SUSPENDED"


@WRITTEN.of(User)
def _label(_draft: Draft, user: User) -> None:
    """Show clients in the user's template whether they are suspended. No server reads this."""
    if user.is_suspended:
        user.template.set(_LABEL, "YES")
    else:
        user.template.remove(_LABEL)


def suspend(call: Call, uid: int, name: str) -> None:
    """Suspend the user with this ID and name, if they are enabled and have a provider.

    Raises:
        Failure: this zone cannot change the user, and has no room for another denial.
    """
    user = denials.load(call.reader, uid)
    if user is None or user.name != name or not (user.enabled and user.has_provider):
        return
    call.audit_event = describing.by_leader("user.suspend")
    denial = Denial(uid, ACCOUNT, name, f"a{revocations.new_stamp(call)}", PROVIDER)
    with Draft(call) as draft:
        if call.membership.writes_shared:
            denial.apply(draft.update(user))
            withdraw_groups(draft, user)
        else:
            revocations.store(draft, denial)


def withdraw_groups(draft: Draft, user: User) -> None:
    """Remove a user from their secondary groups, from group oneadmin, and from all group roles.

    Every user needs a primary group, so that one stays, or ``users`` replaces oneadmin. Groups that
    are managed locally are left alone, because the provider could not give them back.
    """
    if memberships.are_managed(draft.call, user):
        primary = USERS_GROUP if user.gid == ONEADMIN else user.gid
        directory_users.set_groups(draft, user, frozenset({primary}), administered=frozenset())
