"""``stop``, ``undeploy`` and ``undeploy-hard``, which free a VM's host and keep its files.

A ``@step`` method builds the request for a host, and its docstring says what the host does. To
continue, commit, abort or fail is to return a step, ``COMMIT``, ``ABORT`` or ``FAIL``.
"""

from __future__ import annotations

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
    step,
    work,
)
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
        """Record ``reason`` in the history, choose where the files go, and return the first
        step.
        """
        run.set_reason(reason)
        self.has_checkpoint = run.began_in is State.SUSPENDED
        self.is_running = run.began_in.counts_as_running
        if not run.has(Role.TARGET):
            storage.plan(run, keeps_memory=reason == stored_files.STOP)
        return self.reserve if run.placement(Role.TARGET).directory else self._proceed(run)

    def halt(self) -> Next:
        """Return the step that stops a running guest."""
        raise NotImplementedError

    def _proceed(self, run: Run) -> Next:
        """Return the step that stops a running guest.

        Else start the epilog and return ``store``.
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
        """Continue to stop the guest or store the files, or inspect the guest after an error."""
        return self._proceed(run) if result["outcome"] == "done" else self.inspect

    @step(None, seconds=COPY_SECONDS)
    def store(self, run: Run) -> Work:
        """Copy the VM's directory to the storage host, unless all hosts share it."""
        return storage.transfer(run, "store")

    @store.result
    def stored(self, run: Run, result: Result) -> Next:
        """Make the stored copy the valid one, and delete the host's, or commit on shared storage.

        Inspect the guest if it was found running, and fail after an error.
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
        """Delete the host's copy."""
        return run.control("delete", Role.SOURCE)

    @delete.result
    def deleted(self, run: Run, result: Result) -> Next:
        """Free the host if its copy was deleted, and commit in any case."""
        if result["outcome"] == "done":
            run.unplace(Role.SOURCE)
        return COMMIT

    @step(None, seconds=COPY_SECONDS)
    def inspect(self, run: Run) -> Work:
        """After an error or `recover --failure`: the VM stays on its host, as it is found there."""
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
        """Return True if another host can continue: not in ``delete``, nor with a local
        checkpoint.
        """
        return run.step != "delete" and (storage.is_shared(run) or not self.has_checkpoint)

    def redirect(self, run: Run, _fenced: set[Role], _is_portable: bool) -> Next | None:
        """After the host is fenced, commit if only its deletion is left.

        Else return None to wait.
        """
        return COMMIT if run.step == "delete" else None

    def wants_guest(self, _run: Run) -> bool:
        """Return False: a guest that is lost with its host meanwhile is not restarted."""
        return False

    def recover(self, run: Run, *, success: bool) -> Next:
        """Repeat the step for ``--success``, or inspect the guest.

        Commit if only ``delete`` is left.

        The copy is never skipped, since that would lose the disks.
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
        """Before `store`: write the memory of a running guest to a checkpoint."""
        self.has_checkpoint = True  # until the host says otherwise: a boot would outdate it
        return suspend.checkpoint(run.call, run.vm, "save")

    @save.result
    def saved(self, run: Run, result: Result) -> Next:
        """Record that the guest has stopped, and store its files. After an error, inspect it."""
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
        """Return True if the VM's state allows it, or a hard undeploy replaces a waiting one."""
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
        return run.control("destroy" if self.hard else "shutdown")

    @shutdown.result
    def stopped(self, run: Run, result: Result) -> Next:
        """Continue with ``store`` if the guest has stopped, and otherwise abort."""
        self.is_running = not power.has_stopped(run, result)
        return ABORT if self.is_running else self._proceed(run)

    store = _Leave.store.shown_as(State.EPILOG_UNDEPLOY, fails_to=State.EPILOG_UNDEPLOY_FAILURE)
    inspect = _Leave.inspect.shown_as(State.SHUTDOWN_UNDEPLOY)
