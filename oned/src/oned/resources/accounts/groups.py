"""Groups, their quotas, and the VLANs that their members may ask for."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass

from oned.base.constants import GROUP_CREATES, GROUP_VIEWS
from oned.base.errors import TemplateError
from oned.model.access import acl
from oned.model.access.permissions import Right
from oned.model.accounts import preferences, vlans
from oned.model.accounts import quotas as quota_state
from oned.model.accounts.groups import Group
from oned.model.audit.template_facts import FULL_DN, RIGHTS, mappings
from oned.model.calls.access import create
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Parameter, Registry, Type, integer, string, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import quotas, verbs
from oned.model.common.quotas import Limits
from oned.model.common.resource import Resource, system_stays
from oned.resources.accounts import acls
from oned.resources.accounts.vdcs import grants
from oned.template import Template


@dataclass(frozen=True, slots=True)
class _LimitsAndVlans(Limits):
    """What is shown with a group: its quotas, then the rules of its VLANs."""

    def in_info(self, call: Call, oid: int) -> str:
        """Return the XML of a group's quotas, its VLAN rules and the default quotas."""
        rules = vlans.RULES.body(call.reader, oid) or vlans.none(oid)
        return f"{self.own(call, oid)}{rules}{self.at_end(call)}"

    def in_list(self, call: Call, oids: Sequence[int]) -> list[str]:
        """Return the XML of quotas and VLAN rules for each of the groups."""
        stored = vlans.RULES.read_all(call.reader, oids)
        limits = Limits.in_list(self, call, oids)
        return [
            own + (stored.get(oid) or vlans.none(oid))
            for oid, own in zip(oids, limits, strict=True)
        ]

    def sizes(self, call: Call, oids: Sequence[int]) -> Counter[int]:
        """Estimate the length of each group's XML of quotas and VLAN rules, by group ID."""
        return Limits.sizes(self, call, oids) + vlans.RULES.sizes(call.reader, oids)

    def cascade(self, draft: Draft, oid: int) -> None:
        """Delete a group's quotas and VLAN rules."""
        Limits.cascade(self, draft, oid)
        draft.delete(vlans.RULES, oid)


def _warn_of_omitted_mappings(call: Call, group: Group, old: Template) -> None:
    """Warn of each mapping of an LDAP or provider's group that an update ends by omitting it."""
    mapped_by = {
        name
        for name, value in mappings(old)
        if value and (name in RIGHTS or FULL_DN.fullmatch(value))
    }
    for name in sorted(mapped_by - set(group.template.names())):
        call.warn(
            f"{name} was omitted, and is removed. The members that it maps will lose this group,"
            " and will be suspended if no other group admits them"
        )


RESOURCE: Resource[Group] = Resource(
    noun="group",
    model=Group,
    verbs=("info", "list", "update", "delete"),
    schema=preferences.GROUP,
    update_right=Right.ADMIN,
    delete_right=Right.ADMIN,
    self_id=lambda call: call.caller.gid,
    delete_blocker=system_stays,
    after_update=_warn_of_omitted_mappings,
    side_table=_LimitsAndVlans(quota_state.GROUPS),
)


def register(registry: Registry) -> None:
    """Register the API methods for groups, their quotas and their VLAN rules."""
    registry.write(
        "one.group.allocate",
        _allocate,
        *(string("name"), Parameter("is_complete", Type.BOOLEAN, default=False)),
        at_master=True,
        rights=verbs.needed(Right.CREATE, Group.KIND),
        summary="Create a group; is_complete, which OpenNebula lacks, adds the rights and views"
        " that onegroup create gives its members",
    )
    verbs.register(registry, RESOURCE)
    quotas.register(registry, RESOURCE, quota_state.GROUPS)
    registry.write(
        "one.group.vlan",
        _set_vlans,
        *(integer("id"), template("template")),
        rights=verbs.needed(Right.ADMIN, Group.KIND),
        summary="Say which VLANs the members of a group may ask for",
    )


def _allocate(call: Call, name: str, is_complete: bool = False) -> int:
    """Create a group in the default VDC, and return its ID.

    ``is_complete`` also adds the default views, and the ACL rule that lets members create objects.
    """
    call.authorize(create(Group.KIND), *([acls.MANAGE] if is_complete else []))
    verbs.check_free_name(call, RESOURCE, name, also_forbidden=" ")
    with Draft(call) as draft:
        group = draft.insert(Group(name=name, gname=name))
        group.gid = group.oid
        grants.welcome(draft, group.oid)
        if is_complete:
            group.template = Template.parse(GROUP_VIEWS)
            acls.add_missing(draft, [creation_rule(group.oid)])
    return group.oid


def creation_rule(gid: int) -> acl.Rule:
    """Return the ACL rule that lets a new group's members create VMs and related objects."""
    kinds = sum(acl.ObjectType[name] for name in GROUP_CREATES.split("+"))
    return acl.Rule(acl.GROUP | gid, acl.ALL | kinds, Right.CREATE, acl.ALL)


def _set_vlans(call: Call, oid: int, given: TemplateArgument) -> int:
    """Replace the rules for the VLANs that a group's members may request. Return ``oid``."""
    call.load_authorized(Group, oid, Right.ADMIN)
    try:
        rules = vlans.written(oid, given.read())
    except (TemplateError, vlans.VlanError) as error:
        raise action_error(str(error)) from None
    with Draft(call) as draft:
        draft.put(vlans.RULES, vlans.RULES.row(oid, rules))
    return oid
