"""Creates a VM."""

from oned.model import comparison
from oned.model.calls.access import create
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error, referenced
from oned.model.common import checks, usage
from oned.model.common.resource import Resource, at_most
from oned.model.pools import names
from oned.model.vm_states import State
from oned.resources.images import Image
from oned.resources.vms import callers
from oned.resources.vms.capacity import demand
from oned.resources.vms.definition import concealing, pricing, spec
from oned.resources.vms.history import transitions
from oned.resources.vms.history.events import CREATION, Event, Stage
from oned.resources.vms.machine import consoles
from oned.resources.vms.model import Vm
from oned.resources.vms.origin import Origin
from oned.resources.vms.storage import file_images, initial_tpm
from oned.template import Template

RESOURCE: Resource[Vm] = Resource(
    noun="vm",
    model=Vm,
    verbs=("chmod", "chown", "lock"),
    usage=demand.usage,
    quota=at_most(spec.SIZE_MAX),
    after_update=spec.updated,
    conceal=concealing.of_vm,
    decrypted=consoles.with_password,
)


def allocate(draft: Draft, template: Template, *, hold: bool, origin: Origin | None = None) -> Vm:
    """Create and return a VM of the caller, acquire its images and leases, and charge its quotas.

    ``hold`` keeps it from being scheduled. ``origin`` has the stored VM template that ``template``
    comes from, if any. Raises ``Failure`` for an invalid template, a missing right or an exceeded
    quota. Restricted attributes are not checked here, because a stored VM template may have them.
    """
    call = draft.call
    origin = origin or Origin()
    call.authorize(create(Vm.KIND))
    comparison.wait_for_answers(call)  # They may show that the next ID is in use.
    usage.wait_for_quotas(call)
    vm = draft.insert(call.own(Vm(name="", stime=call.now, template=template)))
    vm.name = template.get("NAME") or f"{template.get('TEMPLATE_NAME')[:100] or 'one'}-{vm.oid}"
    if fault := names.check_name(vm.name):
        raise internal_error(fault, attribute="NAME", reason=fault.reason)
    callers.keep_group(call, vm)
    spec.validate(call, vm, origin)
    hold = hold or call.config.vm_submit_on_hold or checks.is_yes(template, "SUBMIT_ON_HOLD")
    for name in ("NAME", "TEMPLATE_NAME", "SUBMIT_ON_HOLD"):
        vm.template.remove(name)
    with referenced():
        spec.resolve(draft, vm, origin)
    pricing.complete(call, vm, origin)
    if hold:
        vm.spec.set("SUBMIT_ON_HOLD", "YES")
    state = _readiness(vm, [draft.edit(Image, oid) for oid in _image_ids(vm)])
    submit(draft, vm, state, cause=f"created by {call.author.uname}")
    transitions.warn(draft, vm, *initial_tpm.claim(draft, vm), *origin.log_lines())
    return vm


def submit(draft: Draft, vm: Vm, state: State, *, cause: str) -> None:
    """Set the state of a VM that was never deployed, update its quota usage, and log ``cause``.

    Raises ``Failure`` if the VM is new and exceeds a quota.
    """
    with demand.recounted(draft, vm, check=vm.lifecycle_state is State.INIT):
        vm.state, vm.lcm_state = state.value
    stage = {State.HOLD: Stage.DONE, State.CLONING_FAILURE: Stage.FAILED}.get(state, Stage.QUEUED)
    event = Event(0, CREATION, stage).requested_by(draft.call)
    transitions.log(draft, vm, "I", f"{cause}; new state is {state.name}", event)


def readiness(call: Call, vm: Vm) -> State:
    """Return the state that a new VM should have, given the current states of its images.

    That is CLONING_FAILURE if one has failed, CLONING while one is not ready, and then HOLD or
    PENDING.
    """
    images = Image.load_all(call.reader, ids := _image_ids(vm))
    return _readiness(vm, images, lacks_some=len(images) < len(ids))


def _image_ids(vm: Vm) -> set[int]:
    """Return the IDs of the images of the VM's disks, kernel, initrd and context files."""
    ids = {int(disk["IMAGE_ID"]) for disk in vm.spec.vectors("DISK") if "IMAGE_ID" in disk}
    return ids.union(file_images.image_ids(vm))


def _readiness(vm: Vm, images: list[Image], *, lacks_some: bool = False) -> State:
    """Return CLONING_FAILURE, CLONING, HOLD or PENDING for a new VM with these images.

    ``lacks_some`` says that further images could not be loaded, so are not ready.
    """
    if any(image.has_failed for image in images):
        return State.CLONING_FAILURE
    if lacks_some or any(image.is_locked for image in images):
        return State.CLONING
    return State.HOLD if vm.spec.get("SUBMIT_ON_HOLD") else State.PENDING
