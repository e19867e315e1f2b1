"""Adds, changes and deletes the scheduled actions of a VM in a draft."""

from __future__ import annotations

from collections.abc import Mapping

from oned.model.calls.access import needs
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.common import checks
from oned.resources.vms import lifecycle
from oned.resources.vms.attributes.schedules import ACTIONS_MAX, NAME
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import reading
from oned.resources.vms.schedules.model import SCHEDULES, ScheduledAction
from oned.template import Template


def take(draft: Draft, vm: Vm) -> None:
    """Turn the vectors in a new VM's template into actions that run as its owner."""
    if vectors := [each for each in vm.template.vectors(NAME) if checks.given(each)]:
        vm.template.remove(NAME)
        for number, vector in enumerate(vectors):
            with checks.within(f"{NAME} {number}"):
                write(draft, vm, allocate(draft, vm), vector)


def allocate(draft: Draft, vm: Vm) -> ScheduledAction:
    """Return an empty action for ``write``. At the limit, it replaces the oldest finished one."""
    if len(vm.sched_actions) >= ACTIONS_MAX:
        finished = [each for each in draft.find(SCHEDULES, vm=vm.oid) if not each.is_pending]
        if not finished:
            raise action_error(f"A VM has {ACTIONS_MAX} pending scheduled actions at most")
        delete(draft, vm, finished[0].id)
    # OpenNebula counts from 0, and this counter from 1.
    return ScheduledAction(vm.oid, draft.new_id(SCHEDULES.name) - 1)


def write(draft: Draft, vm: Vm, old: ScheduledAction, vector: Mapping[str, str]) -> None:
    """Store an action with the vector's items, if the caller may perform it."""
    call, new = draft.call, reading.read(old, vector, vm.stime)
    call.authorize(needs(lifecycle.right(call, reading.operation(new)), vm, Vm.KIND))
    vm.sched_actions |= {new.id}
    draft.put(SCHEDULES, new)


def delete(draft: Draft, vm: Vm, *ids: int) -> None:
    for each in sorted(ids):
        vm.sched_actions -= {each}
        draft.delete(SCHEDULES, vm.oid, each)


def check_update(vm: Vm, old: Template) -> None:
    """Refuse new actions in USER_TEMPLATE, where they would never run."""
    own = {str(each) for each in vm.sched_actions}  # clients may repeat the VM's TEMPLATE
    for vector in vm.template.vectors(NAME):
        if checks.given(vector) and vector.get("ID") not in own and vector not in old.vectors(NAME):
            raise action_error(f"An update cannot add a {NAME}: use one.vm.schedadd, or --schedule")
