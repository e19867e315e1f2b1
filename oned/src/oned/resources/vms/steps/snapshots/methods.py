"""Declares and starts the methods on disks and snapshots."""

from collections.abc import Callable

from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.registry import Parameter, Registry, integer
from oned.model.common import verbs
from oned.resources.vms import lifecycle
from oned.resources.vms.lifecycle import Operation
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.hotplug import methods


def declare(
    registry: Registry, verb: str, handler: Callable[..., int], summary: str, *rest: Parameter
) -> None:
    """Register the API method ``one.vm.<verb>``, which takes a VM's ID and ``rest``."""
    rights = verbs.needed(Right.MANAGE, Vm.KIND)
    registry.write(f"one.vm.{verb}", handler, integer("id"), *rest, rights=rights, summary=summary)


def start(call: Call, oid: int, right: str, operation: Operation, refusal: str) -> int:
    """Authorize and begin an operation on VM ``oid``, and return that ID.

    ``right`` is its name in VM_*_OPERATIONS. ``refusal`` is the start of the error message for a VM
    in the wrong state.
    """
    call.load_authorized(Vm, oid, lifecycle.right(call, right))
    return methods.start(call, oid, operation, refusal)
