"""The API methods of VM groups and their roles, ``one.vmgroup.*``."""

from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

from oned.model.access.acl import ObjectType
from oned.model.access.permissions import Right
from oned.model.calls.access import create
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft, save
from oned.model.calls.failures import internal_error
from oned.model.calls.registry import Registry, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, footprint, verbs, weak_references
from oned.model.common.resource import Resource
from oned.model.common.weak_references import ById
from oned.model.pools.objects import NO_OID
from oned.resources.vmgroups import rules
from oned.resources.vmgroups.model import MEMBERS, Role, VmGroup
from oned.template import Template, Vector

SIZE_MAX = 64 * 1024

_KIND = VmGroup.KIND


def _with_members(call: Call, oid: int, body: str) -> str:
    """Return a group's XML with the IDs of each role's VMs added as VMS."""
    if not (members := MEMBERS.find(call.reader, group_id=oid)):
        return body
    group = VmGroup.parse(body)
    for role in group.roles:
        if vms := [str(it.vm) for it in members if it.role == role["NAME"]]:
            role["VMS"] = ",".join(vms)
    return group.body()


def _updated(call: Call, group: VmGroup, old: Template) -> None:
    """Move the ROLE attributes of an updated template into ``group.roles``.

    Each is merged into the role with the same name, or else added. Refuses a change of AFFINED or
    ANTI_AFFINED while the group has VMs.
    """
    count = MEMBERS.count(call.reader, group.oid)
    if count and any(group.template.values(kind) != old.values(kind) for kind in rules.KINDS):
        raise internal_error(f"Cannot update template. VM Group has {count} VMs")
    for vector in _take_roles(group.template):
        if role := group.find_role("NAME", _items(vector).get("NAME", "")):
            role.update(_items(vector))
        else:
            _add(group, vector)


def _validator(call: Call, uid: int, oid: int) -> Callable[[VmGroup], None]:
    """Return a function that validates a group's size and rules, and user ``uid``'s quota."""
    check_quota = footprint.limit(_KIND, call, uid, oid)

    def check(group: VmGroup) -> None:
        """Refuse a group that is too large, has invalid rules, or exceeds its owner's quota."""
        if len(group.body()) > SIZE_MAX:
            raise internal_error(f"A VM group has {SIZE_MAX >> 10} KiB at most")
        rules.Rules(group)
        check_quota(group)

    return check


def _delete_members(draft: Draft, group: VmGroup) -> None:
    """Delete a deleted group's membership rows. The VMs stay."""
    for member in draft.find(MEMBERS, group_id=group.oid):
        draft.replace(MEMBERS, member[:2], member, None)


RESOURCE: Resource[VmGroup] = Resource(
    noun="vmgroup",
    model=VmGroup,
    verbs=("info", "filtered_list", "update", "rename", "delete", "chmod", "chown", "lock"),
    schema=rules.GROUP,
    after_update=_updated,
    quota=_validator,
    cascade=_delete_members,
    show=_with_members,
)
weak_references.declare(
    VmGroup,
    "vmgroup",
    ById(ObjectType.HOST, "ROLES/ROLE/HOST_AFFINED"),
    ById(ObjectType.HOST, "ROLES/ROLE/HOST_ANTI_AFFINED"),
)


def register(registry: Registry) -> None:
    text = template("template")
    role = integer("role_id")
    registry.write(
        "one.vmgroup.allocate",
        _allocate,
        text,
        rights=verbs.needed(Right.CREATE, _KIND),
        summary="Create a VM group",
    )
    for verb, handler, parameters, summary in (
        ("add", _add_role, [text], "Add a role to a VM group"),
        ("update", _update_role, [role, text], "Change the given attributes of a role"),
        ("delete", _delete_role, [role], "Delete a role that has no VMs"),
    ):
        registry.write(
            f"one.vmgroup.role{verb}",
            handler,
            *(integer("id"), *parameters),
            rights=verbs.needed(Right.MANAGE, _KIND),
            summary=summary,
        )
    verbs.register(registry, RESOURCE)


