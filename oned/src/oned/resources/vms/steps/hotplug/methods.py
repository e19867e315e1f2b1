"""Rights, input and errors of the methods that attach and detach devices."""

from collections.abc import Callable
from dataclasses import replace

from oned.model.access.permissions import Right
from oned.model.calls import wording
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Code, Failure, action_error
from oned.model.calls.registry import Parameter, Registry, integer
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import verbs
from oned.model.vm_states import State
from oned.resources.vms import attributes, lifecycle
from oned.resources.vms.definition.allocation import RESOURCE
from oned.resources.vms.lifecycle import Operation
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.hotplug.devices import Name
from oned.template import Template


def declare(
    registry: Registry, name: str, handler: Callable[..., int], device: Parameter, summary: str
) -> None:
    """Register a writing API method that takes a VM's ID and ``device``, and needs MANAGE."""
    rights = verbs.needed(Right.MANAGE, Vm.KIND)
    registry.write(name, handler, integer("id"), device, rights=rights, summary=summary)


def load(call: Call, oid: int, name: Name) -> Vm:
    """Load a VM, or raise ``Failure`` if the caller may not attach devices of the kind ``name``.

    In VM_*_OPERATIONS, ``disk-attach`` and ``nic-attach`` also stand for detaching.
    """
    return call.load_authorized(Vm, oid, lifecycle.right(call, f"{name.lower()}-attach"))


def read_device(call: Call, vm: Vm, name: Name, given: TemplateArgument) -> dict[str, str]:
    """Validate a template that describes one device, and return that device as written."""
    template = given.accept()
    verbs.check_restricted(call, RESOURCE, template, called=name)
    call.warn(*attributes.validate(replace(vm, template=template, spec=Template()), Template()))
    device = template.vector(name)
    if device is None or len(template) != 1:
        raise action_error(
            f"The template must contain one {name} attribute, and nothing else."
            f" Describe the device with the command's options, or as {name} = [ … ]"
        )
    return dict(device)


def start(call: Call, oid: int, operation: Operation, refusal: str) -> int:
    """Begin an operation on VM ``oid`` and return that ID, or raise ``Failure``.

    ``refusal`` is the start of the error message for a VM in the wrong state.
    """
    with Draft(call) as draft:
        vm = draft.edit(Vm, oid)
        if not lifecycle.accepts(draft, vm, operation):
            text = f"{refusal} VM {oid}, wrong state {vm.lifecycle_state.name}."
            if vm.lifecycle_state not in (states := operation.KIND.begins_in):
                text += f" It must be in the state {' or '.join(state.name for state in states)}."
            reason = wording.in_state(vm.lifecycle_state.name)
            if states == (State.POWEROFF,):
                reason = "Power the VM off first"
            raise action_error(text, attribute="VM_ID", reason=reason)
        try:
            lifecycle.start(draft, vm, operation)
        except Failure as failure:
            # OpenNebula reports the same faults as INTERNAL when it creates a VM.
            if failure.code is Code.INTERNAL:
                raise failure.restated(Code.ACTION, failure.text) from None
            raise
    return oid
