"""Cold migration: the guest does not run while its files move.

An *operation* changes the VM in ``run`` in *steps*. A ``@step`` method only returns the *work* of
an *order*, a stored request to a host, and its docstring says what the host then does. A method
that returns ``Next`` only chooses what follows: it *continues* with a step, *commits* (succeeds),
*aborts* (rolls back), or *fails* (waits for an administrator's ``onevm recover``).

A *checkpoint* is a file with the guest's memory. To *give up* the migration is to leave the VM on
its source, and clean up the target. A *fenced* host has been forced off.
"""

from __future__ import annotations

from oned.agent.protocol import Result, Work
from oned.model.calls import wording
from oned.model.calls.failures import action_error
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import COPY_SECONDS, FAIL, Kind, Next, Role, Run, step, work
from oned.resources.vms.model import Vm
from oned.resources.vms.operations import suspend
from oned.resources.vms.operations.live_migrate import LiveMigrate
from oned.resources.vms.steps import power
from oned.resources.vms.steps.migration import orders
from oned.resources.vms.steps.migration.move import Move
from oned.resources.vms.storage import volumes

SAVE, POWEROFF, POWEROFF_HARD = MODES = range(3)
"""How a running guest is stopped: the ``type`` of one.vm.migrate."""

_REASONS = {SAVE: 1, POWEROFF: 48, POWEROFF_HARD: 49}
"""The ACTION of the history record."""
_COPYING = {
    State.RUNNING: State.PROLOG_MIGRATE,
    State.POWEROFF: State.PROLOG_MIGRATE_POWEROFF,
    State.SUSPENDED: State.PROLOG_MIGRATE_SUSPEND,
}
_NOT_COPIED = {began: State[f"{state.name}_FAILURE"] for began, state in _COPYING.items()}


