"""Adds and removes the access rules of VDCs.

A *grant* is a row that records a rule with its reason: the VDC and the resource for which a group
has it. So the rule is removed even if oned.conf has changed since, and it stays while another VDC
or resource of the group needs it.
"""

from collections.abc import Callable, Iterable, Iterator
from typing import NamedTuple

from oned.config import Config
from oned.model.access import rules
from oned.model.access.acl import ALL, CLUSTER, GROUP, INDIVIDUAL, ObjectType, Rule
from oned.model.access.permissions import Right
from oned.model.calls.draft import Draft
from oned.model.pools.reference_sets import REFERENCES, Reference
from oned.model.tables.entry import Statement
from oned.model.tables.table import Table
from oned.model.zones import LOCAL_ZONE
from oned.resources.accounts import acls
from oned.resources.accounts.vdcs.model import ALL_RESOURCES, DEFAULT, MEMBERS, Member, Vdc
from oned.template import Template

(GROUPS,) = Vdc.KIND.relations


class Grant(NamedTuple):
    """A rule that a group has because of one resource in one VDC."""

    group_id: int
    vdc_id: int
    member_type: int
    zone_id: int
    member_id: int
    resource: int
    rights: int

    def rule(self) -> Rule:
        """Build the ACL rule that this grant records, without an ID."""
        return Rule(GROUP | self.group_id, self.resource, self.rights, INDIVIDUAL | self.zone_id)

    def reason(self) -> tuple[int, ...]:
        """Return the grant's origin: the VDC's ID, and the resource's type, zone and ID."""
        return self.vdc_id, self.member_type, self.zone_id, self.member_id


GRANTS = Table("vdc_grants", Grant, key=6, shared=True)


def _rights(config: Config, kind: ObjectType) -> dict[ObjectType, str]:
    """Return the rights that oned.conf grants for a VDC resource of ``kind``, by object type.

    Each value is a text such as ``USE+MANAGE``. A cluster gives rights on three types.
    """
    rights = config.group_rights
    types = (ObjectType.HOST, ObjectType.NET, ObjectType.DATASTORE)
    if kind is ObjectType.CLUSTER:
        return dict(zip(types, (rights.hosts, rights.networks, rights.datastores), strict=True))
    return {kind: (rights.host, rights.network, rights.datastore)[types.index(kind)]}


def wanted(config: Config, vdc: Vdc, gid: int) -> Iterator[Grant]:
    """Yield the grants that a VDC's resources give to group ``gid``."""
    for kind in MEMBERS:
        selector = CLUSTER if kind is ObjectType.CLUSTER else INDIVIDUAL
        for member in sorted(vdc.members(kind)):
            objects = ALL if member.oid == ALL_RESOURCES else selector | member.oid
            for target, names in _rights(config, kind).items():
                if rights := sum(right.value for right in Right if right.name in names.split("+")):
                    yield Grant(gid, vdc.oid, kind.value, *member, target.value | objects, rights)


def update(draft: Draft, vdc: Vdc, gids: Iterable[int]) -> None:
    """Add and delete the grants and ACL rules of these groups, to match the VDC's content.

    A rule stays if another grant of the group needs it.
    """
    call = draft.call
    reasons = {(vdc.oid, kind.value, *member) for kind in MEMBERS for member in vdc.members(kind)}
    for gid in gids:
        is_member = gid in vdc.groups
        held = GRANTS.find(call.reader, group_id=gid)
        kept = {
            grant
            for grant in held
            if grant.vdc_id != vdc.oid or (is_member and grant.reason() in reasons)
        }
        known = {grant.reason() for grant in kept}
        due = wanted(call.config, vdc, gid) if is_member else ()
        added = [grant for grant in due if grant.reason() not in known]
        for grant in added:
            draft.put(GRANTS, grant, is_new=True)
        acls.add_missing(draft, dict.fromkeys(grant.rule() for grant in added))
        needed = {grant.rule() for grant in (*kept, *added)}
        for grant in sorted(set(held) - kept):
            draft.replace(GRANTS, grant[:-1], grant, None)
            if grant.rule() not in needed and (rule := call.rules.equal_to(grant.rule())):
                draft.replace(rules.ROWS, (rule.oid,), rules.row(rule), None)


def forget(draft: Draft, gids: Iterable[int], kind: ObjectType, member: Member) -> None:
    """Delete the grants that the groups ``gids`` have for ``member``, a deleted resource.

    The ACL rules are not deleted here, but as part of the resource's deletion.
    """
    for gid in gids:
        for grant in GRANTS.find(draft.call.reader, group_id=gid):
            if grant.reason()[1:] == (kind.value, *member):
                draft.delete(GRANTS, *grant[:-1])


def welcome(draft: Draft, gid: int) -> None:
    """Add a new group to the default VDC, and give it that VDC's ACL rules."""
    vdc = draft.edit(Vdc, DEFAULT)
    vdc.groups.add(gid)
    update(draft, vdc, [gid])


def _default() -> Vdc:
    """Build the initial default VDC, which contains all clusters of the local zone."""
    text = Template.parse('DESCRIPTION="New groups join this VDC and get access to its resources."')
    everything = Member(LOCAL_ZONE, ALL_RESOURCES)
    return Vdc(oid=DEFAULT, name="default", clusters={everything}, template=text)


def group_rules(config: Config, gid: int) -> list[Rule]:
    """Return the ACL rules that the default VDC, with its initial content, gives group ``gid``."""
    return [grant.rule() for grant in wanted(config, _default(), gid)]


def first_rows(
    config: Config, gids: Iterable[int], exists: Callable[[Rule], object]
) -> Iterator[Statement]:
    """Yield the SQL statements that create the default VDC. No ACL rule is changed.

    A group in ``gids`` joins the VDC only if it already has all the rules that the VDC would give
    it. ``exists`` tells whether a rule is stored.
    """
    vdc = _default()
    yield vdc.insert()
    for gid in gids:
        grants = list(wanted(config, vdc, gid))
        if all(exists(each.rule()) for each in grants):
            yield REFERENCES.insert(Reference(GROUPS, DEFAULT, gid))
            yield from map(GRANTS.insert, grants)
