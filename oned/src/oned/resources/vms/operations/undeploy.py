"""``stop``, ``undeploy`` and ``undeploy-hard``, which free a VM's host and keep its files.

The files then form the *stored copy*, on a storage host or in a shared directory. ``stop`` adds a
checkpoint, a file with the guest's memory.
"""

from oned.agent.protocol import Result, Work
from oned.agent.protocol.placements import Reserve
from oned.model.vm_states import State
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.lifecycle import (
    ABORT,
    COMMIT,
    COPY_SECONDS,
    FAIL,
    Kind,
    Next,
    Operation,
    Role,
    Run,
    expectations,
    step,
    work,
)
from oned.resources.vms.machine import booted
from oned.resources.vms.operations import suspend
from oned.resources.vms.steps import power, storage
from oned.resources.vms.storage import stored_files


class _Leave(Operation):
    """The base of ``stop`` and ``undeploy``, which move a VM's files from its host into storage.

    The host's copy is deleted only after the stored one is complete and in the log.
    """

    is_running: bool = False
    has_checkpoint: bool = False

    def plan(self, run: Run, reason: int) -> Next:
        """Choose where the VM's files will be stored, and return the first step.

        ``reason`` is OpenNebula's number for the action, which becomes the history record's ACTION.
        """
        run.set_reason(reason)
        if reason == stored_files.STOP:  # The host may be deleted before the guest resumes.
            booted.keep_cpu(run.call, run.vm)
        self.has_checkpoint = run.began_in is State.SUSPENDED
        self.is_running = run.began_in.counts_as_running
        if not run.has(Role.TARGET):
            storage.plan(run, keeps_memory=reason == stored_files.STOP)
        return self.reserve if run.placement(Role.TARGET).directory else self._proceed(run)

    def halt(self) -> Next:
        """Return the step that stops a running guest. Each subclass implements this."""
        raise NotImplementedError

    def _proceed(self, run: Run) -> Next:
        """Return the step that stops the guest, if it still runs.

        Otherwise record the start of the epilog in the history, and return the step ``store``.
        """
        if self.is_running:
            return self.halt()
        run.stamp("estime")
        return self.store

    @step(None, on=Role.TARGET)
    def reserve(self, run: Run) -> Work:
        """The storage host checks its space and creates a directory, while the guest runs."""
        machine = work.machine(run.call, run.vm)
        stored = run.placement(Role.TARGET)
        size_mb = storage.required_mb(run)
        return Reserve(
            action="reserve", machine=machine, is_mounted=not stored.hostname, size_mb=size_mb
        )

    @reserve.result
    def reserved(self, run: Run, result: Result) -> Next:
        """Continue with stopping a running guest, or else with ``store``.

        After an error, continue with ``inspect``.
        """
        return self._proceed(run) if result["outcome"] == "done" else self.inspect

    @step(None, seconds=COPY_SECONDS)
    def store(self, run: Run) -> Work:
        """Copy the VM's directory to the storage host, unless all hosts share it."""
        return expectations.added_for_move(run.vm, storage.transfer(run, "store"))

    @store.result
    def stored(self, run: Run, result: Result) -> Next:
        """Make the stored copy the valid one, and continue with ``delete`` to remove the host's
        copy.

        On shared storage there is only one copy, so free the host and commit. If the guest was
        found running, only continue with ``inspect``. After any other error, fail.
        """
        if result.get("running"):
            return self.inspect
        if result["outcome"] != "done":
            return FAIL
        storage.move_in(run)
        if storage.is_shared(run):
            run.unplace(Role.SOURCE)
            return COMMIT
        return self.delete

    def complete(self, run: Run, *, has_checkpoint: bool) -> Next:
        """Make the stored copy the valid one, free the host, and return ``COMMIT``.

        This is for a zone that was restored from a backup and finds the host's copy already
        deleted.
        """
        self.has_checkpoint = has_checkpoint
        storage.move_in(run)
        run.unplace(Role.SOURCE)
        return COMMIT

    @step(None, on=Role.SOURCE)
    def delete(self, run: Run) -> Work:
        """Delete the VM's files from the host that it has left."""
        return storage.delete_copy(run, Role.SOURCE)

    @delete.result
    def deleted(self, run: Run, result: Result) -> Next:
        """Free the host if its copy was deleted, and commit in any case."""
        if result["outcome"] == "done":
            run.unplace(Role.SOURCE)
        return COMMIT

    @step(None, seconds=COPY_SECONDS)
    def inspect(self, run: Run) -> Work:
        """After an error or `recover --failure`, find the guest's state. It keeps its host."""
        return suspend.checkpoint(run.call, run.vm, "inspect")

    @inspect.result
    def inspected(self, _run: Run, result: Result) -> Next:
        """Remember whether the guest runs or has a checkpoint, and abort."""
        self.is_running = result.get("running", self.is_running)
        self.has_checkpoint = result.get("details", {}).get("saved", self.has_checkpoint) is True
        return ABORT

    def commit(self, run: Run) -> State:
        """Close the history record, and return STOPPED or UNDEPLOYED.

        A copy that remains on the host is deleted in the background.
        """
        if run.has(Role.SOURCE):
            run.retire(Role.SOURCE, run.control("delete", Role.SOURCE))
        run.vm.current_history.close(run.call.now)
        return State.STOPPED if self.has_checkpoint else State.UNDEPLOYED

    def abort(self, run: Run) -> State:
        """Drop the stored copy, and return RUNNING, SUSPENDED or POWEROFF to match the guest."""
        storage.drop(run, Role.TARGET)
        record = run.vm.current_history
        record.estime = 0
        if self.is_running:
            return State.RUNNING
        if record.rstime and not record.retime:
            run.stamp("retime")
        return State.SUSPENDED if self.has_checkpoint else State.POWEROFF

    def may_change_host(self, run: Run) -> bool:
        """Return True if another host can take over the current step.

        None can delete the former host's copy, or reach a checkpoint that is not on shared storage.
        """
        return run.step != "delete" and (storage.is_shared(run) or not self.has_checkpoint)

    def redirect(self, run: Run, _fenced: set[Role], _is_portable: bool) -> Next | None:
        """Return how to continue after the VM's host was fenced (forced off).

        Commit if only the deletion of that host's copy is left. Otherwise return None to keep
        waiting.
        """
        return COMMIT if run.step == "delete" else None

    def wants_guest(self, _run: Run) -> bool:
        """Return False: a guest that is lost with its host meanwhile is not restarted."""
        return False

    def recover(self, run: Run, *, success: bool) -> Next:
        """Repeat the current step for ``--success``, or continue with ``inspect`` for
        ``--failure``.

        Either commits if only ``delete`` is left. The copy is never skipped, since that would lose
        the disks.
        """
        if run.step == "delete":
            return COMMIT
        return self.retry(run) if success else self.inspect


