"""Changes a VM's CPU, vCPUs and memory, for ``one.vm.resize``."""

from decimal import Decimal

from msgspec import UNSET, UnsetType

from oned.agent.protocol import Result, Work, guests
from oned.model.access.permissions import Right
from oned.model.calls import wording
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Parameter, Registry, Type, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, verbs
from oned.model.vm_states import State
from oned.resources.hosts import Host
from oned.resources.vms import attributes, domain, lifecycle
from oned.resources.vms.capacity import sizing
from oned.resources.vms.capacity.dedicated import numa
from oned.resources.vms.capacity.sizing import Size
from oned.resources.vms.definition import pricing
from oned.resources.vms.definition.allocation import RESOURCE
from oned.resources.vms.domain import capacity
from oned.resources.vms.lifecycle import (
    ABORT,
    COMMIT,
    Kind,
    Next,
    Operation,
    Role,
    Run,
    deployment,
    step,
    work,
)
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.hotplug.orders import UNPLUG_SECONDS
from oned.resources.vms.steps.teardown import UNPLACED
from oned.resources.vms.storage import stored_files
from oned.template import Template
from oned.template.schema import Fault, Schema
from oned.template.types import Number

_HISTORY_ACTION = 35
_SIZE = Schema({name: attributes.SINGLES[name] for name in ("CPU", "VCPU", "MEMORY")}, closed=True)


class Resize(Operation):
    """Change a VM's CPU, VCPU and MEMORY. Unless the guest runs, this takes no step.

    While the guest could have either size, quotas and its host count the larger one.
    """

    KIND = Kind("resize", begins_in=(*UNPLACED, State.UNDEPLOYED, State.POWEROFF, State.RUNNING))

    old: Size
    new: Size
    enforce: bool = True
    former_prices: dict[str, str] | UnsetType = UNSET

    def begin(self, run: Run) -> Next:
        """Validate the new size, write it into the VM, and commit unless a running guest must
        change.

        In that case continue with ``resize``. Until the host confirms it, the VM records the larger
        of each old and new value. If the size changes, a VM on a host also gets a new history
        record.
        """
        vm = run.vm
        is_live = run.began_in is State.RUNNING
        if stored_files.has_memory(vm):
            raise action_error("Cannot resize a VM that is resuming from state STOPPED")
        if self.new == self.old:
            return COMMIT
        if numa.is_pinned(vm) and self.new.cpu not in (self.old.cpu, self.new.vcpus):
            raise action_error("The CPU of a pinned VM always equals its VCPU", attribute="CPU")
        if is_live:
            sizing.check_live(vm, self.new)
        sizing.apply(vm, self.new, is_live=is_live)
        if self.new.memory_mb < self.old.memory_mb:
            hardware.check_bootable_memory(vm)
        if numa.is_bound(vm) and not is_live:
            numa.resize(vm)
            run.refit_home()
        domain.check(run.call, vm)
        grows = {
            pricing.CPU: self.new.cpu > self.old.cpu or self.new.vcpus > self.old.vcpus,
            pricing.MEMORY: self.new.memory_mb > self.old.memory_mb,
        }
        self.former_prices = pricing.enlarge(run.call, vm, *filter(grows.get, grows)) or UNSET
        if run.began_in.is_on_host:
            home = run.placement(Role.HOME)
            if self.enforce:
                deployment.check_capacity(vm, run.call.load(Host, home.host_id), home.booked)
            run.split_record(_HISTORY_ACTION)
        if not is_live:
            return COMMIT
        sizing.apply(vm, self.new.at_least(self.old), is_live=True)
        return self.resize

    @step(State.HOTPLUG_RESIZE, seconds=UNPLUG_SECONDS)
    def resize(self, run: Run) -> Work:
        """Give the running guest its new size."""
        return _work(run, self.old, self.new)

    @resize.result
    def resized(self, run: Run, result: Result) -> Next:
        """Record the new size and commit, or continue with ``revert`` after an error."""
        if result["outcome"] != "done":
            return self.revert
        _settle(run, self.new)
        return COMMIT

    @step(State.HOTPLUG_RESIZE, seconds=UNPLUG_SECONDS)
    def revert(self, run: Run) -> Work:
        """After an error: restore the old size. If that fails too, the VM keeps the larger one."""
        return _work(run, self.new, self.old)

    @revert.result
    def reverted(self, run: Run, result: Result) -> Next:
        """Record the old size if it was restored or the guest has stopped, and abort in any
        case.
        """
        if result["outcome"] == "done" or result.get("running") is False:
            _settle(run, self.old)
            pricing.undo(run.vm, self.former_prices or {})
        return ABORT

    def recover(self, run: Run, *, success: bool) -> Next:
        """Repeat the current step for ``--success``, or continue with ``revert`` for
        ``--failure``.
        """
        return self.retry(run) if success else self.revert

    def abandon(self, run: Run) -> None:
        """Write the new size into the VM, which has been taken off its host."""
        sizing.apply(run.vm, self.new, is_live=True)


