"""Changes the primary and secondary groups of a user."""

from oned.model.access.callers import ONEADMIN, USERS_GROUP
from oned.model.access.permissions import Right
from oned.model.accounts import preferences
from oned.model.accounts.groups import Group
from oned.model.accounts.users import OIDC_DRIVER, User
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft, save
from oned.model.calls.failures import action_error, internal_error, unauthorized, wrong_parameter
from oned.model.calls.registry import Registry, integer
from oned.resources.accounts import administrators

DRIVER_MANAGED = frozenset({"ldap", "oidc", "saml"})
"""Authentication drivers that decide a user's groups."""


def register(registry: Registry) -> None:
    """Register the API methods ``one.user.chgrp``, ``addgroup`` and ``delgroup``."""
    for name, handler, summary in (
        ("chgrp", _chgrp, "Change a user's primary group"),
        ("addgroup", _add_group, "Make a user a member of another group"),
        ("delgroup", _delete_group, "Take a user out of a group"),
    ):
        registry.write(
            f"one.user.{name}",
            handler,
            *(integer("id"), integer("group_id")),
            at_master=True,
            rights=("MANAGE USER", "MANAGE GROUP"),
            summary=summary,
        )


def are_managed(call: Call, user: User) -> bool:
    """Return True if an identity provider sets the user's groups at each login."""
    if user.driver == OIDC_DRIVER:
        return bool(call.config.oidc.groups_claim)
    return user.driver in DRIVER_MANAGED


def check_room(call: Call, group: Group) -> None:
    """Refuse a new member if the group's USER_QUOTA is used up.

    That quota is in the group's template, which the zones of a federation share as they do users.
    """
    if 0 <= (most := preferences.user_quota(group.template)) <= len(group.users):
        raise unauthorized(
            call.caller.uid,
            f"group [{group.oid}] limit of {most} reached for {preferences.USER_QUOTA}",
            reason=f"This would exceed the group's quota for users, which is {most}",
        )


def _chgrp(call: Call, oid: int, gid: int) -> int:
    """Make ``gid`` the primary group of user ``oid``, and return ``oid``."""
    with Draft(call) as draft:
        change_primary(draft, oid, gid)
    return oid


def change_primary(draft: Draft, oid: int, gid: int) -> None:
    """Make ``gid`` the primary group of user ``oid``, or refuse if that is not allowed.

    The user leaves the former primary group, unless it was a member of the new one already. If a
    provider manages the user's groups, the only new group can be ``users``, to take rights away.
    """
    call = draft.call
    if gid < 0:
        raise wrong_parameter("Wrong group ID", attribute="GROUP_ID")
    user = call.load(User, oid)
    if are_managed(call, user) and gid not in (*user.groups, USERS_GROUP):
        raise wrong_parameter(
            f"Groups cannot be manually managed for auth driver {user.driver}. To take rights"
            " away, use delgroup, or chgrp to the group users"
        )
    group = call.load(Group, gid)
    if oid == ONEADMIN:
        raise internal_error(
            f"user [{ONEADMIN}] {user.name} cannot be moved outside of the group"
            f" [{ONEADMIN}] oneadmin",
            reason=f"The user {user.name} cannot leave the group oneadmin",
        )
    # The right to see a group is not enough to join it.
    right = Right.USE if gid in user.groups else Right.MANAGE
    call.authorize(needs(Right.MANAGE, user, User.KIND), needs(right, group, Group.KIND))
    if user.gid == gid:
        return
    if gid not in user.groups:
        check_room(call, group)
    old_gid = user.gid
    user.gid = gid
    user.gname = group.name
    draft.update(group).users.add(oid)
    # A user keeps the old group only if the new one was a secondary one already.
    if draft.update(user).add_group(gid):
        _leave(draft, user, old_gid)


def _leave(draft: Draft, user: User, gid: int) -> None:
    """Remove a user from a group, and revoke its administrator role there.

    Warns the caller if the user's identity provider can undo this.
    """
    if are_managed(draft.call, user):
        draft.call.warn("The user's next login sets the groups again: change the provider's too")
    draft.update(user).groups.discard(gid)
    if group := Group.load(draft.call.reader, gid):
        if user.oid in group.admins:
            administrators.revoke(draft, gid, user.oid)
        draft.update(group).remove_user(user.oid)


def _for_membership(call: Call, oid: int, gid: int) -> tuple[User, Group]:
    """Load a user and a group, and require the MANAGE right on both."""
    user = call.load(User, oid)
    group = call.load(Group, gid)
    call.authorize(needs(Right.MANAGE, user, User.KIND), needs(Right.MANAGE, group, Group.KIND))
    return user, group


def _add_group(call: Call, oid: int, gid: int) -> int:
    """Add user ``oid`` to a secondary group, and return ``oid``. Refuse a provider's groups."""
    user, group = _for_membership(call, oid, gid)
    if are_managed(call, user):
        raise action_error(f"Groups cannot be manually managed for auth driver {user.driver}")
    if not user.add_group(gid):
        raise action_error("User is already in this group", attribute="GROUP_ID")
    check_room(call, group)
    group.users.add(oid)
    save(call, user, group)
    return oid


def _delete_group(call: Call, oid: int, gid: int) -> int:
    """Remove user ``oid`` from a secondary group, and return ``oid``."""
    user, _group = _for_membership(call, oid, gid)
    if gid not in user.groups:
        raise action_error("User is not part of this group", attribute="GROUP_ID")
    if gid == user.gid:
        raise action_error("Cannot remove user from the primary group", attribute="GROUP_ID")
    with Draft(call) as draft:
        _leave(draft, user, gid)
    return oid
