"""The scheduler acts with the rights of each VM's owner."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from oned.model.access.callers import Caller
from oned.model.access.permissions import Right
from oned.model.accounts.users import User
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.calls.draft import UPDATED, Draft
from oned.model.pools.objects import PoolObject
from oned.resources.vms import callers
from oned.resources.vms.model import Vm

_STEERING = ("SCHED_REQUIREMENTS", "SCHED_RANK", "SCHED_DS_REQUIREMENTS", "SCHED_DS_RANK")


def of(call: Call, vm: Vm) -> Caller:
    """Return the VM's owner as a ``Caller``, for permission checks.

    It is limited to one group if the VM has a group restriction (``vm.egid``), or if the owner is
    no administrator and makes this call with a login token for one group.
    """
    user = call.peek(User, vm.uid)
    groups = frozenset(user.groups if user else ())
    owner = Caller(vm.uid, vm.gid, vm.uname, vm.gname, groups, umask=0)
    return callers.limited(owner, callers.group_for(call, vm))


@UPDATED.of(Vm)
def _keep_group(draft: Draft, vm: Vm) -> None:
    """After an owner's update of a VM, limit its scheduling to the group of the caller's login
    token.

    This applies only if the token is limited to one group, and the update changes a SCHED_*
    requirement or rank. So such a token cannot steer the VM to the hosts of its owner's other
    groups. For an administrator, the VM's limit is cleared instead.
    """
    if draft.call.caller.restricted:
        old = draft.call.view(Vm, vm.oid).template
        if any(old.get(name) != vm.template.get(name) for name in _STEERING):
            callers.keep_group(draft.call, vm)


def rights(call: Call, user: Caller) -> Callable[[Right, PoolObject], bool]:
    """Return a function that tests whether ``user`` has a given right on an object."""
    rules = call.rules
    return lambda right, target: (
        not access.refusal(user, access.needs(right, target, target.KIND), rules)
    )


@contextmanager
def acting_for(call: Call, vm: Vm) -> Iterator[None]:
    """Within the block, the call has only the rights of the VM's owner."""
    caller = call.caller
    call.caller = of(call, vm)
    try:
        yield
    finally:
        call.caller = caller
