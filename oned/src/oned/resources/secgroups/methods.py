"""The API methods of security groups, ``one.secgroup.*``."""

from functools import partial

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.access import create, needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error
from oned.model.calls.registry import Parameter, Registry, Type, integer, string, template
from oned.model.calls.slices import QUERY, Steps
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, footprint, lists, secrecy, verbs, weak_references
from oned.model.common.resource import Resource
from oned.model.common.weak_references import ById
from oned.model.pools.objects import NO_OID
from oned.model.pools.paths import BodyFields
from oned.resources.networks.model import Network
from oned.resources.secgroups import enforcement, rules
from oned.resources.secgroups.compiled import Compiler
from oned.resources.secgroups.model import DEFAULT, GENERATIONS, STATES, SecurityGroup
from oned.template import Template

SIZE_MAX = 128 * 1024

_KIND = SecurityGroup.KIND
_LISTS = BodyFields(_KIND, *(f"{state}_VMS" for state in STATES))


def _delete_blocker(_call: Call, group: SecurityGroup) -> str | None:
    """Return why a group cannot be deleted (it is the default), or None."""
    if group.oid == DEFAULT:
        return "The default security group (ID 0) cannot be deleted."
    return None


def _authorize_networks(call: Call, group: SecurityGroup, former: Template) -> None:
    """Require USE on each network that the group's rules name, and its ``former`` template did not.

    A VM's XML reveals the address ranges of those networks. Administrators are not checked.
    """
    added = sorted(rules.network_ids(group.template) - rules.network_ids(former))

    def authorize(own: Call) -> Steps[None]:
        """Require USE on each newly named network, yielding the cost of each."""
        for oid in added:
            network = own.load_authorized(Network, oid, Right.USE, lock=False)
            yield (1 + len(network.ranges)) * QUERY

    if added and not call.caller.is_admin:
        with checks.inside("RULE"):
            call.sliced(("may use", *added), authorize)


def _with_vms(call: Call, oids: list[int], bodies: list[str]) -> list[str]:
    """Return the groups' XML with UPDATED_VMS and their other lists of VMs filled in."""
    onlooking = {
        oid
        for oid, body in zip(oids, bodies, strict=True)
        if not call.caller.is_admin and secrecy.is_onlooker_of(call, _KIND.type, body)
    }
    elements = call.sliced(("VMs of", *oids), partial(_vm_lists, oids=oids, onlooking=onlooking))
    return [_LISTS.replace(body, *it) for body, it in zip(bodies, elements, strict=True)]


def _vm_lists(call: Call, oids: list[int], onlooking: set[int]) -> Steps[list[list[str]]]:
    """Return each group's XML elements UPDATED_VMS, OUTDATED_VMS, UPDATING_VMS and ERROR_VMS.

    For the groups in ``onlooking``, VMs that will be concealed from the caller may be left out.
    """
    compiler = Compiler(call)
    visible = lists.few_visible(call, ObjectType.VM) if onlooking else None
    elements = []
    for oid in oids:
        states = yield from enforcement.find_states(
            call, oid, compiler, visible if oid in onlooking else None
        )
        ids: dict[str, list[str]] = {state: [] for state in STATES}
        for vm, state in states.items():
            ids[state].append(f"<ID>{vm}</ID>")
        elements.append([f"<{key}_VMS>{''.join(it)}</{key}_VMS>" for key, it in ids.items()])
    return elements


RESOURCE: Resource[SecurityGroup] = Resource(
    noun="secgroup",
    model=SecurityGroup,
    verbs=("info", "filtered_list", "update", "rename", "delete", "chmod", "chown"),
    schema=rules.SCHEMA,
    delete_blocker=_delete_blocker,
    normalize_template=lambda group: rules.normalize(group.template),
    after_update=_authorize_networks,
    quota=footprint.within(_KIND, SIZE_MAX),
    show=lambda call, oid, body: _with_vms(call, [oid], [body])[0],
    show_all=_with_vms,
    conceal=secrecy.only_visible({f"{state}_VMS": ObjectType.VM for state in STATES}),
)
weak_references.declare(SecurityGroup, "secgroup", ById(ObjectType.NET, "TEMPLATE/RULE/NETWORK_ID"))


def register(registry: Registry) -> None:
    registry.write(
        "one.secgroup.allocate",
        _allocate,
        template("template"),
        rights=verbs.needed(Right.CREATE, _KIND),
        summary="Create a security group",
    )
    registry.write(
        "one.secgroup.clone",
        _clone,
        *(integer("id"), string("name")),
        rights=(*verbs.needed(Right.MANAGE, _KIND), *verbs.needed(Right.CREATE, _KIND)),
        summary="Create a security group with the rules of another",
    )
    registry.write(
        "one.secgroup.commit",
        _commit,
        *(integer("id"), Parameter("recover", Type.BOOLEAN, default=False)),
        rights=verbs.needed(Right.MANAGE, _KIND),
        summary="Have hosts confirm the rules of a security group again",
    )
    verbs.register(registry, RESOURCE)


def _allocate(call: Call, given: TemplateArgument) -> int:
    """Create a security group from a template, and return its ID."""
    new = given.accept()
    call.authorize(create(_KIND))
    group = SecurityGroup(name=new.get("NAME"), template=new)
    new.remove("NAME")
    checks.accept(rules.SCHEMA, new)
    rules.normalize(new)
    _authorize_networks(call, group, Template())
    return _insert(call, group)


def _clone(call: Call, oid: int, name: str) -> int:
    """Copy a security group's template to a new group, and return that one's ID."""
    source = call.load(SecurityGroup, oid)
    call.authorize(needs(Right.MANAGE, source, _KIND), create(_KIND))
    return _insert(call, SecurityGroup(name=name, template=source.template))


def _insert(call: Call, group: SecurityGroup) -> int:
    """Check a new group's name and size, store it as the caller's, and return its ID."""
    if not group.name:
        raise internal_error("No NAME in template for Security Group.", attribute="NAME")
    verbs.check_free_name(call, RESOURCE, group.name)
    RESOURCE.quota(call, call.caller.uid, NO_OID)(call.own(group))
    with Draft(call) as draft:
        return draft.insert(group).oid


def _commit(call: Call, oid: int, recover: bool) -> int:
    """Have all hosts confirm again that they have loaded group ``oid``'s rules. Return ``oid``.

    This deletes their stored confirmations. With ``recover`` nothing changes: the leader retries
    outdated and failed hosts by itself.
    """
    group = call.load_authorized(SecurityGroup, oid, Right.MANAGE)
    with Draft(call) as draft:
        draft.update(group)
        for row in () if recover else draft.find(GENERATIONS, group_id=oid):
            draft.delete(GENERATIONS, row.host_id, oid)
    return oid
