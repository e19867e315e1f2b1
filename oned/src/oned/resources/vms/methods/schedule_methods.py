"""``one.vm.schedadd``, ``schedupdate`` and ``scheddelete``."""

from oned.model.access.permissions import Right
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Registry, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import verbs
from oned.resources.vms import lifecycle
from oned.resources.vms.attributes.schedules import BACKUP, NAME
from oned.resources.vms.backups import locks
from oned.resources.vms.definition.allocation import RESOURCE
from oned.resources.vms.history import transitions
from oned.resources.vms.lifecycle import engine
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import editing
from oned.resources.vms.schedules.model import SCHEDULES, ScheduledAction


def register(registry: Registry) -> None:
    rights = verbs.needed(Right.MANAGE, Vm.KIND)
    vm = integer("id")
    action = integer("sched_id")
    definition = template("template")
    registry.write(
        "one.vm.schedadd", _add, vm, definition, rights=rights, summary="Schedule an action"
    )
    registry.write(
        "one.vm.schedupdate",
        _update,
        *(vm, action, definition),
        rights=rights,
        summary="Change a scheduled action",
    )
    registry.write(
        "one.vm.scheddelete",
        _delete,
        *(vm, action),
        rights=rights,
        summary="Delete a scheduled action",
    )


def _add(call: Call, oid: int, given: TemplateArgument) -> int:
    """Add a scheduled action to a VM, and return its ID. Only a backup ignores the VM's lock."""
    with Draft(call) as draft:
        vm = _load(draft, oid, may_be_locked=True)
        action_id = _write(draft, vm, editing.allocate(draft, vm), given)
        if _find(draft, oid, action_id).action != BACKUP:
            call.authorize(needs(lifecycle.right(call, "sched-action"), vm, Vm.KIND))
        return action_id


def _update(call: Call, oid: int, sched_id: int, given: TemplateArgument) -> int:
    """Change a VM's scheduled action, and return the action's ID."""
    with Draft(call) as draft:
        return _write(draft, _load(draft, oid), _find(draft, oid, sched_id), given)


def _delete(call: Call, oid: int, sched_id: int) -> int:
    """Delete a VM's scheduled action, and return the VM's ID."""
    with Draft(call) as draft:
        vm = _load(draft, oid)
        editing.delete(draft, vm, _find(draft, oid, sched_id).id)
        transitions.log(
            draft, vm, "I", f"scheduled action {sched_id} deleted by {call.caller.uname}"
        )
    return oid


def _load(draft: Draft, oid: int, *, may_be_locked: bool = False) -> Vm:
    """Return a VM for editing. Raise ``Failure`` if it has ended or the caller lacks the right."""
    call = draft.call
    right = lifecycle.right(call, "sched-action")
    vm = locks.load(call, Vm, oid, right) if may_be_locked else call.load_authorized(Vm, oid, right)
    if not vm.lifecycle_state.exists:
        raise engine.wrong_state("sched-action", vm)
    return draft.update(vm)


def _find(draft: Draft, oid: int, sched_id: int) -> ScheduledAction:
    """Return a scheduled action of VM ``oid``, or raise ``Failure`` if it does not exist."""
    action = draft.get(SCHEDULES, oid, sched_id)
    if action is None:
        raise action_error(f"{NAME} with id = {sched_id} doesn't exist", attribute="SCHED_ID")
    return action


def _write(draft: Draft, vm: Vm, old: ScheduledAction, given: TemplateArgument) -> int:
    """Apply the SCHED_ACTION in a template to ``old``, store and log it, and return its ID.

    From now on the action runs as the caller.
    """
    caller = draft.call.caller
    new = given.accept()
    verbs.check_restricted(draft.call, RESOURCE, new, called=NAME)
    vectors = new.vectors(NAME)
    if len(vectors) != 1:
        raise action_error(f"{'More than one' if vectors else 'No'} {NAME} attribute in template")
    # An action runs as its last editor, so an edit cannot borrow another user's rights.
    own = old._replace(uid=caller.uid, egid=caller.egid)
    editing.write(draft, vm, own, vectors[0])
    transitions.log(draft, vm, "I", f"scheduled action {old.id} set by {caller.uname}")
    return old.id
