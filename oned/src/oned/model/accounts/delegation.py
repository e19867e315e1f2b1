"""Limits delegated administration, so that nobody can use it to gain a right.

Anyone who may change a user can log in as that user: with a new password, a login token or another
driver. A right on a user therefore counts only on users who may do no more than the caller. Rules
and permissions are checked first, in ``oned.model.calls``. This module restricts them further, for
every method that changes a user or a group. Group oneadmin is not restricted.
"""

from oned.model.access.acl import ObjectType, Rule
from oned.model.access.callers import ONEADMIN, Caller
from oned.model.access.permissions import Right
from oned.model.access.rules import Rules
from oned.model.accounts.groups import Group
from oned.model.accounts.users import OIDC_DRIVER, User

SERVICE_DRIVERS = "server"
"""The prefix of the drivers whose users act for others (``server_cipher``, ``server_x509``)."""

RESTRICTED = "this session is restricted to one group"

_CHANGES = Right.MANAGE | Right.ADMIN


def refusal(caller: Caller, right: Right, kind: ObjectType, target: object, rules: Rules) -> str:
    """Return the reason why ``caller`` may not exercise a granted right on an account, or "".

    Args:
        caller: a user who is not in the group oneadmin.
        right: the right that ACL rules or permissions have already granted.
        kind: the target's type. Only users and groups are restricted.
        target: the ``User`` or ``Group``; None if the right is on the whole type.
        rules: all ACL rules of the zone.
    """
    if kind is ObjectType.USER and caller.restricted and right & (_CHANGES | Right.CREATE):
        return RESTRICTED
    if not right & _CHANGES or target is None:
        return ""
    if kind is ObjectType.GROUP:
        assert isinstance(target, Group)
        return "" if target.oid != ONEADMIN else "group oneadmin is changed by its members only"
    if kind is not ObjectType.USER:
        return ""
    assert isinstance(target, User), "a change of a user is decided from all of it"
    if target.oid == caller.uid:
        return ""
    if ONEADMIN in (target.oid, *target.groups):
        return "users of group oneadmin are changed by that group only"
    if not all(_reaches(caller, gid, rules) for gid in target.groups):
        return "this user is in a group that you are not in"
    if not all(rules.include(caller, rule) for rule in rules.naming_user(target.oid)):
        return "this user has rights that you do not have"
    return ""


def may_appoint(caller: Caller, given: tuple[Rule, ...], rules: Rules) -> bool:
    """Return True if ``caller`` has all rights in ``given`` itself, and so may grant them."""
    return caller.is_admin or all(rules.include(caller, rule) for rule in given)


def may_set_driver(caller: Caller, driver: str) -> bool:
    """Return True if ``caller`` may give a user this authentication driver.

    Only administrators may set the service and OIDC drivers, whose users act for or as somebody
    else.
    """
    return caller.is_admin or not (driver.startswith(SERVICE_DRIVERS) or driver == OIDC_DRIVER)


def may_limit(caller: Caller, uid: int, rules: Rules) -> bool:
    """Return True if ``caller`` may set the quotas of the user ``uid``.

    The group oneadmin always may. Other callers may not set their own quotas, nor those of a user
    who has a personal ACL rule with ADMIN on users: two such users could lift each other's limits.
    """
    if caller.is_admin:
        return True
    return uid != caller.uid and not any(
        rule.resource & ObjectType.USER and rule.rights & Right.ADMIN
        for rule in rules.naming_user(uid)
    )


def _reaches(caller: Caller, gid: int, rules: Rules) -> bool:
    """Return True if the caller is in the group ``gid``, or could join it with a MANAGE rule."""
    return gid in caller.groups or rules.allow(caller, Right.MANAGE, ObjectType.GROUP, gid, gid)
