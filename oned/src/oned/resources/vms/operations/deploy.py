"""The first start of a VM on a host; ``lifecycle.deployment`` checks host and datastore."""

from oned.agent.protocol import Result, Work
from oned.model.common import checks
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms import domain
from oned.resources.vms.lifecycle import (
    COMMIT,
    COPY_SECONDS,
    FAIL,
    Kind,
    Next,
    Operation,
    Role,
    Run,
    step,
    work,
)
from oned.resources.vms.machine import defaults
from oned.resources.vms.steps import power, teardown
from oned.resources.vms.storage import volumes


class Deploy(Operation):
    """Create a VM's disks on a host, and boot it."""

    KIND = Kind("deploy", begins_in=(State.PENDING, State.HOLD), ends_in=(State.RUNNING,))

    host_id: int = -1
    datastore_id: int = -1

    def begin(self, run: Run) -> Next:
        """Apply the host's defaults, reserve its capacity and storage, and continue with
        ``prepare``.
        """
        datastore = run.call.view(Datastore, self.datastore_id)
        host = run.draft.edit(Host, self.host_id)
        if defaults.pin(run.call, run.vm, host):
            with checks.within(f"With the defaults of host [{host.oid}]"):
                domain.check(run.call, run.vm)
        teardown.set_saving(run.vm, "YES")  # it may be recreated after its disks were saved
        volumes.bind(run.draft, run.vm, datastore)
        run.place(Role.HOME, host, datastore)
        run.stamp("pstime")
        return self.prepare

    @step(State.PROLOG, seconds=COPY_SECONDS, fails_to=State.PROLOG_FAILURE)
    def prepare(self, run: Run) -> Work:
        """Create the disks in the system datastore."""
        return work.prepare(run.call, run.vm)

    @prepare.result
    def prepared(self, run: Run, result: Result) -> Next:
        """Record the end of the prolog and continue with ``boot``, or fail after an error."""
        if result["outcome"] != "done":
            return FAIL
        run.stamp("petime", "rstime")
        return self.boot

    @step(State.BOOT, fails_to=State.BOOT_FAILURE)
    def boot(self, run: Run) -> Work:
        """Start the domain."""
        return work.boot(run.call, run.vm)

    @boot.result
    def booted(self, run: Run, result: Result) -> Next:
        """Commit if the guest has booted. Otherwise record the end of its run time, and fail."""
        if power.has_booted(run, result):
            return COMMIT
        run.stamp("retime")
        return FAIL

    def commit(self, _run: Run) -> State:
        """Return RUNNING as the VM's next state."""
        return State.RUNNING