def _allocate(call: Call, given: TemplateArgument) -> int:
    """Create a VM group with the roles and rules of a template, and return its ID."""
    new = given.accept()
    call.authorize(create(_KIND))
    if not (name := new.get("NAME")):
        raise internal_error("No NAME in template for VM group.")
    verbs.check_free_name(call, RESOURCE, name)
    checks.review(call, rules.GROUP, new)
    new.remove("NAME")
    group = call.own(VmGroup(name=name, template=new))
    for role in _take_roles(new):
        _add(group, role)
    _validator(call, group.uid, NO_OID)(group)
    with Draft(call) as draft:
        return draft.insert(group).oid


@contextmanager
def _editing(call: Call, oid: int) -> Iterator[VmGroup]:
    """Yield a group that the caller may manage, then validate and save it."""
    group = call.load_authorized(VmGroup, oid, Right.MANAGE)
    yield group
    _validator(call, group.uid, oid)(group)
    save(call, group)


def _add_role(call: Call, oid: int, given: TemplateArgument) -> int:
    """Add the ROLE in ``given`` to group ``oid``, and return ``oid``."""
    with _editing(call, oid) as group:
        _add(group, _single_role(given))
    return oid


def _update_role(call: Call, oid: int, role_id: int, given: TemplateArgument) -> int:
    """Merge the given items into a role, and return ``oid``. Refuse to rename one with VMs."""
    with _editing(call, oid) as group:
        role = _role(group, role_id, "update")
        items = _items(_single_role(given))
        if (name := items.get("NAME", role["NAME"])) != role["NAME"]:
            _check_name(group, name)
            _check_unused(call, group, role, "rename")
        role.update(items)
    return oid


def _delete_role(call: Call, oid: int, role_id: int) -> int:
    """Delete a role of group ``oid``, and return ``oid``. Refuse one with VMs."""
    with _editing(call, oid) as group:
        role = _role(group, role_id, "delete")
        _check_unused(call, group, role, "delete")
        group.roles.remove(role)
    return oid


def _role(group: VmGroup, role_id: int, verb: str) -> Role:
    """Return a group's role by ID. Refuse if it is missing, with ``verb`` in the message."""
    if role := group.find_role("ID", str(role_id)):
        return role
    raise internal_error(f"Unable to {verb} role {role_id}, the role doesn't exist")


def _check_unused(call: Call, group: VmGroup, role: Role, verb: str) -> None:
    """Refuse a role that has VMs, with ``verb`` in the message."""
    if any(it.role == role["NAME"] for it in MEMBERS.find(call.reader, group_id=group.oid)):
        raise internal_error(f"Unable to {verb} role {role['ID']}, the role has assigned VMs")


def _check_name(group: VmGroup, name: str) -> None:
    """Refuse a role name that is empty, or that the group has already."""
    if not name:
        raise internal_error("Missing NAME in VM group role")
    if group.find_role("NAME", name):
        raise internal_error(f"Role already exists: {name}")


def _take_roles(given: Template) -> list[Vector]:
    """Remove the ROLE attributes from a template, and return them."""
    roles = given.vectors("ROLE")
    given.remove("ROLE")
    return roles


def _single_role(given: TemplateArgument) -> Vector:
    """Return the validated ROLE of a template. Refuse unless that is its only attribute."""
    new = given.accept()
    if (role := new.vector("ROLE")) is None or len(new) != 1:
        raise internal_error("Give one ROLE = [ ... ] and nothing else")
    checks.validate(rules.ROLE, role)
    return role


def _items(given: Mapping[str, str]) -> Role:
    """Return a role's items with stripped values, without the computed ID and VMS."""
    return {key: value.strip() for key, value in given.items() if key not in ("ID", "VMS")}


def _add(group: VmGroup, given: Vector) -> None:
    """Append a role to a group, with the next ID. Refuse a bad name, or too many roles."""
    role = _items(given)
    _check_name(group, role.get("NAME", ""))
    if len(group.roles) >= rules.ROLES_MAX:
        raise internal_error(f"Maximum number of roles in a VM Group reached ({rules.ROLES_MAX})")
    role["ID"] = str(max((int(it["ID"]) for it in group.roles), default=-1) + 1)
    group.roles.append(role)
