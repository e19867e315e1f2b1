"""Keeps a VM's VMGROUP attribute consistent with its row in the table of VM group members."""

from oned.model.access.permissions import Right
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, internal_error
from oned.model.common import references
from oned.resources.vmgroups.model import MEMBERS, Member, VmGroup
from oned.resources.vms import attributes
from oned.resources.vms.model import Vm
from oned.template import Template, Vector

MEMBERS_MAX = 4096


def of(vm: Vm) -> Member | None:
    """Build a member row from the VM's VMGROUP attribute, or return None if it has none.

    The row's host IDs are left unset. The database is not read, so the group may have been deleted.
    """
    named = vm.spec.vector("VMGROUP")
    return Member(int(named["VMGROUP_ID"]), vm.oid, named["ROLE"]) if named else None


def resolve(draft: Draft, vm: Vm) -> None:
    """Add a new VM to the group that its template names.

    Do nothing without a VMGROUP. Raise ``Failure`` if the group or role is missing, the group is
    full, or the caller may not use it.
    """
    for vector in attributes.take(vm, "VMGROUP"):
        if "ROLE" not in vector:
            raise internal_error("Missing role name in VM Group definition")
        vector["VMGROUP"] = vector.get("VMGROUP_NAME", "")
        join(
            draft, vm, references.find_id(draft.call, VmGroup.KIND, vector, vm.uid), vector["ROLE"]
        )


def check_update(vm: Vm, old: Template) -> None:
    """Raise ``Failure`` if an update has put a new VMGROUP into USER_TEMPLATE, where it has no
    effect.

    ``old`` is the USER_TEMPLATE before the update.
    """
    known = [
        attributes.items("VMGROUP", vector)
        for template in (old, vm.spec)
        for vector in template.vectors("VMGROUP")
    ]
    if any(
        attributes.items("VMGROUP", vector) not in ({}, *known)
        for vector in vm.template.vectors("VMGROUP")
    ):
        raise action_error("An update cannot change VMGROUP. Use: onevm vmgroup-add")


def join(draft: Draft, vm: Vm, group_id: int, role: str) -> None:
    """Add a VM to a role of a VM group: set its VMGROUP, and write its member row.

    Raise ``Failure`` if the caller may not use the group, the role is missing, or the group is
    full.
    """
    group = draft.call.load_authorized(VmGroup, group_id, Right.USE)
    if not group.find_role("NAME", role):
        raise action_error(f"Role does not exist in VM Group {group_id}: {role[:128]}")
    if MEMBERS.count(draft.call.reader, group_id) >= MEMBERS_MAX:
        raise action_error(f"A VM group has {MEMBERS_MAX} VMs at most")
    vm.spec.set("VMGROUP", Vector({"VMGROUP_ID": str(group_id), "ROLE": role}))
    draft.put(MEMBERS, Member(group_id, vm.oid, role))


def release(draft: Draft, vm: Vm) -> None:
    """Delete the VM's member row, if it is in a VM group. Its VMGROUP attribute stays."""
    if member := of(vm):
        draft.delete(MEMBERS, member.group_id, vm.oid)


def locate(draft: Draft, vm: Vm, home: int, target: int) -> None:
    """Store the IDs of a VM's host and migration target in its member row, if it has one."""
    if (member := of(vm)) and draft.get(MEMBERS, member.group_id, vm.oid):
        draft.put(MEMBERS, member._replace(host_id=home, target_id=target))
