"""Adds, changes and deletes the scheduled actions of a VM in a draft."""

from collections.abc import Mapping

from oned.model.access.callers import ONEADMIN
from oned.model.access.permissions import Right
from oned.model.accounts.users import NO_EGID, User
from oned.model.calls.access import needs
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure, action_error
from oned.model.common import checks
from oned.model.common.ownership import CHOWNED
from oned.resources.datastores import Datastore
from oned.resources.vms import callers, lifecycle
from oned.resources.vms.attributes.schedules import ACTIONS_MAX, BACKUP, NAME
from oned.resources.vms.backups import images, locks
from oned.resources.vms.model import Vm
from oned.resources.vms.schedules import reading
from oned.resources.vms.schedules.model import OWNER, SCHEDULES, ScheduledAction
from oned.template import Template


def take(draft: Draft, vm: Vm) -> None:
    """Move the SCHED_ACTIONs of a new VM's user template into actions that run as its owner."""
    if vectors := [items for items in vm.template.vectors(NAME) if checks.given(items)]:
        vm.template.remove(NAME)
        egid = callers.group_for(draft.call, vm)
        for number, vector in enumerate(vectors):
            with checks.within(f"{NAME} {number}"):
                blank = allocate(draft, vm)._replace(egid=egid)
                write(draft, vm, blank, vector, may_have_ended=True)


def allocate(draft: Draft, vm: Vm) -> ScheduledAction:
    """Return an empty action with a new ID, for ``write``.

    At the VM's limit, first delete its oldest finished action, or raise ``Failure`` if it has none.
    """
    if len(vm.sched_actions) >= ACTIONS_MAX:
        finished = [action for action in draft.find(SCHEDULES, vm=vm.oid) if not action.is_pending]
        if not finished:
            raise action_error(f"A VM has {ACTIONS_MAX} pending scheduled actions at most")
        delete(draft, vm, finished[0].id)
    # OpenNebula counts from 0, and this counter from 1.
    return ScheduledAction(vm.oid, draft.new_id(SCHEDULES.name) - 1)


def write(
    draft: Draft,
    vm: Vm,
    old: ScheduledAction,
    vector: Mapping[str, str],
    *,
    may_have_ended: bool = False,
) -> None:
    """Apply a vector's items to the action ``old``, and store it for the VM.

    Raises ``Failure`` if it is invalid, or the caller may not perform it. ``may_have_ended``
    accepts a series that is over, as in an old template.
    """
    call = draft.call
    with checks.inside(NAME):
        new = reading.accept(call, old, vector, may_have_ended=may_have_ended)
    check = locks.check if new.action == BACKUP else needs
    call.authorize(check(lifecycle.right(call, reading.operation(new)), vm, Vm.KIND))
    if new.action == BACKUP and (old.action, old.args) != (BACKUP, new.args):
        _warn_of_datastore(call, vm, new)
    vm.sched_actions |= {new.id}
    draft.put(SCHEDULES, new)


def _warn_of_datastore(call: Call, vm: Vm, action: ScheduledAction) -> None:
    """Warn the caller if a scheduled backup has no datastore, or one that would be refused."""
    _, (_, oid, _) = reading.api_call(action)
    try:
        if oid != -1:
            call.load_authorized(Datastore, int(oid), Right.USE)
        images.datastore_of(call, vm, int(oid))
    except Failure as failure:
        call.warn(f"The scheduled backup would be refused: {failure.text}")


def delete(draft: Draft, vm: Vm, *ids: int) -> None:
    """Delete the rows of the scheduled actions ``ids``, and remove them from the VM's list."""
    for action_id in sorted(ids):
        vm.sched_actions -= {action_id}
        draft.delete(SCHEDULES, vm.oid, action_id)


@CHOWNED.of(Vm)
def _follow_owner(draft: Draft, vm: Vm) -> None:
    """After a chown, make the former owner's scheduled actions run as the new owner.

    Actions that an administrator has added still run as that administrator.
    """
    former = draft.call.view(Vm, vm.oid).uid
    if former == vm.uid or not vm.sched_actions:
        return
    user = User.load(draft.call.reader, former)
    is_admin = user is not None and (former == ONEADMIN or ONEADMIN in user.groups)
    for action in draft.find(SCHEDULES, vm=vm.oid):
        if action.uid == OWNER or (action.uid == former and not is_admin):
            draft.put(SCHEDULES, action._replace(uid=OWNER, egid=NO_EGID))


def check_update(vm: Vm, old: Template) -> None:
    """Raise ``Failure`` if an update adds a scheduled action to USER_TEMPLATE.

    It would never run there. Vectors pass if they are empty, have an existing action's ID, or were
    in ``old``, the previous USER_TEMPLATE.
    """
    known_ids = {
        str(action_id) for action_id in vm.sched_actions
    }  # clients may repeat the VM's TEMPLATE
    for vector in vm.template.vectors(NAME):
        if (
            checks.given(vector)
            and vector.get("ID") not in known_ids
            and vector not in old.vectors(NAME)
        ):
            raise action_error(f"An update cannot add a {NAME}: use one.vm.schedadd, or --schedule")
