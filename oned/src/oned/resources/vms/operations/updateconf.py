"""``one.vm.updateconf``; ``definition.configuration`` changes the VM's TEMPLATE."""

from oned.agent.protocol import Result, Work
from oned.model.access.permissions import Right
from oned.model.calls import wording
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import internal_error, wrong_parameter
from oned.model.calls.registry import Parameter, Registry, Type, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import verbs
from oned.model.vm_states import State
from oned.resources.vms import lifecycle
from oned.resources.vms.definition import configuration
from oned.resources.vms.definition.spec import SIZE_MAX
from oned.resources.vms.lifecycle import COMMIT, Kind, Next, Operation, Run, step, store
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.hotplug import orders
from oned.resources.vms.storage import stored_files

_STATES = (
    *("PENDING", "HOLD", "CLONING", "CLONING_FAILURE", "RUNNING", "POWEROFF", "UNDEPLOYED"),
    *("SHUTDOWN", "SHUTDOWN_POWEROFF", "SHUTDOWN_UNDEPLOY", "CLEANUP_RESUBMIT", "CLEANUP_DELETE"),
    *("PROLOG", "PROLOG_FAILURE", "PROLOG_UNDEPLOY", "PROLOG_UNDEPLOY_FAILURE"),
    *("EPILOG", "EPILOG_FAILURE", "EPILOG_UNDEPLOY", "EPILOG_UNDEPLOY_FAILURE"),
    *("PROLOG_MIGRATE_POWEROFF", "PROLOG_MIGRATE_POWEROFF_FAILURE"),
    *("BOOT_FAILURE", "BOOT_UNDEPLOY_FAILURE"),
    *("HOTPLUG_PROLOG_POWEROFF", "HOTPLUG_EPILOG_POWEROFF", "HOTPLUG_SAVEAS_POWEROFF"),
    *("DISK_SNAPSHOT_POWEROFF", "DISK_SNAPSHOT_REVERT_POWEROFF", "DISK_SNAPSHOT_DELETE_POWEROFF"),
)
"""As in OpenNebula. Except for RUNNING, the guest boots again before it could see a change."""


class UpdateContext(Operation):
    """Give a running guest the CONTEXT that `updateconf` has changed."""

    KIND = Kind("updateconf", begins_in=(State.RUNNING,))

    def begin(self, _run: Run) -> Next:
        """Start with the only step, ``context``."""
        return self.context

    @step(State.HOTPLUG)
    def context(self, run: Run) -> Work:
        """Insert a new context CD."""
        return orders.context(run)

    @context.result
    def inserted(self, _run: Run, _result: Result) -> Next:
        """Commit, whether or not the context CD could be replaced."""
        return COMMIT  # The guest gets the new CD with its next boot at the latest.


def register(registry: Registry) -> None:
    registry.write(
        "one.vm.updateconf",
        _update,
        *(integer("id"), template("template", secret=True, most=2 * SIZE_MAX)),
        Parameter("append", Type.INT, default=verbs.REPLACE),
        rights=verbs.needed(Right.MANAGE, Vm.KIND),
        summary=f"Change {', '.join(configuration.NAMES)}, TPM of a virtual machine",
    )


def _update(call: Call, oid: int, given: TemplateArgument, how: int) -> int:
    """Apply the machine settings, CONTEXT and BACKUP_CONFIG in ``given``, and return the VM's ID.

    ``how`` is 0 to replace the VM's settings, or 1 to merge into them. If a running guest's CONTEXT
    changes, begin to replace its context CD.
    """
    vm = call.load_authorized(Vm, oid, lifecycle.right(call, "updateconf"))
    if how not in (verbs.REPLACE, verbs.APPEND):
        raise wrong_parameter("Wrong update type")
    state = State.STOPPED if stored_files.has_memory(vm) else vm.lifecycle_state.without_backup
    if state.name not in _STATES:
        raise internal_error(
            f"configuration cannot be updated in state {state.name}",
            attribute="VM_ID",
            reason=wording.in_state(state.name),
        )
    context = hardware.section(vm, "CONTEXT")
    with Draft(call) as draft:
        with store.editing(draft, draft.update(vm)) as run:
            run.log("I", f"updateconf by {call.caller.uname}")
            configuration.update(run, given.accept(), appends=how == verbs.APPEND)
        if state is State.RUNNING and hardware.section(vm, "CONTEXT") != context:
            lifecycle.start(draft, vm, UpdateContext(), cause="context changed")
    return oid
