"""Which groups a user is in; one of them is its primary group."""

from __future__ import annotations

from oned.model.access import rules
from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import Right
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error, internal_error, wrong_parameter
from oned.model.calls.registry import Registry, integer
from oned.model.tables.entry import Statement
from oned.resources import administrators

DRIVER_MANAGED = frozenset({"ldap", "saml"})
"""Drivers that say themselves which groups a user is in."""


def register(registry: Registry) -> None:
    """Declare the three methods."""
    for name, handler, summary in (
        ("chgrp", _chgrp, "Change a user's primary group"),
        ("addgroup", _add_group, "Make a user a member of another group"),
        ("delgroup", _delete_group, "Take a user out of a group"),
    ):
        registry.write(
            f"one.user.{name}",
            handler,
            *(integer("id"), integer("group_id")),
            rights=("MANAGE USER", "MANAGE GROUP"),
            summary=summary,
        )


def _chgrp(call: Call, oid: int, gid: int) -> int:
    if gid < 0:
        raise wrong_parameter("Wrong group ID")
    user = call.load(User, oid)
    if user.driver in DRIVER_MANAGED and gid not in user.groups:
        raise wrong_parameter(f"Groups cannot be manually managed for auth driver {user.driver}")
    group = call.load(Group, gid)
    if oid == ONEADMIN:
        raise internal_error(
            f"user [{ONEADMIN}] {user.name} cannot be moved outside of the group"
            f" [{ONEADMIN}] oneadmin"
        )
    # To see a group is no right to join it.
    right = Right.USE if gid in user.groups else Right.MANAGE
    call.authorize(needs(Right.MANAGE, user, User.KIND), needs(right, group, Group.KIND))
    if user.gid == gid:
        return oid
    old_gid, user.gid, user.gname = user.gid, gid, group.name
    group.users.add(oid)
    statements = [group.update()]
    # A user keeps the old group only if the new one was a secondary one already.
    if user.add_group(gid):
        statements += _leave(call, user, old_gid)
    call.change(user.update(), *statements)
    return oid


def _leave(call: Call, user: User, gid: int) -> list[Statement]:
    """Take the user out of a group; what is left is to write the user."""
    user.groups.discard(gid)
    group = Group.load(call.reader, gid)
    if group is None:
        return []
    lost = administrators.lost(call, gid, user.oid) if user.oid in group.admins else []
    group.remove_user(user.oid)
    return [group.update(), *rules.delete(lost)]


def _for_membership(call: Call, oid: int, gid: int) -> tuple[User, Group]:
    user = call.load(User, oid)
    if user.driver in DRIVER_MANAGED:
        raise action_error(f"Groups cannot be manually managed for auth driver {user.driver}")
    group = call.load(Group, gid)
    call.authorize(needs(Right.MANAGE, user, User.KIND), needs(Right.MANAGE, group, Group.KIND))
    return user, group


def _add_group(call: Call, oid: int, gid: int) -> int:
    user, group = _for_membership(call, oid, gid)
    if not user.add_group(gid):
        raise action_error("User is already in this group")
    group.users.add(oid)
    call.change(user.update(), group.update())
    return oid


def _delete_group(call: Call, oid: int, gid: int) -> int:
    user, _group = _for_membership(call, oid, gid)
    if gid not in user.groups:
        raise action_error("User is not part of this group")
    if gid == user.gid:
        raise action_error("Cannot remove user from the primary group")
    call.change(*_leave(call, user, gid), user.update())
    return oid