class Migrate(Move):
    """Stops a guest, moves its files to another host or datastore, and starts it there."""

    KIND = Kind("migrate", begins_in=tuple(_COPYING), ends_in=(State.POWEROFF, State.SUSPENDED))

    mode: int = SAVE
    copy_began: int = 0

    def begin(self, run: Run) -> Next:
        """Validate and reserve the target, and continue with ``prepare``."""
        if run.began_in is not State.RUNNING:
            self.mode = SAVE
        self.has_checkpoint = run.began_in is State.SUSPENDED
        self.reserve(run, keeps_memory=self.mode == SAVE and run.began_in is not State.POWEROFF)
        return self.prepare

    @step(_COPYING | {State.RUNNING: State.SAVE_MIGRATE}, on=Role.TARGET)
    def prepare(self, run: Run) -> Work:
        """The target checks that it can take the VM, before the guest is disturbed."""
        return orders.prepare(run, self.migration)

    @prepare.result
    def prepared(self, run: Run, result: Result) -> Next:
        """Continue with ``save`` or ``stop`` for a running guest, and otherwise with moving the
        files.

        After an error, give up the migration.
        """
        if result["outcome"] != "done":
            return self.leave(run)
        if not self.is_running:
            return self._move(run)
        return self.save if self.mode == SAVE else self.stop

    @step(State.SAVE_MIGRATE, seconds=COPY_SECONDS)
    def save(self, run: Run) -> Work:
        """The source saves the guest's memory to a checkpoint."""
        return suspend.checkpoint(run.call, run.vm, "save")

    @save.result
    def saved(self, run: Run, result: Result) -> Next:
        """Record that the guest's memory is saved, and return the first step that moves its files.

        After an error, continue with ``inspect``.
        """
        if result["outcome"] != "done":
            return self.inspect
        self.is_running = False
        self.has_checkpoint = True
        run.stamp("retime")
        return self._move(run)

    @step(State.SAVE_MIGRATE, seconds=lambda call: call.config.shutdown_timeout_seconds)
    def stop(self, run: Run) -> Work:
        """With --poff or --poff-hard, the source powers the guest off instead of saving it."""
        return run.control("shutdown" if self.mode == POWEROFF else "destroy")

    @stop.result
    def stopped(self, run: Run, result: Result) -> Next:
        """Return the first step that moves the files, or give up if the guest has not stopped."""
        self.is_running = not power.has_stopped(run, result)
        return self.leave(run) if self.is_running else self._move(run)

    def _move(self, run: Run) -> Next:
        """Return ``deactivate`` if the source must first release volumes, and otherwise
        ``copy``.
        """
        return self.deactivate if volumes.is_active_on_one_host(run.vm) else self.copy

    @step(_COPYING)
    def deactivate(self, run: Run) -> Work:
        """The source gives up the volumes that can be active on only one host."""
        return run.control("deactivate")

    @deactivate.result
    def deactivated(self, run: Run, result: Result) -> Next:
        """Continue with ``copy``, or give up the migration after an error."""
        return self.copy if result["outcome"] == "done" else self.leave(run)

    @step(_COPYING, on=Role.TARGET, seconds=COPY_SECONDS, fails_to=_NOT_COPIED)
    def copy(self, run: Run) -> Work:
        """The target copies the disks and the checkpoint, unless it shares them."""
        self.copy_began = self.copy_began or run.call.now
        return orders.copy(run, self.migration, has_checkpoint=self.has_checkpoint)

    @copy.result
    def copied(self, run: Run, result: Result) -> Next:
        """Make the target the VM's host, and continue with ``adopt``. Fail after an error."""
        if result["outcome"] != "done":
            return FAIL
        run.set_reason(_REASONS[self.mode])
        self.hand_over(run)
        run.vm.current_history.pstime = self.copy_began
        run.stamp("petime")
        return self.adopt

    def finish(self, run: Run) -> Next:
        """Return the step ``restore`` or ``boot`` if this operation has stopped a running guest.

        The guest then starts on the target, or on its source again if the migration was given up.
        Without a guest to start, commit if the VM has moved, and otherwise abort.
        """
        if run.began_in is State.RUNNING and not self.is_running:
            if self.has_moved:
                run.stamp("rstime")
            if self.has_checkpoint:
                return self.restore
            if self.mode != SAVE:
                return self.boot
        return self.ending

    @step(State.BOOT_MIGRATE, seconds=COPY_SECONDS, fails_to=State.BOOT_MIGRATE_FAILURE)
    def restore(self, run: Run) -> Work:
        """The guest continues from its checkpoint."""
        return suspend.checkpoint(run.call, run.vm, "restore")

    @step(State.BOOT, fails_to=State.BOOT_FAILURE)
    def boot(self, run: Run) -> Work:
        """A guest that was powered off boots."""
        return work.boot(run.call, run.vm)

    @restore.result
    @boot.result
    def started(self, run: Run, result: Result) -> Next:
        """End the operation if the guest has started, and otherwise fail.

        If a restart is pending because its host was lost, inspect the guest instead of failing.
        """
        # A restore that failed may have left its domain paused.
        if not (
            power.has_booted(run, result) if self.mode != SAVE else result["outcome"] == "done"
        ):
            return self.inspect if run.current.restarts_guest else FAIL
        self.is_running = result.get("running", True)
        self.has_checkpoint = False
        return self.ending

    @step(None)
    def inspect(self, run: Run) -> Work:
        """After an interruption, the host reports whether the guest runs or has a checkpoint."""
        return suspend.checkpoint(run.call, run.vm, "inspect")

    @inspect.result
    def inspected(self, run: Run, result: Result) -> Next:
        """Remember whether the guest runs or has a checkpoint, and return how to end the migration.

        If the VM has not moved to its target yet, the migration is given up. Fail if the inspection
        has failed and the guest does not run.
        """
        self.is_running = result.get("running", self.is_running)
        if result["outcome"] != "done" and not self.is_running:
            return FAIL
        is_saved = result.get("details", {}).get("saved", self.has_checkpoint) is True
        self.has_checkpoint = is_saved and self.mode == SAVE
        return self.leave(run) if run.has(Role.TARGET) else self.ending

    def recover(self, run: Run, *, success: bool) -> Next:
        """Return how to continue after ``onevm recover --success`` or ``--failure``.

        While the guest is starting, continue with ``inspect``. A failure does the same while the
        guest is stopping, and gives up the migration in the other steps up to ``copy``. Otherwise
        the step is repeated: skipping one could lose the disks.
        """
        if run.step in ("restore", "boot"):
            return self.inspect
        if not success and run.step in ("save", "stop"):
            return self.inspect
        if not success and run.step in ("prepare", "deactivate", "copy"):
            return self.leave(run)
        return self.retry(run)

    def redirect(self, run: Run, fenced: set[Role], is_portable: bool) -> Next | None:
        """Return how to continue without the ``fenced`` hosts, or None to keep waiting.

        If the target is fenced while it prepares or copies, set ERROR and give up. If the VM's own
        host is fenced, wait unless another host can take over its files (``is_portable``). Then the
        migration of a stopped guest goes on in a shared directory. Otherwise the guest is treated
        as powered off, except that a suspended VM keeps waiting.
        """
        if Role.TARGET in fenced and run.step in ("prepare", "copy"):
            run.error("MIGRATE: The target host was fenced")
            return self.leave(run)
        if Role.HOME not in fenced or not is_portable:
            return None
        is_saved = not self.is_running and orders.is_same_directory(run, self._spare)
        if is_saved and run.step in ("prepare", "copy", "adopt"):
            return self.leave(run) if self.has_moved else None  # the target needs no source
        return None if run.began_in is State.SUSPENDED else self.give_up_guest(run)


def choose(vm: Vm, *, live: bool, mode: int) -> Move:
    """Return a new migration operation for the VM, whose target the caller must still set.

    It is live only if ``live`` is set and the VM is RUNNING. For a cold one, ``mode`` says how the
    guest is stopped: ``SAVE``, ``POWEROFF`` or ``POWEROFF_HARD``. Raises ``Failure`` unless the VM
    is RUNNING, POWEROFF or SUSPENDED.
    """
    state = vm.lifecycle_state.without_backup
    if state not in Migrate.KIND.begins_in:
        why = ""
        if state is State.UNKNOWN:
            command = f"onehost fenced {vm.current_history.hid}"
            why = f": the VM may still run on its host. If that is powered off, run '{command}'"
        raise action_error(
            f"Migrate action is not available for state {state.name}{why}",
            attribute="VM_ID",
            reason=wording.in_state(state.name) + why,
        )
    return LiveMigrate() if live and state is State.RUNNING else Migrate(mode=mode)