class Stop(_Leave):
    """Save a guest's memory, and free its host. It can continue on another one."""

    KIND = Kind(
        "stop",
        begins_in=(State.RUNNING, State.SUSPENDED),
        ends_in=(State.STOPPED, State.SUSPENDED, State.POWEROFF),
        actions={"stop": {}},
        checks_quota=False,
    )

    def begin(self, run: Run) -> Next:
        """Choose where the files go, and return the first step. Refuse a VM with PCI devices."""
        pci.check_memory_can_be_saved(run.vm)
        return self.plan(run, stored_files.STOP)

    reserve = _Leave.reserve.shown_as(
        {State.RUNNING: State.SAVE_STOP, State.SUSPENDED: State.EPILOG_STOP}
    )

    def halt(self) -> Next:
        """Return the step that stops a running guest: ``save``."""
        return self.save

    @step(State.SAVE_STOP, seconds=COPY_SECONDS)
    def save(self, run: Run) -> Work:
        """Before `store`, write a running guest's memory to a checkpoint, and stop it."""
        self.has_checkpoint = True  # until the host says otherwise: a boot would outdate it
        return suspend.checkpoint(run.call, run.vm, "save")

    @save.result
    def saved(self, run: Run, result: Result) -> Next:
        """Record that the guest has stopped, and continue with ``store``.

        After an error, continue with ``inspect`` instead.
        """
        if result["outcome"] != "done":
            return self.inspect
        self.is_running = False
        run.stamp("retime")
        return self._proceed(run)

    store = _Leave.store.shown_as(State.EPILOG_STOP, fails_to=State.EPILOG_STOP_FAILURE)
    inspect = _Leave.inspect.shown_as(State.SAVE_STOP)


class Undeploy(_Leave):
    """Shut a guest down, and free its host. It can boot from its disks on another one."""

    KIND = Kind(
        "undeploy",
        begins_in=(*power.UP, State.POWEROFF),
        ends_in=(State.UNDEPLOYED, State.RUNNING, State.POWEROFF),
        actions={"undeploy": {}, "undeploy-hard": {"hard": True}},
        checks_quota=False,
    )

    hard: bool = False

    def may_begin(self, run: Run) -> bool:
        """Return True if the VM's state allows an undeploy.

        A hard undeploy may also replace an undeploy whose guest has not shut down yet.
        """
        is_forced = self.hard and run.state is State.SHUTDOWN_UNDEPLOY and run.step != "inspect"
        return is_forced or super().may_begin(run)

    def begin(self, run: Run) -> Next:
        """Record the reason, choose where the files go, and return the first step."""
        is_hard = self.hard and run.began_in is not State.POWEROFF
        return self.plan(run, stored_files.UNDEPLOY_HARD if is_hard else stored_files.UNDEPLOY)

    reserve = _Leave.reserve.shown_as(
        dict.fromkeys((*power.UP, State.SHUTDOWN_UNDEPLOY), State.SHUTDOWN_UNDEPLOY)
        | {State.POWEROFF: State.EPILOG_UNDEPLOY}
    )

    def halt(self) -> Next:
        """Return the step that stops a running guest: ``shutdown``."""
        return self.shutdown

    @step(State.SHUTDOWN_UNDEPLOY, seconds=lambda call: call.config.shutdown_timeout_seconds)
    def shutdown(self, run: Run) -> Work:
        """Before `store`: ask a running guest to shut down, or with `--hard` cut its power."""
        return run.control("destroy") if self.hard else power.shutdown(run)

    @shutdown.result
    def stopped(self, run: Run, result: Result) -> Next:
        """Continue with ``store`` if the guest has stopped, and otherwise abort."""
        self.is_running = not power.has_stopped(run, result)
        return ABORT if self.is_running else self._proceed(run)

    store = _Leave.store.shown_as(State.EPILOG_UNDEPLOY, fails_to=State.EPILOG_UNDEPLOY_FAILURE)
    inspect = _Leave.inspect.shown_as(State.SHUTDOWN_UNDEPLOY)
