"""``resume``, for a VM that is powered off, unknown or halted."""

from oned.agent.protocol import Result, Work
from oned.model.vm_states import State
from oned.resources.hosts.model import Host
from oned.resources.vms import software
from oned.resources.vms.guest import halts
from oned.resources.vms.lifecycle import ABORT, COMMIT, Kind, Next, Operation, Run, step, work
from oned.resources.vms.steps import power

_HISTORY_ACTION = 11


class Resume(Operation):
    """Boot a VM again on its host."""

    KIND = Kind(
        "resume",
        begins_in=(State.POWEROFF, State.UNKNOWN),
        ends_in=(State.RUNNING,),
        actions={"resume": {}},
        replaces=power.HIDDEN,
    )

    def begin(self, run: Run) -> Next:
        """Start a new history record if the VM was off, and continue with ``boot``.

        Refuse a VM that is off if its host lacks the CPU that it asks for.
        """
        if run.began_in is State.POWEROFF:
            software.check_cpu(run.call, run.vm, run.call.view(Host, run.vm.current_history.hid))
            run.new_record()
            run.stamp("rstime")
            run.set_reason(_HISTORY_ACTION)
        return self.boot

    @step({State.POWEROFF: State.BOOT_POWEROFF, State.UNKNOWN: State.BOOT_UNKNOWN})
    def boot(self, run: Run) -> Work:
        """Start the domain, unless it runs."""
        return work.boot(run.call, run.vm)

    @boot.result
    def booted(self, run: Run, result: Result) -> Next:
        """Commit if the guest has booted, and otherwise abort."""
        return COMMIT if power.has_booted(run, result) else ABORT

    def commit(self, _run: Run) -> State:
        """Return RUNNING as the VM's next state."""
        return State.RUNNING

    def abort(self, run: Run) -> State:
        """Return the state that the VM began in. If that is POWEROFF, end the recorded run time."""
        if run.began_in is State.POWEROFF:
            run.stamp("retime")
        return run.began_in

    def wants_guest(self, _run: Run) -> bool:
        """Return True: a guest that is lost with its host meanwhile is restarted."""
        return True


class Wake(Operation):
    """Continue a guest that is paused or asleep."""

    KIND = Kind(
        "wake",
        begins_in=(State.RUNNING,),
        actions={"resume": {}},
        replaces=power.HIDDEN,
        is_hidden=True,
    )

    def may_begin(self, run: Run) -> bool:
        """Return True if the VM is RUNNING, no operation blocks it, and its guest is halted.

        That means that its ERROR shows the domain as paused, asleep or crashed.
        """
        return super().may_begin(run) and bool(halts.shown(run.vm))

    def begin(self, _run: Run) -> Next:
        """Start with the only step, ``wake``."""
        return self.wake

    @step(None)
    def wake(self, run: Run) -> Work:
        """Resume or wake up the domain."""
        return {**run.control("inspect"), "wake": True}

    @wake.result
    def woken(self, _run: Run, _result: Result) -> Next:
        """Commit, whatever the result."""
        return COMMIT

    def commit(self, run: Run) -> State:
        """Return the VM's current state, which this operation does not change."""
        return run.state  # UNKNOWN if its host was lost meanwhile
