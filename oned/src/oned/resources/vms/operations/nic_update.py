"""Changes the bandwidth limits of a NIC, for ``one.vm.updatenic``."""

from oned.agent.protocol import Result, Work
from oned.agent.protocol.devices import LimitNic
from oned.config.restricted import BANDWIDTH_LIMITS
from oned.model.access.permissions import Right
from oned.model.calls import wording
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error, unauthorized, wrong_parameter
from oned.model.calls.registry import Parameter, Registry, Type, integer, template
from oned.model.calls.template_argument import TemplateArgument
from oned.model.common import checks, verbs
from oned.model.vm_states import State
from oned.resources.networks import bandwidth
from oned.resources.vms import attributes, lifecycle
from oned.resources.vms.definition.spec import SIZE_MAX
from oned.resources.vms.lifecycle import ABORT, COMMIT, Kind, Next, Operation, Run, step, work
from oned.resources.vms.model import Vm
from oned.resources.vms.network import nic_links
from oned.resources.vms.steps.hotplug import devices, methods
from oned.resources.vms.steps.teardown import UNPLACED
from oned.resources.vms.storage import stored_files
from oned.template import Vector

_HISTORY_ACTION = 51


class UpdateNic(Operation):
    """Change the bandwidth limits of a NIC. Unless the guest runs, this takes no step."""

    KIND = Kind(
        "nic-update",
        begins_in=(*UNPLACED, *stored_files.STORED, State.POWEROFF, State.SUSPENDED, State.RUNNING),
    )

    nic_id: int
    limits: dict[str, str]

    def begin(self, run: Run) -> Next:
        """Commit if the guest does not run, or the limits stay the same.

        Otherwise start a new history record, and continue with ``limit``.
        """
        if bandwidth.limits(self.limits) == bandwidth.limits(self._nic(run)):
            return COMMIT
        if run.began_in is State.RUNNING:
            run.split_record(_HISTORY_ACTION)
            return self.limit
        return COMMIT

    @step(State.HOTPLUG_NIC)
    def limit(self, run: Run) -> Work:
        """Set the new limits on the host."""
        return self._work(run, self.limits)

    @limit.result
    def limited(self, _run: Run, result: Result) -> Next:
        """Commit on success. Otherwise continue with ``revert``, which restores the old limits."""
        return COMMIT if result["outcome"] == "done" else self.revert

    @step(State.HOTPLUG_NIC)
    def revert(self, run: Run) -> Work:
        """After an error: restore the old limits."""
        return self._work(run, dict(self._nic(run)))

    @revert.result
    def reverted(self, _run: Run, _result: Result) -> Next:
        """Abort, whether or not the old limits could be restored."""
        return ABORT

    def commit(self, run: Run) -> State:
        """Store the new limits in the NIC, and return the state that the VM began in."""
        items = dict.fromkeys(BANDWIDTH_LIMITS, "") | self.limits
        nic = self._nic(run)
        changed = [key for key in items if items[key] != nic.get(key, "")]
        devices.update_nic(run.vm, self.nic_id, items | nic_links.own_limits(nic, changed))
        return run.began_in

    def recover(self, run: Run, *, success: bool) -> Next:
        """Repeat the current step for ``--success``, or continue with ``revert`` for
        ``--failure``.
        """
        return self.retry(run) if success else self.revert

    def _nic(self, run: Run) -> Vector:
        """Return the NIC that is being updated."""
        return devices.get(run.vm, "NIC", self.nic_id)

    def _work(self, run: Run, items: dict[str, str]) -> LimitNic:
        """Build the host's work that gives the NIC the bandwidth limits in ``items``."""
        return LimitNic(
            action="limit-nic",
            machine=work.machine(run.call, run.vm),
            mac=self._nic(run)["MAC"],
            limits=bandwidth.limits(items),
        )


def register(registry: Registry) -> None:
    registry.write(
        "one.vm.updatenic",
        _update,
        *(integer("id"), integer("nic_id"), template("template", secret=True, most=SIZE_MAX)),
        Parameter("append", Type.INT, default=verbs.REPLACE),
        rights=verbs.needed(Right.MANAGE, Vm.KIND),
        summary="Change the bandwidth limits of a NIC",
    )


def _update(call: Call, oid: int, nic_id: int, given: TemplateArgument, how: int) -> int:
    """Begin to change the bandwidth limits of a NIC, and return the VM's ID.

    ``how`` is 0 to replace all of its limits with those in ``given``, or 1 to merge them.
    """
    vm = methods.load(call, oid, "NIC")
    if how not in (verbs.REPLACE, verbs.APPEND):
        raise wrong_parameter("Wrong update type")
    if devices.find(vm, "NIC_ALIAS", nic_id):
        raise action_error("Action not supported for NIC_ALIAS")
    if (nic := devices.find(vm, "NIC", nic_id)) is None:
        raise action_error(f"VM {oid}: NIC {nic_id} does not exist", attribute="NIC_ID")
    refusal = f"Error updating NIC ({nic_id}) for VM {oid}"
    wanted = given.accept()
    if (new := wanted.vector("NIC")) is None or len(wanted) != 1:
        raise action_error(f"{refusal}: Wrong NIC definition, give one NIC and nothing else")
    operation = UpdateNic(nic_id, _read(call, nic, new, appends=how == verbs.APPEND))
    with Draft(call) as draft:
        if not lifecycle.accepts(draft, vm, operation):
            raise action_error(
                f"{refusal}: Wrong state {vm.lifecycle_state.name}",
                attribute="VM_ID",
                reason=wording.in_state(vm.lifecycle_state.name),
            )
        lifecycle.start(draft, draft.update(vm), operation)
    return oid


def _read(call: Call, old: Vector, given: Vector, *, appends: bool) -> dict[str, str]:
    """Validate the update ``given`` of the NIC ``old``, and return the NIC's new bandwidth limits.

    With ``appends``, omitted limits keep their values. ``given`` may repeat the NIC's other items.
    Raises ``Failure`` if it changes one of those, or a limit that is a restricted attribute.
    """
    checks.review(call, attributes.VECTORS["NIC"], given, old)
    new = attributes.items("NIC", {**old, **given} if appends else given)
    known = attributes.items("NIC", old)
    restricted = verbs.restricted(call, Vm.KIND)
    for key in (*BANDWIDTH_LIMITS, *new):
        if new.get(key) == known.get(key):
            continue
        if {"NIC", "NIC/*", f"NIC/{key}"}.intersection(restricted):  # also to remove a limit
            raise unauthorized(
                call.caller.uid,
                f"NIC includes a restricted attribute NIC/{key}",
                attribute=f"NIC/{key}",
            )
        if key not in BANDWIDTH_LIMITS:
            raise action_error(
                f"Cannot update {key}, only {', '.join(BANDWIDTH_LIMITS)}", attribute=f"NIC/{key}"
            )
    bandwidth.check(new)
    return {key: new[key] for key in BANDWIDTH_LIMITS if key in new}
