"""Attaches a NIC or an alias to a VM, for ``one.vm.attachnic``."""

from oned.agent.protocol import Result, Work
from oned.model.calls.failures import referenced
from oned.model.vm_states import State
from oned.resources.vms.contextualization import context
from oned.resources.vms.lifecycle import ABORT, COMMIT, FAIL, Kind, Next, Operation, Run, step
from oned.resources.vms.steps.hotplug import devices, orders
from oned.template import Vector

_HISTORY_ACTIONS = {"NIC": 23, "NIC_ALIAS": 46}


class AttachNic(Operation):
    """Add a NIC, or an alias that only changes the context. A VM that is off needs no step."""

    KIND = Kind("nic-attach", begins_in=(State.RUNNING, State.POWEROFF))

    given: dict[str, str]
    name: devices.Name = "NIC"
    nic_id: int = -1

    def begin(self, run: Run) -> Next:
        """Add the NIC or alias to the VM with a leased address, and start a new history record.

        If the VM is off, commit. Otherwise a NIC continues with ``plug``. An alias continues with
        ``context`` if the context CD has network settings, and else commits.
        """
        with referenced():
            self.nic_id = devices.add_nic(run.draft, run.vm, self.name, Vector(self.given))
        self.given = {}  # It may have secrets, and the operation is stored.
        devices.mark(run.vm, self.name, self.nic_id)
        run.split_record(_HISTORY_ACTIONS[self.name])
        if run.began_in is not State.RUNNING:
            return COMMIT
        return self.plug if self.name == "NIC" else self._announce(run)

    @step(State.HOTPLUG_NIC)
    def plug(self, run: Run) -> Work:
        """Hot-plug the NIC into the running guest."""
        return orders.nic(run, "plug", self.nic_id)

    @plug.result
    def plugged(self, run: Run, result: Result) -> Next:
        """On success, continue with ``context`` if the context CD has network settings, or commit.

        After an error, continue with ``find``, which asks whether the guest has the NIC.
        """
        return self._announce(run) if result["outcome"] == "done" else self.find

    @step(State.HOTPLUG_NIC)
    def find(self, run: Run) -> Work:
        """After an error or `recover`, check whether the guest has the NIC. If so, it stays."""
        return orders.nic(run, "find", self.nic_id)

    @find.result
    def found(self, run: Run, result: Result) -> Next:
        """Abort if the guest lacks the NIC.

        Otherwise continue with ``context`` if needed, or commit.

        Fail if the query has failed, and repeat the query if it was interrupted.
        """
        if result["outcome"] != "done":
            return FAIL if result["outcome"] == "failed" else self.find
        return self._announce(run) if orders.is_attached(result, default=True) else ABORT

    def _announce(self, run: Run) -> Next:
        """Return the step ``context`` if the context CD has network settings, or else
        ``COMMIT``.
        """
        return self.context if context.describes_nics(run.vm) else COMMIT

    @step(State.HOTPLUG_NIC)
    def context(self, run: Run) -> Work:
        """Insert a context CD with the NIC's settings."""
        return orders.context(run)

    @context.result
    def announced(self, _run: Run, _result: Result) -> Next:
        """Commit, whether or not the context CD could be replaced."""
        return COMMIT  # The guest gets the new CD with its next boot at the latest.

    def commit(self, run: Run) -> State:
        """Clear the NIC's ATTACH mark, and return the state that the VM began in."""
        devices.mark(run.vm, self.name, None)
        return run.began_in

    def abort(self, run: Run) -> State:
        """Remove the NIC and its lease, and return the state that the VM began in."""
        devices.remove_nic(run.draft, run.vm, self.nic_id)
        return run.began_in

    def recover(self, run: Run, *, success: bool) -> Next:
        """Continue with ``find``, which asks whether the guest has the NIC, whatever ``success``
        is.

        If only the context CD is left to replace, have the host inspect the VM, after which the
        operation commits.
        """
        return super().recover(run, success=success) if run.step == "context" else self.find

    def abandon(self, run: Run) -> None:
        """Keep the NIC in the VM, and clear its ATTACH mark."""
        self.commit(run)
