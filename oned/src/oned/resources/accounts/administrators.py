"""Appoints and removes the administrators of a group, who manage its users and their objects."""

from oned.model.access import rules
from oned.model.access.acl import ALL, GROUP, INDIVIDUAL, ObjectType, Rule
from oned.model.access.permissions import Right
from oned.model.accounts import delegation
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error, unauthorized
from oned.model.calls.registry import Registry, integer
from oned.resources.accounts import acls

_RESOURCES = (
    ObjectType.VM
    | ObjectType.NET
    | ObjectType.IMAGE
    | ObjectType.TEMPLATE
    | ObjectType.DOCUMENT
    | ObjectType.SECGROUP
    | ObjectType.VROUTER
    | ObjectType.VMGROUP
    | ObjectType.BACKUPJOB
)


def register(registry: Registry) -> None:
    """Register the API methods ``one.group.addadmin`` and ``one.group.deladmin``."""
    for name, handler, summary in (
        ("addadmin", _add, "Make a member an administrator of its group"),
        ("deladmin", _delete, "Make an administrator an ordinary member again"),
    ):
        registry.write(
            f"one.group.{name}",
            handler,
            *(integer("id"), integer("user_id")),
            at_master=True,
            rights=("ADMIN GROUP", "ADMIN USER"),
            summary=summary,
        )


def rules_of(uid: int, gid: int) -> tuple[Rule, ...]:
    """Return the ACL rules that make a user the administrator of a group."""
    user = INDIVIDUAL | uid
    everything = Right.USE | Right.MANAGE | Right.ADMIN | Right.CREATE
    return (
        Rule(user, ObjectType.USER | GROUP | gid, everything, ALL),
        Rule(user, _RESOURCES | GROUP | gid, Right.USE | Right.MANAGE, ALL),
        Rule(user, ObjectType.VROUTER | ALL, Right.CREATE, ALL),
        Rule(user, ObjectType.GROUP | INDIVIDUAL | gid, Right.MANAGE, ALL),
    )


def _obtain(call: Call, oid: int, uid: int) -> Group:
    """Return group ``oid``. Refuse unless the caller has ADMIN on the group and on user ``uid``."""
    group = call.load(Group, oid)
    user = call.load(User, uid)
    call.authorize(needs(Right.ADMIN, group, Group.KIND), needs(Right.ADMIN, user, User.KIND))
    return group


def _add(call: Call, oid: int, uid: int) -> int:
    """Make the member ``uid`` an administrator of group ``oid``, and return ``oid``.

    Adds the role's ACL rules. Refuses if the caller would grant rights that they do not have.
    """
    group = _obtain(call, oid, uid)
    if uid not in group.users:
        raise internal_error(
            f"Cannot edit group. User {uid} is not part of Group {oid}.", attribute="USER_ID"
        )
    if uid in group.admins:
        raise internal_error(
            f"Cannot edit group. User {uid} is already an administrator of Group {oid}.",
            attribute="USER_ID",
        )
    admin_rules = rules_of(uid, oid)
    if not delegation.may_appoint(call.caller, admin_rules, call.rules):
        raise unauthorized(call.caller.uid, "Nobody gives rights that they do not have")
    with Draft(call) as draft:
        draft.update(group).admins.add(uid)
        acls.add_missing(draft, admin_rules)
    return oid


def _delete(call: Call, oid: int, uid: int) -> int:
    """Take the administrator role in group ``oid`` and its rules from a user. Return ``oid``."""
    group = _obtain(call, oid, uid)
    if uid not in group.admins:
        raise internal_error(
            f"Cannot edit group. User {uid} is not an administrator of Group {oid}.",
            attribute="USER_ID",
            reason="This user does not administer the group",
        )
    with Draft(call) as draft:
        draft.update(group).admins.discard(uid)
        revoke(draft, oid, uid)
    return oid


def revoke(draft: Draft, oid: int, uid: int) -> None:
    """Delete the rules of a user who no longer administers a group.

    The rule that does not name the group (creating virtual routers) stays while the user has a rule
    to manage another group, as that group's administrators do.
    """
    call = draft.call
    wanted = rules_of(uid, oid)
    *_, create_routers, manage_group = wanted
    elsewhere = any(
        rule.user == manage_group.user
        and rule.rights == manage_group.rights
        and rule.is_individual(ObjectType.GROUP)
        and rule.resource != manage_group.resource
        for rule in call.rules.rules
    )
    for rule in wanted:
        if not (elsewhere and rule is create_routers) and (stored := call.rules.equal_to(rule)):
            draft.delete(rules.ROWS, stored.oid)
