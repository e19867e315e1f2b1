"""``onevm suspend``, and ``onevm resume`` of a suspended VM."""

from oned.agent.protocol import Result, Work
from oned.agent.protocol.guests import Checkpoint, CheckpointVerb
from oned.model.calls.call import Call
from oned.model.vm_states import State
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.lifecycle import (
    COMMIT,
    COPY_SECONDS,
    Kind,
    Next,
    Operation,
    Run,
    step,
    work,
)
from oned.resources.vms.machine import booted
from oned.resources.vms.model import Vm

_SUSPEND, _RESUME = 10, 11
"""Values of ACTION in a history record."""


def checkpoint(call: Call, vm: Vm, verb: CheckpointVerb) -> Checkpoint:
    """Build the host's work that saves, restores or inspects the file with a guest's memory."""
    return Checkpoint(action="checkpoint", verb=verb, machine=work.machine(call, vm))


def advise_discarding(run: Run, action: str = "poweroff") -> None:
    """Append the command that discards a checkpoint to the error of a failed restore, if any."""
    if run.problem:
        run.problem += (
            ". If no host can restore the saved memory, discard it with"
            f" 'onevm {action} --hard {run.vm.oid}'"
        )


class _Checkpointing(Operation):
    """The base of suspend and resume, which end in the state that the host reports."""

    is_running: bool = False
    is_saved: bool = True

    @step(None, seconds=COPY_SECONDS)
    def inspect(self, run: Run) -> Work:
        """The host reports whether the guest runs or has a checkpoint."""
        return checkpoint(run.call, run.vm, "inspect")

    @inspect.result
    def inspected(self, _run: Run, result: Result) -> Next:
        """Remember whether the guest runs or has a checkpoint, and commit."""
        self.is_running = result.get("running", self.is_running)
        # Unless the host denies it, assume a checkpoint: a boot would outdate one, whereas a
        # restore detects that it is missing.
        self.is_saved = result.get("details", {}).get("saved") is not False
        return COMMIT

    def recover(self, run: Run, *, success: bool) -> Next:
        """Continue with ``inspect``. ``success`` counts only if the host cannot tell the state."""
        self.is_running = success == (run.began_in is State.SUSPENDED)
        return self.inspect

    def wants_guest(self, run: Run) -> bool:
        """Return True if the guest should be restarted when its host fails during this operation.

        That is so for a resume, and not for a suspend.
        """
        return run.began_in is State.SUSPENDED

    def commit(self, run: Run) -> State:
        """Return RUNNING if the guest runs, SUSPENDED if it has a checkpoint, or else POWEROFF.

        Unless it runs, record the end of its run time in the history.
        """
        if self.is_running:
            return State.RUNNING
        run.stamp("retime")
        return State.SUSPENDED if self.is_saved else State.POWEROFF


class Suspend(_Checkpointing):
    """Save a guest's memory and stop it. The VM keeps its capacity on the host."""

    KIND = Kind(
        "suspend",
        begins_in=(State.RUNNING,),
        ends_in=(State.SUSPENDED, State.POWEROFF),
        actions={"suspend": {}},
    )

    def begin(self, run: Run) -> Next:
        """Record the reason, clear RESCHED and continue with ``save``.

        Refuse a VM with PCI devices.
        """
        pci.check_memory_can_be_saved(run.vm)
        booted.keep_cpu(run.call, run.vm)
        run.set_reason(_SUSPEND)
        run.vm.resched = False
        return self.save

    def goal(self, _run: Run) -> State:
        """Return SUSPENDED: a failed save also commits, with another state."""
        return State.SUSPENDED

    @step(State.SAVE_SUSPEND, seconds=COPY_SECONDS)
    def save(self, run: Run) -> Work:
        """The host writes the guest's memory to a checkpoint, and stops the guest."""
        return checkpoint(run.call, run.vm, "save")

    @save.result
    def saved(self, _run: Run, result: Result) -> Next:
        """Commit on success, and otherwise continue with ``inspect``."""
        return COMMIT if result["outcome"] == "done" else self.inspect


class Restore(_Checkpointing):
    """Continue a suspended guest."""

    KIND = Kind(
        "restore",
        begins_in=(State.SUSPENDED,),
        ends_in=(State.RUNNING, State.POWEROFF),
        actions={"resume": {}},
    )

    def begin(self, run: Run) -> Next:
        """Start a new history record, and continue with ``restore``.

        Refuse the VM if its host has got another CPU since the guest booted.
        """
        advice = f"Migrate the VM, or discard its memory: onevm poweroff --hard {run.vm.oid}"
        booted.check_home(run.call, run.vm, booted.processor(run.call, run.vm), advice)
        run.new_record()
        run.set_reason(_RESUME)
        run.stamp("rstime")
        return self.restore

    def goal(self, _run: Run) -> State:
        """Return RUNNING: a failed restore also commits, with another state."""
        return State.RUNNING

    @step(State.BOOT_SUSPENDED, seconds=COPY_SECONDS)
    def restore(self, run: Run) -> Work:
        """The host loads the checkpoint, deletes it, and lets the guest run."""
        return checkpoint(run.call, run.vm, "restore")

    @restore.result
    def restored(self, run: Run, result: Result) -> Next:
        """On success, remember that the guest runs, and commit.

        Otherwise continue with ``inspect``.
        """
        self.is_running = result["outcome"] == "done"
        advise_discarding(run)
        return COMMIT if self.is_running else self.inspect
