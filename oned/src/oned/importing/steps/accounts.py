"""Users, groups, ACL rules and VDCs."""

from __future__ import annotations

from collections import defaultdict

from oned.importing import bodies
from oned.importing.bodies import Element
from oned.importing.findings import Severity
from oned.importing.workspace import Workspace
from oned.model.access import rules
from oned.model.access.callers import ONEADMIN
from oned.model.accounts import second_factors, vlans
from oned.model.accounts.groups import Group
from oned.model.accounts.users import CORE_DRIVER, LDAP_DRIVER, WORKING_DRIVERS, User
from oned.resources.accounts.vdcs import grants
from oned.resources.accounts.vdcs.model import Vdc


def convert(space: Workspace) -> None:
    members: defaultdict[int, set[int]] = defaultdict(set)
    group_ids = space.ids(Group.KIND)
    with_ldap = list[str]()

    def user(found: User, _element: Element) -> None:
        if found.gid not in group_ids:
            raise ValueError(f"its group {found.gid} does not exist")
        space.recount(found, "groups", (found.groups & group_ids) | {found.gid})
        for gid in found.groups:
            members[gid].add(found.oid)
        if found.driver == LDAP_DRIVER:
            with_ldap.append(found.name)
        _check_user(space, found)
        space.store(found)

    def group(found: Group, _element: Element) -> None:
        space.recount(found, "users", members[found.oid])
        space.recount(found, "admins", found.admins & members[found.oid])
        space.store(found)

    for kind in (User.KIND, Group.KIND):
        for oid, body in space.staging.rows(kind.table):
            with space.reading(kind.root, oid):
                space.names[kind.root, oid] = bodies.parse(body, kind.root).findtext("NAME") or ""
    space.each(User, user)
    space.each(Group, group)
    if with_ldap:
        problem = f"{len(with_ldap)} users log in through LDAP, whose settings are in a file"
        action = "Copy /etc/one/auth/ldap_auth.conf to the new servers."
        space.add(Severity.NOTE, "USER", None, problem, action)
    _vlan_rules(space, group_ids)
    _rules_and_vdcs(space, group_ids)


def _check_user(space: Workspace, user: User) -> None:
    if user.driver not in WORKING_DRIVERS:
        space.report(
            Severity.ERROR if user.oid == ONEADMIN else Severity.NOTE,
            *(user, f"The driver {user.driver} is not supported: only login tokens work"),
            f"Run 'oneuser chauth {user.oid} {CORE_DRIVER} PASSWORD'.",
        )
    if second_factors.has_one(user) and not second_factors.secret_of(user):
        problem = "Its only second factor is WebAuthn, so the web console refuses its logins"
        space.note(user, problem, f"Run 'oneuser reset-second-factor {user.oid}'.")
    if space.version < (7, 0) and user.template.get("LABELS"):
        problem = "Its LABELS keep the format of Sunstone 6, which FireEdge 7 does not show"
        space.note(user, problem, "Create the labels again in FireEdge.")


def _vlan_rules(space: Workspace, group_ids: set[int]) -> None:
    for gid, body in space.staging.rows("group_vlans"):
        with space.reading(Group.KIND.root, gid):
            given = bodies.template(bodies.parse(body, "VLAN_RULES"), only=("RULE",))
            if given and gid in group_ids:
                space.insert(vlans.RULES, [(gid, vlans.written(gid, given))])


def _rules_and_vdcs(space: Workspace, group_ids: set[int]) -> None:
    for oid, *parts in space.staging.rows(rules.TABLE):
        space.counts["ACL"] += 1
        with space.reading("ACL", oid):
            space.insert(rules.ROWS, [(oid, *parts)])
    known = space.target.rules

    def vdc(found: Vdc, _element: Element) -> None:
        space.recount(found, "groups", set(found.groups) & group_ids)
        # Leave the ACL rules alone: an administrator may have deleted one that a VDC added.
        for gid in found.groups:
            wanted = grants.wanted(space.config, found, gid)
            space.insert(grants.GRANTS, [it for it in wanted if known.equal_to(it.rule())])
        space.store(found)

    space.each(Vdc, vdc)
