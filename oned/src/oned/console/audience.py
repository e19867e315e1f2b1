"""Works out who may use an object, through its permissions, ACL rules and VDCs.

An object's *audience* maps each selector that may use it to the rule that allows this, or to None
if its permissions do.
"""

from collections.abc import Iterator
from typing import NamedTuple

from oned.model.access.acl import ALL, GROUP, ID, INDIVIDUAL, ObjectType, Rule
from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import Right
from oned.model.accounts.groups import Group
from oned.model.accounts.users import User
from oned.model.calls.call import Call
from oned.model.pools.objects import Kind, PoolObject
from oned.resources.accounts.vdcs.grants import GRANTS
from oned.resources.accounts.vdcs.model import Vdc

NAMED_MAX = 12
"""Users and groups that are named for one object. Further ones are counted."""

Audience = dict[int, Rule | None]
"""Each selector of users, as in a rule, with a rule that admits them; None for a permission."""


class Access(NamedTuple):
    """The settings of an object that the Share form can change."""

    group: bool
    everybody: bool
    is_private: bool

    @classmethod
    def of(cls, found: PoolObject) -> Access:
        """Return whether an object's group and everybody may use it, and whether it is private."""
        bits = found.permissions
        return cls(bits.group(Right.USE), bits.other(Right.USE), found.is_private)


def of(call: Call, found: PoolObject, access: Access | None = None) -> Audience:
    """Return the audience of the object ``found``, without its owner and the administrators.

    ``access`` replaces the object's current sharing settings, to preview a change. If everybody may
    use the object, that is the only entry.
    """
    access = access or Access.of(found)
    clusters = None if access.is_private else found.cluster_ids
    rules = call.rules.giving(Right.USE, found.KIND.type, found.oid, found.gid, clusters)
    audience: Audience = {rule.user: rule for rule in reversed(rules)}
    if access.group:
        audience[GROUP | found.gid] = None
    if access.everybody:
        audience[ALL] = None
    for always in (INDIVIDUAL | found.uid, INDIVIDUAL | ONEADMIN, GROUP | ONEADMIN):
        audience.pop(always, None)
    return {ALL: audience[ALL]} if ALL in audience else audience


def personal_shares(call: Call, target: PoolObject) -> Audience:
    """Return the ACL rules that share just ``target`` with just one user, by selector.

    The owner's are included, since they outlast the ownership. Show them only to administrators.
    """
    return {
        rule.user: rule
        for right in (Right.USE, Right.MANAGE)
        for rule in call.rules.giving(right, target.KIND.type, target.oid, target.gid, None)
        if rule.user & rule.resource & INDIVIDUAL
    }


def all_groups(call: Call) -> set[int]:
    """Return the selectors of all groups except oneadmin, whose members may use everything."""
    groups = call.reader.rows("SELECT oid FROM group_pool WHERE oid != ?", (ONEADMIN,))
    return {GROUP | int(gid or 0) for (gid,) in groups}


def describe(call: Call, found: PoolObject, access: Access | None = None) -> list[str]:
    """Return English phrases that say who may use the object ``found``.

    ``access`` replaces the object's current sharing settings, to preview a change. This does not
    check that the user may manage the object, so do that first.

    Only administrators may read ACL rules. So a tenant learns which of their own groups may use the
    object, and whether its group or that group's administrators may. Anybody else is not named, and
    neither is the rule or VDC that allows it.
    """
    audience = of(call, found, access)
    if not call.caller.is_admin:
        return list(_for_tenant(call, found, audience))
    audience |= personal_shares(call, found)
    by_cause: dict[str, list[str]] = {}
    ordered = sorted(
        audience,
        key=lambda candidate: (audience[candidate] is not None, not candidate & GROUP, candidate),
    )
    for selector in ordered[:NAMED_MAX]:
        by_cause.setdefault(_cause(call, audience[selector]), []).append(_who(call, selector))
    phrases = [f"{', '.join(names)}{cause}" for cause, names in by_cause.items()]
    if more := ordered[NAMED_MAX:]:
        phrases.append(f"{len(more)} more groups or users")
    return phrases


def _for_tenant(call: Call, found: PoolObject, audience: Audience) -> Iterator[str]:
    """Yield phrases that describe an audience without revealing ACL rules about other users."""
    caller = call.caller
    cause = ", by an administrator's rule"
    own = {ALL, INDIVIDUAL | caller.uid, *(GROUP | gid for gid in caller.groups)}
    nameable = sorted(
        candidate for candidate, rule in audience.items() if candidate in own or rule is None
    )[:NAMED_MAX]
    for selector in nameable:
        yield _who(call, selector) + (cause if audience[selector] else "")
    others = audience.keys() - nameable
    group = call.peek(Group, found.gid) if others and found.gid in caller.groups else None
    if group and (admins := others & {INDIVIDUAL | uid for uid in group.admins}):
        others -= admins
        yield f"the administrators of group {group.name}"
    if others:
        yield f"other groups or users{cause}"


def _who(call: Call, selector: int) -> str:
    """Describe a selector as "everybody", or as a group or user with its name."""
    if selector == ALL:
        return "everybody"
    kind = Group.KIND if selector & GROUP else User.KIND
    return f"{kind.word} {_name(call, kind, selector & ID)}"


def _cause(call: Call, rule: Rule | None) -> str:
    """Return the phrase that names the granting VDC or ACL rule; "" if ``rule`` is None."""
    if rule is None:
        return ""
    if rule.user & GROUP and rule.resource & (ObjectType.NET | ObjectType.DATASTORE):
        for grant in GRANTS.find(call.reader, group_id=rule.user & ID):
            if grant.rule() == rule.with_id(-1):
                return f", through the VDC {_name(call, Vdc.KIND, grant.vdc_id)}"
    return f", through ACL rule {rule.oid}"


def _name(call: Call, kind: Kind, oid: int) -> str:
    """Return an object's name, or "#ID" if it does not exist: a rule may name an unused ID."""
    rows = call.reader.rows(f"SELECT name FROM {kind.table} WHERE oid = ?", (oid,))  # noqa: S608
    return str(rows[0][0]) if rows else f"#{oid}"
