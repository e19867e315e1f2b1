"""Cold migration: the guest does not run while its files move.

The target *loads* a stopped guest, paused, before the handover makes it the VM's host. Until then
the guest has written nothing, so any failure gives up. Afterwards the VM never returns. For a
suspended VM, loading only adapts the checkpoint to the target.
"""

from oned.agent.protocol import CHECKPOINT, Result, Work
from oned.agent.protocol.migration import Adopt, Candidate
from oned.model.calls import wording
from oned.model.calls.failures import action_error
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import COPY_SECONDS, FAIL, Kind, Next, Role, Run, step, work
from oned.resources.vms.machine import booted
from oned.resources.vms.model import Vm
from oned.resources.vms.operations import suspend
from oned.resources.vms.operations.live_migrate import LiveMigrate
from oned.resources.vms.steps import loading, power, teardown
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
    """Stops a guest, moves its files to another host or datastore, and starts it there.

    Attributes:
        loads: how often the target was asked to load the guest.
        takes_back: the target may have taken over storage that the source needs again.
        evicts: that target is fenced, and has not released the storage.
    """

    KIND = Kind("migrate", begins_in=tuple(_COPYING), ends_in=(State.POWEROFF, State.SUSPENDED))

    mode: int = SAVE
    copy_began: int = 0
    loads: int = 0
    takes_back: bool = False
    evicts: bool = False

    def begin(self, run: Run) -> Next:
        """Validate and reserve the target, and continue with ``prepare``."""
        if run.began_in is not State.RUNNING:
            self.mode = SAVE
        self.has_checkpoint = run.began_in is State.SUSPENDED
        self.reserve(run, keeps_memory=self.mode == SAVE and run.began_in is not State.POWEROFF)
        return self.prepare

    @step(_COPYING | {State.RUNNING: State.SAVE_MIGRATE}, on=Role.TARGET)
    def prepare(self, run: Run) -> Work:
        """The target checks that it can take the VM and run its domain, before the guest stops."""
        order = orders.prepare(run, self.migration)
        if self.mode != SAVE:
            order["candidate"] = Candidate(xml=loading.for_boot(run)["xml"])
        elif run.spans_hosts and run.began_in is not State.POWEROFF:
            order["candidate"] = Candidate(host=run.placement(Role.HOME).hostname)
            if self.has_checkpoint:
                directory = orders.machine(run, Role.HOME)["directory"]
                order["candidate"]["checkpoint"] = f"{directory}/{CHECKPOINT}"
        return order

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
        return power.shutdown(run) if self.mode == POWEROFF else run.control("destroy")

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

    @step(_COPYING, on=Role.TARGET, seconds=COPY_SECONDS)
    def copy(self, run: Run) -> Work:
        """The target copies the disks and the checkpoint, unless it shares them."""
        self.copy_began = self.copy_began or run.call.now
        return orders.copy(run, self.migration, has_checkpoint=self.has_checkpoint)

    @copy.result
    def copied(self, run: Run, result: Result) -> Next:
        """Continue with ``load`` unless the VM was off. In that case, hand over and ``adopt``.

        After an error, give up.
        """
        if result["outcome"] != "done":
            _explain(run, "copy the VM's files")
            return self.leave(run)
        if run.began_in is not State.POWEROFF:
            return self.load
        self.hand_over(run)
        return self.adopt

    def hand_over(self, run: Run) -> None:
        """Make the target the VM's host, and record the reason and the copy in the history."""
        run.set_reason(_REASONS[self.mode])
        super().hand_over(run)
        run.vm.current_history.pstime = self.copy_began
        run.stamp("petime")

    @step(_COPYING, on=Role.TARGET, seconds=COPY_SECONDS)
    def load(self, run: Run) -> Work:
        """The target starts the guest paused, or only adapts the checkpoint of a suspended one."""
        self.loads += 1
        if not self.has_checkpoint:
            return loading.for_boot(run)
        port = orders.new_port(run, Role.HOME, Role.TARGET)
        if self.loads > 1:  # An earlier attempt may have written another port.
            port = run.placement(Role.TARGET).port
        former = orders.machine(run, Role.HOME)["directory"]
        order = loading.from_checkpoint(run, Role.TARGET, former, port)
        return {**order, "verb": "adapt"} if run.began_in is State.SUSPENDED else order

    @load.result
    def loaded(self, run: Run, result: Result) -> Next:
        """Hand the VM over, and continue with unpausing or ``adopt``. Give up after an error.

        If only the console's port was in use, repeat the step with another.
        """
        is_suspended = run.began_in is State.SUSPENDED
        if is_suspended and result["outcome"] == "done":
            self.hand_over(run)
            return self.adopt
        if loading.has_succeeded(result):
            self.hand_over(run)
            run.stamp("rstime")
            if self.has_checkpoint:
                return self.unpause
            booted.record(run.call, run.vm, booted.reported(result))
            return self.unpause_boot
        may_retry = run.spans_hosts and self.loads <= loading.PORT_CHANGES_MAX
        if may_retry and power.avoid_busy_port(run, Role.TARGET):
            return self.load
        _explain(run, "take over the saved memory" if is_suspended else "start the guest")
        return self._withdraw(run)

    def _withdraw(self, run: Run) -> Next:
        """Give up after ``load`` was ordered, and give the source a new epoch.

        Continue with ``unload`` if a target that is not fenced shares the source's host or storage.
        """
        loading.renew_home(run)
        self.takes_back = orders.shares_storage(run)
        must_wait = (self.takes_back or not run.spans_hosts) and not self.evicts
        return self.unload if must_wait else self.leave(run)

    @step(_COPYING, on=Role.TARGET, fails_to=_NOT_COPIED)
    def unload(self, run: Run) -> Work:
        """If `load` fails, the target destroys its domain, and releases shared storage."""
        return run.control("release", Role.TARGET)

    @unload.result
    def unloaded(self, run: Run, result: Result) -> Next:
        """Give up the migration if the target's domain is gone, and otherwise fail."""
        return self.leave(run) if teardown.is_confirmed(result) else FAIL

    @step(_COPYING, seconds=COPY_SECONDS)
    def take_back(self, run: Run) -> Work:
        """After a failed `load`, the source takes over shared storage again."""
        port = run.placement(Role.HOME).port
        if self.evicts:
            return {**work.take_over(run.call, run.vm, port), "disks": None}
        home = orders.machine(run, Role.HOME)
        return Adopt(action="adopt", machine=home, former_directory=home["directory"], port=port)

    @take_back.result
    def taken_back(self, run: Run, _result: Result) -> Next:
        """Continue with ``finish``, even after an error: the next start activates storage too."""
        self.takes_back = False
        return self.finish(run)

    @step(State.BOOT_MIGRATE, seconds=COPY_SECONDS)
    def unpause(self, run: Run) -> Work:
        """The target, now the VM's host, deletes the checkpoint and lets the guest run."""
        return suspend.checkpoint(run.call, run.vm, "restore")

    @step(State.BOOT)
    def unpause_boot(self, run: Run) -> Work:
        """With --poff or --poff-hard, the target lets the paused guest boot."""
        return suspend.checkpoint(run.call, run.vm, "inspect")

    @unpause.result
    @unpause_boot.result
    def unpaused(self, run: Run, result: Result) -> Next:
        """Remember whether the guest runs, and clean up the source, whose copy may be outdated."""
        if result["outcome"] == "done":
            self.is_running = result.get("running", True)
            self.has_checkpoint = False
            if not self.is_running:
                run.error("MIGRATE: The guest has stopped on its new host")
        return self.leave(run)

    def finish(self, run: Run) -> Next:
        """Return the step ``restore`` or ``boot`` if this operation has stopped a running guest.

        The guest then starts on the target, or on its source again if the migration was given up.
        Without a guest to start, commit if the VM has moved, and otherwise abort.

        ``take_back`` comes first if it is due. A guest that may have booted is only inspected.
        """
        if self.takes_back:
            return self.take_back
        if run.began_in is State.RUNNING and not self.is_running:
            if self.has_moved:
                run.stamp("rstime")
            if self.has_checkpoint:
                return self.restore
            if self.mode != SAVE:
                return self.inspect if self.loads and self.has_moved else self.boot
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
            if self.has_checkpoint:
                suspend.advise_discarding(run)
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
        return self.leave(run) if run.has(self._spare) else self.ending

    def recover(self, run: Run, *, success: bool) -> Next:
        """Return how to continue after ``onevm recover --success`` or ``--failure``.

        While the guest is starting, continue with ``inspect``. A failure does the same while the
        guest is stopping or being unpaused, and gives up the migration in the other steps up to
        ``load``. Otherwise the step is repeated: skipping one could lose the disks.
        """
        if run.step in ("restore", "boot"):
            return self.inspect
        if not success and run.step in ("save", "stop", "unpause"):
            return self.inspect
        if not success and run.step in ("prepare", "deactivate", "copy"):
            return self.leave(run)
        if not success and run.step == "load":
            return self._withdraw(run)
        return self.retry(run)

    def redirect(self, run: Run, fenced: set[Role], is_portable: bool) -> Next | None:
        """Return how to continue without the ``fenced`` hosts, or None to keep waiting.

        If the target is fenced during one of its steps, set ERROR and give up. If the VM's own
        host is fenced, wait unless another host can take over its files (``is_portable``). Then the
        migration of a stopped guest goes on in a shared directory. Otherwise the guest is treated
        as powered off, except that a suspended VM keeps waiting.
        """
        if Role.TARGET in fenced and run.step in ("prepare", "copy", "load", "unload"):
            run.error("MIGRATE: The target host was fenced")
            self.evicts = run.step in ("load", "unload")
            return self._withdraw(run) if self.evicts else self.leave(run)
        if Role.HOME not in fenced or not is_portable or run.step in ("load", "unload"):
            return None
        is_saved = not self.is_running and orders.is_same_directory(run, self._spare)
        if is_saved and run.step in ("prepare", "copy", "adopt", "unpause"):
            return self.leave(run) if self.has_moved else None  # the target needs no source
        return None if run.began_in is State.SUSPENDED else self.give_up_guest(run)


def _explain(run: Run, task: str) -> None:
    """Reword the host's error to say that the target could not do ``task``, and the VM stays."""
    run.problem = (
        f"MIGRATE: Host {run.placement(Role.TARGET).hostname} could not {task}, so the VM stays"
        f" where it was: {loading.cause(run)}"
    )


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
