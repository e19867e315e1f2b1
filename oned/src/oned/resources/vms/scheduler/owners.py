"""The scheduler acts with the rights of each VM's owner."""

from __future__ import annotations

from collections.abc import Callable, Iterator
from contextlib import contextmanager

from oned.model.access.callers import Caller
from oned.model.access.permissions import Right
from oned.model.accounts.users import User
from oned.model.calls import access
from oned.model.calls.call import Call
from oned.model.pools.objects import PoolObject
from oned.resources.vms.model import Vm


def of(call: Call, vm: Vm) -> Caller:
    user = User.load(call.reader, vm.uid)
    groups = frozenset(user.groups if user else ())
    return Caller(vm.uid, vm.gid, vm.uname, vm.gname, groups, umask=0)


def rights(call: Call, user: Caller) -> Callable[[Right, PoolObject], bool]:
    rules = call.rules
    return lambda right, it: not access.refusal(user, access.needs(right, it, it.KIND), rules)


@contextmanager
def acting_for(call: Call, vm: Vm) -> Iterator[None]:
    """Within the block, the call has only the rights of the VM's owner."""
    caller, call.caller = call.caller, of(call, vm)
    try:
        yield
    finally:
        call.caller = caller