def _settle(run: Run, size: Size) -> None:
    """Write the final size into the VM and start a history record, unless it has that size."""
    if sizing.size_of(run.vm) != size:
        sizing.apply(run.vm, size, is_live=True)
        run.split_record(_HISTORY_ACTION)


def _work(run: Run, old: Size, new: Size) -> guests.Resize:
    """Build the host's work that resizes a guest from ``old`` to ``new``.

    Unchanged values are 0.
    """
    host = run.call.view(Host, run.vm.current_history.hid)
    return guests.Resize(
        action="resize",
        machine=work.machine(run.call, run.vm),
        vcpus=0 if new.vcpus == old.vcpus else new.vcpus,
        memory_mb=0 if new.memory_mb == old.memory_mb else new.memory_mb,
        shares=0 if new.cpu == old.cpu else capacity.shares(host, new.cpu),
        plugs_memory=sizing.plugs_memory(run.vm),
    )


def register(registry: Registry) -> None:
    registry.write(
        "one.vm.resize",
        _resize,
        *(
            integer("id"),
            template("template"),
            Parameter("enforce", Type.BOOLEAN, default=True),
        ),
        rights=verbs.needed(Right.MANAGE, Vm.KIND),
        summary="Change the CPU, VCPU and MEMORY of a virtual machine",
    )


def _resize(call: Call, oid: int, given: TemplateArgument, enforce: bool) -> int:
    """Begin to resize a VM as a template says, and return its ID.

    Only administrators can skip the check of the host's capacity, by turning ``enforce`` off.
    """
    vm = call.load_authorized(Vm, oid, lifecycle.right(call, "resize"))
    wanted = given.accept()
    verbs.check_restricted(call, RESOURCE, wanted)
    old = sizing.size_of(vm)
    operation = Resize(old, _read(call, vm, wanted, old), enforce or not call.caller.is_admin)
    with Draft(call) as draft:
        if not lifecycle.accepts(draft, vm, operation):
            raise action_error(
                f"Cannot resize a VM in state {vm.lifecycle_state.name}",
                attribute="VM_ID",
                reason=wording.in_state(vm.lifecycle_state.name),
            )
        draft.update(vm)
        if "VCPU" in wanted and "VCPU" not in vm.spec:  # Clients read it back, even the default.
            vm.spec.set("VCPU", str(old.vcpus))
        if (operation.new.cpu, operation.new.vcpus) != (old.cpu, old.vcpus):
            pricing.prepare_resize(call, vm)
        lifecycle.start(draft, vm, operation)
    return oid


def _read(call: Call, vm: Vm, wanted: Template, old: Size) -> Size:
    """Validate the CPU, VCPU and MEMORY in ``wanted``, and return the new size.

    A value that is missing or 0 stays as in ``old``. Clients may repeat other attributes that the
    VM has.
    """
    nonzero = Template.stored(
        attribute
        for attribute in wanted
        if not isinstance(attribute.value, str) or Number().read(attribute.value, None) != 0
    )
    # USER_TEMPLATE may have any text as its CPU, which must not pass for a checked one.
    checks.review(call, _SIZE, nonzero, vm.spec, vm.template, old=Fault.VALUE)
    cpu, vcpus, memory = (
        attributes.SINGLES[name].canonical(nonzero.get(name)) for name in _SIZE.fields
    )
    return Size(Decimal(cpu or old.cpu), int(vcpus or old.vcpus), int(memory or old.memory_mb))
