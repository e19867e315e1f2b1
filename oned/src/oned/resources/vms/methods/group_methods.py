"""``one.vm.vmgroupadd`` and ``one.vm.vmgroupdel``."""

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Registry, integer, string
from oned.model.vm_states import ACTIVE
from oned.resources.vmgroups.model import MEMBERS
from oned.resources.vms import affinity, lifecycle
from oned.resources.vms.history import transitions
from oned.resources.vms.lifecycle import Role, engine, group_membership, store
from oned.resources.vms.model import Vm


def register(registry: Registry) -> None:
    registry.write(
        "one.vm.vmgroupadd",
        _add,
        *(integer("id"), integer("vmgroup_id"), string("role")),
        rights=("MANAGE VM",),
        summary="Give a virtual machine a role in a VM group that the caller may use",
    )
    registry.write(
        "one.vm.vmgroupdel",
        _remove,
        integer("id"),
        rights=("MANAGE VM",),
        summary="Remove a virtual machine from its VM group",
    )


def _edit(draft: Draft, oid: int, action: str) -> Vm:
    """Return a VM for editing. Raise ``Failure`` if it has ended or the caller lacks the right."""
    vm = draft.call.load_authorized(Vm, oid, lifecycle.right(draft.call, "vmgroup"))
    if not vm.lifecycle_state.exists:
        raise engine.wrong_state(action, vm)
    return draft.update(vm)


def _add(call: Call, oid: int, group_id: int, role: str) -> int:
    """Give a VM a role in a VM group, and return the VM's ID.

    Raises ``Failure`` if it already has a group, or is active on a host that the group's rules
    exclude.
    """
    with Draft(call) as draft:
        vm = _edit(draft, oid, "vmgroup-add")
        if (member := group_membership.of(vm)) and draft.get(MEMBERS, member.group_id, oid):
            raise action_error(
                f"VM {oid} is already in VM group {member.group_id}."
                f" First run: onevm vmgroup-del {oid}"
            )
        group_membership.join(draft, vm, group_id, role)
        run = store.load(draft, vm)
        run.update_group()
        for placement in run.active:
            if vm.state == ACTIVE and placement.role != Role.SOURCE:
                affinity.check(call, vm, placement.host_id, moves=False)
        transitions.log(draft, vm, "I", f"added to VM group {group_id} by {call.caller.uname}")
    return oid


def _remove(call: Call, oid: int) -> int:
    """Remove a VM from its VM group, if it has one, and return the VM's ID."""
    with Draft(call) as draft:
        vm = _edit(draft, oid, "vmgroup-del")
        if group_membership.of(vm):
            group_membership.release(draft, vm)
            vm.spec.remove("VMGROUP")
            transitions.log(draft, vm, "I", f"removed from its VM group by {call.caller.uname}")
    return oid
