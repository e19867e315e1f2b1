"""Imports OpenNebula's users, groups, ACL rules and VDCs. Problems go to the import's report."""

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
    """Write the users, groups, VLAN rules, ACL rules and VDCs to the new database.

    The VLAN rules of missing groups are left out. Also keep the names of users and groups in
    ``space.names``, for the objects that they own.
    """
    members: defaultdict[int, set[int]] = defaultdict(set)
    group_ids = space.ids(Group.KIND)
    with_ldap = list[str]()

    def user(user: User, _element: Element) -> None:
        """Drop a user's missing groups, record its memberships, check it, and store it.

        Raise ``ValueError`` if its primary group does not exist.
        """
        if user.gid not in group_ids:
            raise ValueError(f"its group {user.gid} does not exist")
        space.recount(user, "groups", (user.groups & group_ids) | {user.gid})
        for gid in user.groups:
            members[gid].add(user.oid)
        if user.driver == LDAP_DRIVER:
            with_ldap.append(user.name)
        _check_user(space, user)
        space.store(user)

    def group(group: Group, _element: Element) -> None:
        """Rebuild a group's list of users, drop admins who are not members, and store it."""
        space.recount(group, "users", members[group.oid])
        space.recount(group, "admins", group.admins & members[group.oid])
        space.store(group)

    for kind in (User.KIND, Group.KIND):
        for oid, body in space.staging.rows(kind.table):
            with space.reading(kind.root, oid):
                space.names[kind.root, oid] = bodies.parse(body, kind.root).findtext("NAME") or ""
    space.each(User, user)
    space.each(Group, group)
    if with_ldap:
        users = f"{len(with_ldap)}, such as {with_ldap[0]}"
        problem = f"Some users ({users}) log in through LDAP, whose settings are in a file"
        action = (
            "Copy /etc/one/auth/ldap_auth.conf to the new servers. On Kubernetes, set spec.ldap."
        )
        space.add(Severity.NOTE, "USER", None, problem, action)
    _vlan_rules(space, group_ids)
    _rules_and_vdcs(space, group_ids)


def _check_user(space: Workspace, user: User) -> None:
    """Report a user's unsupported auth driver, WebAuthn-only second factor or outdated labels."""
    if user.driver not in WORKING_DRIVERS:
        space.report(
            Severity.ERROR if user.oid == ONEADMIN else Severity.NOTE,
            *(user, f"The driver {user.driver} is not supported: only login tokens work"),
            f"Run 'oneuser chauth {user.oid} {CORE_DRIVER} PASSWORD'.",
        )
    if second_factors.has_one(user) and not second_factors.secret_of(user):
        problem = "Its only second factor is WebAuthn, so only its login tokens work"
        space.note(user, problem, f"Run 'oneuser reset-second-factor {user.oid}'.")
    if space.version < (7, 0) and user.template.get("LABELS"):
        problem = "Its LABELS keep the format of Sunstone 6, which FireEdge 7 does not show"
        space.note(user, problem, "Create the labels again in FireEdge.")


def _vlan_rules(space: Workspace, group_ids: set[int]) -> None:
    """Import the VLAN rules of the groups in ``group_ids``."""
    for gid, body in space.staging.rows("group_vlans"):
        with space.reading(Group.KIND.root, gid):
            template = bodies.template(bodies.parse(body, "VLAN_RULES"), only=("RULE",))
            if template and gid in group_ids:
                space.insert(vlans.RULES, [(gid, vlans.written(gid, template))])


def _rules_and_vdcs(space: Workspace, group_ids: set[int]) -> None:
    """Copy the ACL rules, and import the VDCs. ``group_ids`` are the groups that exist."""
    for oid, *parts in space.staging.rows(rules.TABLE):
        space.counts["ACL"] += 1
        with space.reading("ACL", oid):
            space.insert(rules.ROWS, [(oid, *parts)])
    known = space.target.rules

    def vdc(vdc: Vdc, _element: Element) -> None:
        """Drop a VDC's missing groups, record which existing ACL rules it grants, and store it."""
        space.recount(vdc, "groups", set(vdc.groups) & group_ids)
        # Leave the ACL rules alone: an administrator may have deleted one that a VDC added.
        for gid in vdc.groups:
            wanted = grants.wanted(space.config, vdc, gid)
            space.insert(grants.GRANTS, [grant for grant in wanted if known.equal_to(grant.rule())])
        space.store(vdc)

    space.each(Vdc, vdc)
