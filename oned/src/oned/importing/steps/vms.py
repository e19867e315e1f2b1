"""Virtual machines. Each is converted and stored before the next is read."""

from __future__ import annotations

from oned.importing.bodies import Element
from oned.importing.findings import Severity
from oned.importing.steps import history, placing, schedules, vm_attributes
from oned.importing.steps.backups import Backups
from oned.importing.steps.leases import Leases
from oned.importing.steps.vm_references import References
from oned.importing.workspace import NO_ACTION, WAIT, Workspace
from oned.model.vm_states import ACTIVE, State
from oned.resources.vms import holdings, imported, storing
from oned.resources.vms.model import HistoryRecord, Vm
from oned.resources.vms.schedules.model import ScheduledAction

_STEADY = (
    *(State.PENDING, State.HOLD, State.RUNNING, State.UNKNOWN, State.POWEROFF, State.SUSPENDED),
    *storing.STORED,
)
_STATES = {each.value: each for each in State}
_CHANGE = "Change it in OpenNebula, for example with 'onevm updateconf'."
_RECOVER = "Run 'onevm recover' in OpenNebula."


def convert(space: Workspace, leases: Leases) -> References:
    """Store all VMs, and return what they use."""
    references, actions = References(space, leases), schedules.read(space)
    backups = Backups(space, actions)
    wild, last = space.staging.keys("vm_import"), list[HistoryRecord | None]()

    def vm(found: Vm, _element: Element) -> None:
        found.record = last.pop()
        if found.state != ACTIVE:
            found.lcm_state = 0
        backups.link(found)
        own = actions.pop(("VM", found.oid), [])
        if found.state == State.DONE.value[0]:
            found.sched_actions = set()
            history.convert(space, found)
            space.store(found)
            return
        if found.oid in wild:
            space.unsupported(found, "It is a wild VM that was imported from its host", _RECOVER)
        _living(space, found, references, own)

    space.each(Vm, vm, prepare=lambda element: last.append(history.detach_last(element)))
    history.convert_bills(space)
    for (kind, oid), orphans in actions.items():
        for each in orphans:
            problem = f"Its {kind} {oid} does not exist, so it is left out"
            space.add(Severity.NOTE, "SCHED_ACTION", each.id, problem, NO_ACTION)
    return references


def _living(
    space: Workspace, vm: Vm, references: References, actions: list[ScheduledAction]
) -> None:
    draft = space.draft()
    _check_state(space, vm)
    vm.spec.remove("SECURITY_GROUP_RULE")  # They are shown from the groups.
    for problem in vm_attributes.normalize(vm, space.config.encrypted_attributes.get("VM", ())):
        space.unsupported(vm, problem, _CHANGE)
    for problem in vm_attributes.template_faults(vm.template, vectors=False):
        space.note(vm, f"In its USER_TEMPLATE, {problem}", "It is kept, but has no effect.")
    for problem, action in imported.obstacles(vm):
        space.unsupported(vm, problem, action)
    history.convert(space, vm)
    if vm.record is None and (
        vm.lifecycle_state.is_on_host or vm.lifecycle_state in storing.STORED
    ):
        raise ValueError("it has no history record")
    references.add(draft, vm)
    placing.place(space, draft, vm)
    schedules.store(space, vm, actions)
    if vm.read_only and vm.lifecycle_state is State.PENDING:
        vm.state = State.HOLD.value[0]
    vm.resched = 0 if vm.read_only else vm.resched
    space.charge(vm, holdings.usage(vm))
    space.store(vm, draft)


def _check_state(space: Workspace, vm: Vm) -> None:
    """A read-only VM has no operation, so it gets the steady state that holds the same."""
    state = _STATES.get((vm.state, vm.lcm_state))
    if state in _STEADY:
        return
    if state and state.is_failure:
        space.unsupported(vm, f"It is in the state {state.name}", _RECOVER)
    else:
        name = state.name if state else f"{vm.state}/{vm.lcm_state}"
        space.unsupported(vm, f"It is in the transient state {name}", WAIT)
    steady = State.UNKNOWN if vm.state == ACTIVE else State.HOLD
    if state and state.exists and not state.counts_as_running:
        steady = State.POWEROFF if state.is_on_host else State.UNDEPLOYED
    vm.state, vm.lcm_state = steady.value
