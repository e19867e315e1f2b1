"""``terminate`` and ``terminate-hard``.

The *teardown* is the steps that destroy the VM's domain and delete its disks on each of its hosts.
"""

from oned.agent.protocol import Result, Work
from oned.model.vm_states import State
from oned.resources.vms.lifecycle import (
    ABORT,
    COMMIT,
    COPY_SECONDS,
    FAIL,
    Kind,
    Next,
    Role,
    Run,
    step,
    work,
)
from oned.resources.vms.steps import power, teardown
from oned.resources.vms.steps.snapshots import records
from oned.resources.vms.steps.teardown import PLACED, UNPLACED, Teardown
from oned.resources.vms.storage import disks, volumes
from oned.resources.vms.storage.stored_files import STORED

_HISTORY_ACTIONS = {False: 27, True: 28}
_FAILED = tuple(it for it in PLACED if it.is_failure and it is not State.PROLOG_FAILURE)


class Terminate(Teardown):
    """Stop a guest, save its persistent disks, and delete the VM."""

    KIND = Kind(
        "terminate",
        begins_in=(*UNPLACED, *STORED, *power.UP, State.POWEROFF, State.SUSPENDED, *_FAILED),
        ends_in=(State.DONE, State.RUNNING),
        actions={"terminate": {}, "terminate-hard": {"hard": True}},
        replaces=power.HIDDEN,
        checks_quota=False,
    )

    hard: bool = False

    def may_begin(self, run: Run) -> bool:
        """Return True if the VM's state allows it.

        That includes all failure states but PROLOG_FAILURE.

        A hard terminate may also replace a terminate that waits for the guest's shutdown.
        """
        is_forced = self.hard and run.state is State.SHUTDOWN
        return is_forced or run.state in _FAILED or super().may_begin(run)

    def begin(self, run: Run) -> Next:
        """Record the action in the history, and return the first step.

        That is ``shutdown`` or ``destroy`` for a running guest. Otherwise it is ``save`` if
        persistent disks must be copied back, or else the teardown. Commit immediately if the VM has
        no files. Raises ``Failure`` if its persistent disks cannot be saved now.
        """
        if not run.has(Role.HOME):
            return COMMIT
        volumes.check_saving(run.call, run.vm.spec.vectors("DISK"))
        if run.began_in in (*power.UP, State.SHUTDOWN):
            run.set_reason(_HISTORY_ACTIONS[self.hard])
            return self.destroy if self.hard else self.shutdown
        if run.began_in is not State.EPILOG_FAILURE:
            run.set_reason(_HISTORY_ACTIONS[False])
            run.stamp("estime")
        return self._epilog(run)

    @step(State.SHUTDOWN, seconds=lambda call: call.config.shutdown_timeout_seconds)
    def shutdown(self, run: Run) -> Work:
        """Ask a running guest to shut down. A slow one is forced off if no disk outlives it."""
        keeps_data = any(
            (disk.get("PERSISTENT") == "YES" or volumes.is_in_place(disk))
            and not disks.is_read_only(disk)
            for disk in run.vm.spec.vectors("DISK")
        )
        return power.shutdown(run) if keeps_data else run.control("shutdown")

    @step(State.SHUTDOWN)
    def destroy(self, run: Run) -> Work:
        """With `--hard`, cut the guest's power."""
        return run.control("destroy")

    @shutdown.result
    @destroy.result
    def stopped(self, run: Run, result: Result) -> Next:
        """Abort unless the guest has stopped.

        Then continue with ``save`` if needed, or the teardown.
        """
        if not power.has_stopped(run, result):
            return ABORT
        run.stamp("estime")
        return self._epilog(run)

    def _epilog(self, run: Run) -> Next:
        """Return ``save`` if persistent disks must be copied back, or else the teardown's first
        step.

        A VM that never booted has nothing to save. Sets ``self.role``, which selects the host or
        stored copy that the step works on.
        """
        # While a resumed VM has its stored copy, the one on its host may be incomplete.
        is_arriving = run.has(Role.SOURCE) and run.placement(Role.SOURCE).is_stored
        self.role = Role.SOURCE if is_arriving else Role.HOME
        # A VM that was never booted has written nothing, and may lack its disks.
        was_booted = run.vm.deploy_id or run.vm.current_history.rstime
        return self.save if was_booted and work.save(run.call, run.vm) else self.tear_down(run)

    @step(
        State.EPILOG, on=lambda self: self.role, seconds=COPY_SECONDS, fails_to=State.EPILOG_FAILURE
    )
    def save(self, run: Run) -> Work:
        """Copy persistent disks back to their images."""
        wanted = work.save(run.call, run.vm)
        assert wanted is not None
        return records.purging(run.call, run.vm, wanted)

    @save.result
    def saved(self, run: Run, result: Result) -> Next:
        """Mark the persistent disks as saved and start the teardown, or fail after an error.

        After ``recover --success``, commit and leave the disks on the host.
        """
        if not teardown.is_confirmed(result):
            return FAIL
        if run.verdict:
            return COMMIT  # The disks may be the only good copy, so they stay on the host.
        teardown.set_saving(run.vm, "NO")  # a deletion that fails halfway is retried without them
        return self.tear_down(run)

    release = Teardown.release.shown_as(State.EPILOG, fails_to=State.EPILOG_FAILURE)
    delete = Teardown.delete.shown_as(State.EPILOG, fails_to=State.EPILOG_FAILURE)

    def commit(self, run: Run) -> State:
        """Release all of the VM's resources, and return DONE."""
        return teardown.end_vm(run)

    def abort(self, _run: Run) -> State:
        """Return RUNNING, since the guest has not stopped."""
        return State.RUNNING

    def retry(self, run: Run) -> Next:
        """Repeat the step that stops the guest, if the VM is still in SHUTDOWN.

        Otherwise go back to ``save`` if persistent disks are unsaved, or else to the teardown's
        first step.
        """
        return self.STEPS[run.step] if run.state is State.SHUTDOWN else self._epilog(run)
