"""Detaches a NIC or an alias from a VM, for ``one.vm.detachnic``."""

from oned.agent.protocol import Result, Work
from oned.model.calls.call import Call
from oned.model.calls.failures import action_error
from oned.model.calls.registry import Registry, integer
from oned.model.vm_states import State
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.contextualization import context
from oned.resources.vms.lifecycle import ABORT, COMMIT, Kind, Next, Operation, Run, step
from oned.resources.vms.network import routers
from oned.resources.vms.operations import pci_devices
from oned.resources.vms.steps.hotplug import devices, methods, orders

_HISTORY_ACTION = 24
_ALIAS_HISTORY_ACTION = 47


class DetachNic(Operation):
    """Remove a NIC, or an alias that only changes the context. A VM that is off needs no step."""

    KIND = Kind("nic-detach", begins_in=(State.RUNNING, State.POWEROFF))

    nic_id: int

    def begin(self, run: Run) -> Next:
        """Start a new history record, mark the NIC as being detached, and continue with ``unplug``.

        If the VM is off, remove the NIC now and commit. An alias needs no unplug: remove its
        context variables, and continue with ``context`` if needed, or commit. Raises ``Failure`` if
        the VM has no NIC or alias with this ID.
        """
        if alias := devices.find(run.vm, "NIC_ALIAS", self.nic_id):
            run.split_record(_ALIAS_HISTORY_ACTION)
            context.remove_nic(run.vm, alias)  # its lease is freed once the guest has been told
            return self._announce(run)
        if devices.find(run.vm, "NIC", self.nic_id) is None:
            raise action_error(
                f"Could not detach NIC with NIC_ID {self.nic_id}, it does not exist.",
                attribute="NIC_ID",
            )
        devices.mark(run.vm, "NIC", self.nic_id)
        run.split_record(_HISTORY_ACTION)
        return self.unplug if run.began_in is State.RUNNING else self._remove(run)

    @step(State.HOTPLUG_NIC, seconds=orders.UNPLUG_SECONDS)
    def unplug(self, run: Run) -> Work:
        """Ask the guest to release the NIC, and wait. Only then is its lease freed."""
        return orders.nic(run, "unplug", self.nic_id)

    @unplug.result
    def unplugged(self, run: Run, result: Result) -> Next:
        """On success, remove the NIC with its aliases and leases, and continue with ``context`` or
        commit.

        After an error, continue with ``find``, which asks whether the guest still has the NIC.
        """
        return self._remove(run) if result["outcome"] == "done" else self.find

    @step(State.HOTPLUG_NIC)
    def find(self, run: Run) -> Work:
        """After an error or `recover`, check whether the guest has the NIC. If so, it stays."""
        return orders.nic(run, "find", self.nic_id)

    @find.result
    def found(self, run: Run, result: Result) -> Next:
        """Abort if the guest still has the NIC. Otherwise remove it with its aliases and leases.

        Then continue with ``context`` if needed, or commit. Abort if the query has failed, and
        repeat the query if it was interrupted.
        """
        if result["outcome"] != "done":
            return ABORT if result["outcome"] == "failed" else self.find
        return ABORT if orders.is_attached(result, default=False) else self._remove(run)

    def _remove(self, run: Run) -> Next:
        """Remove the NIC with its aliases and leases from the VM.

        Continue with ``context`` if a running guest's context CD has network settings, and
        otherwise commit.
        """
        devices.remove_nic(run.draft, run.vm, self.nic_id)
        return self._announce(run)

    def _announce(self, run: Run) -> Next:
        """Return ``context`` if a running guest's context CD has network settings, else
        ``COMMIT``.
        """
        is_outdated = run.began_in is State.RUNNING and context.describes_nics(run.vm)
        return self.context if is_outdated else COMMIT

    @step(State.HOTPLUG_NIC)
    def context(self, run: Run) -> Work:
        """Insert a context CD without the NIC's settings."""
        return orders.context(run)

    @context.result
    def announced(self, _run: Run, _result: Result) -> Next:
        """Commit, whether or not the context CD could be replaced."""
        return COMMIT  # The guest gets the new CD with its next boot at the latest.

    def commit(self, run: Run) -> State:
        """Remove a detached alias and its lease, and return the state that the VM began in."""
        if devices.find(run.vm, "NIC_ALIAS", self.nic_id):
            devices.remove_nic(run.draft, run.vm, self.nic_id)
        return run.began_in

    def abort(self, run: Run) -> State:
        """Clear the NIC's ATTACH mark, and return the state that the VM began in.

        If an alias was being detached, it is removed even so, because it has already left the
        context.
        """
        devices.mark(run.vm, "NIC", None)
        return self.commit(run)  # an alias has left the context already

    def recover(self, run: Run, *, success: bool) -> Next:
        """Continue with ``find``, which asks whether the guest has the NIC, whatever ``success``
        is.

        If only the context CD is left to replace, have the host inspect the VM, after which the
        operation commits.
        """
        return super().recover(run, success=success) if run.step == "context" else self.find

    def abandon(self, run: Run) -> None:
        """Clear the ATTACH mark of a NIC that was not yet removed, so that the VM keeps it.

        If an alias was being detached, remove it with its lease.
        """
        self.abort(run)


def register(registry: Registry) -> None:
    summary = "Remove a NIC from a virtual machine"
    methods.declare(registry, "one.vm.detachnic", _detach, integer("nic_id"), summary)


def _detach(call: Call, oid: int, nic_id: int) -> int:
    """Begin to detach a NIC, an alias or a PCI NIC, and return the VM's ID."""
    vm = methods.load(call, oid, "NIC")
    routers.refuse_member(vm)
    for device in pci.nics(vm):
        if device["NIC_ID"] == str(nic_id):
            return pci_devices.detach(call, oid, int(device["PCI_ID"]))
    return methods.start(call, vm.oid, DetachNic(nic_id=nic_id), "Could not detach NIC from")
