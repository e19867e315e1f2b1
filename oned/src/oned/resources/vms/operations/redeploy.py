"""``resume`` and ``deploy`` of a VM that was stopped or undeployed.

Such a VM's files are stored on a storage host or in a shared directory. A stopped VM also has a
checkpoint, a file with its guest's memory.
"""

from oned.agent.protocol import Result, Work
from oned.agent.protocol.migration import Adopt, Arrival
from oned.model.calls.failures import action_error
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms.definition import spec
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
from oned.resources.vms.machine import booted
from oned.resources.vms.operations import suspend
from oned.resources.vms.steps import loading, power, storage
from oned.resources.vms.storage import moves, stored_files


class Resubmit(Operation):
    """Let the scheduler find a host for a stopped or undeployed VM."""

    KIND = Kind("resubmit", stored_files.STORED, (State.PENDING,), {"resume": {}})

    def begin(self, run: Run) -> Next:
        """Recompute the VM's automatic scheduling requirements, and commit."""
        spec.set_automatic_requirements(run.vm, sorted(spec.clusters(run.call, run.vm) or ()))
        return COMMIT

    def commit(self, _run: Run) -> State:
        """Return PENDING as the VM's next state."""
        return State.PENDING


class _Return(Operation):
    """The base of the operations that bring a stopped or undeployed VM back to a host.

    The stored copy is deleted only after the host's is complete and in the log.

    Attributes:
        migration: marks the directory that this operation creates.
        former_directory: the one that a checkpoint names.
    """

    host_id: int = -1
    datastore_id: int = -1
    migration: str = ""
    former_directory: str = ""
    is_running: bool = False
    has_checkpoint: bool = False

    def begin(self, run: Run) -> Next:
        """Reserve the host and continue with ``fetch``. Refuse an unsuitable host or datastore."""
        call = run.call
        vm = run.vm
        host = call.view(Host, self.host_id)
        datastore = call.view(Datastore, self.datastore_id)
        if reason := stored_files.host_refusal(vm, host):
            raise action_error(reason)
        if stored_files.datastore_refusal(vm, datastore):
            _check_move(run, host, datastore)
            moves.reserve_space(run.draft, vm, datastore)
        self.has_checkpoint = stored_files.has_memory(vm)
        if self.has_checkpoint:
            booted.keep_cpu(call, vm)
        self.former_directory = work.machine(call, vm)["directory"]
        run.revise(run.placement(Role.HOME)._replace(role=Role.SOURCE.value))
        run.place(Role.HOME, host, datastore)
        moves.record(vm, run.placement(Role.SOURCE).tm_mad)
        self.migration = f"{run.placement(Role.HOME).epoch}-{call.now}"
        run.stamp("pstime")
        return self.fetch

    @step(None, seconds=COPY_SECONDS)
    def fetch(self, run: Run) -> Work:
        """Copy the VM's directory from where it is stored, unless the host shares it."""
        return storage.transfer(run, "fetch", self.migration)

    @fetch.result
    def fetched(self, run: Run, result: Result) -> Next:
        """Continue on the host, which now has the files. After an error, fail."""
        if result["outcome"] != "done":
            return FAIL
        return self.arrive(run)

    def arrive(self, run: Run, /) -> Next:
        """Drop the stored copy of the files, in the background, and return the step ``adopt``."""
        storage.drop(run, Role.SOURCE)
        return self.adopt

    @step(None)
    def adopt(self, run: Run) -> Work:
        """The host takes over the VM's volumes."""
        return Adopt(
            action="adopt",
            machine=work.machine(run.call, run.vm),
            former_directory=self.former_directory,
            port=run.placement(Role.HOME).port,
        )

    @adopt.result
    def adopted(self, run: Run, result: Result) -> Next:
        """Record the end of the prolog and continue with ``start``, or fail after an error."""
        if result["outcome"] != "done":
            return FAIL
        run.stamp("petime", "rstime")
        return self.start

    @step(None, seconds=COPY_SECONDS)
    def start(self, run: Run) -> Work:
        """Boot the guest, or continue it from its checkpoint."""
        if self.has_checkpoint:
            return suspend.checkpoint(run.call, run.vm, "restore")
        return work.boot(run.call, run.vm)

    @start.result
    def started(self, run: Run, result: Result) -> Next:
        """Commit if the guest has started, and otherwise fail.

        Continue with ``inspect`` instead of failing, if loading the checkpoint failed after the
        host was lost or rebooted. An earlier attempt may have consumed the checkpoint.
        """
        # A restore that failed may have left its domain paused. One that succeeded is no boot.
        is_done = result["outcome"] == "done"
        is_restored = self.has_checkpoint and (is_done or result.get("running"))
        self.is_running = is_done if is_restored else power.has_booted(run, result)
        if self.is_running:
            return COMMIT
        if self.has_checkpoint and run.current.restarts_guest:
            return self.inspect  # The host may have used up the checkpoint before it failed.
        if self.has_checkpoint:
            suspend.advise_discarding(run)
        run.stamp("retime")
        return FAIL

    @step(None, seconds=COPY_SECONDS)
    def inspect(self, run: Run) -> Work:
        """After `recover`, the new host reports whether the guest runs or has a checkpoint."""
        return suspend.checkpoint(run.call, run.vm, "inspect")

    @inspect.result
    def inspected(self, run: Run, result: Result) -> Next:
        """Remember whether the guest runs or still has a checkpoint, and commit."""
        self.is_running = result.get("running", False)
        self.has_checkpoint &= result.get("details", {}).get("saved") is not False
        if not self.is_running:
            run.stamp("retime")
        return COMMIT

    def commit(self, _run: Run) -> State:
        """Return RUNNING if the guest runs, SUSPENDED if it has a checkpoint, or else POWEROFF."""
        if self.is_running:
            return State.RUNNING
        return State.SUSPENDED if self.has_checkpoint else State.POWEROFF

    def goal(self, _run: Run) -> State:
        """Return RUNNING: it also commits if only the files have arrived."""
        return State.RUNNING

    def abort(self, run: Run) -> State:
        """Keep the stored files as the VM's valid copy, and return STOPPED or UNDEPLOYED.

        The new host stops any domain and discards its partial copy, in the background.
        """
        works = [run.control("release")]
        if not storage.is_same_directory(run, Role.SOURCE):
            machine = work.machine(run.call, run.vm)
            works.append(Arrival(action="discard", machine=machine, migration=self.migration))
        storage.move_back(run)
        run.retire(Role.SOURCE, *works)
        run.set_reason(stored_files.STOP if self.has_checkpoint else stored_files.UNDEPLOY)
        run.vm.current_history.close(run.call.now)
        return State.STOPPED if self.has_checkpoint else State.UNDEPLOYED

    def wants_guest(self, _run: Run) -> bool:
        """Return True if the guest needs a restart after this operation, should its host fail
        meanwhile.

        That is so only for a VM with a checkpoint. This operation boots any other guest itself.
        """
        return self.has_checkpoint  # Otherwise it boots the guest itself.

    def may_change_host(self, run: Run) -> bool:
        """Return True if another host can continue the operation.

        That needs a shared directory that is the valid copy, or else a finished fetch and no
        checkpoint.
        """
        if storage.is_shared(run):
            return not (run.has(Role.SOURCE) and storage.own_copy(run, Role.SOURCE))
        return not (self.has_checkpoint or run.step == "fetch")

    def recover(self, run: Run, *, success: bool) -> Next:
        """Return how to continue after ``onevm recover --success`` or ``--failure``.

        Once the guest is being started, continue with ``inspect``. A failure during ``fetch``
        aborts, which frees the host. Otherwise the step is repeated, because the copy must never be
        skipped.
        """
        if run.step in ("start", "inspect"):
            return self.inspect
        return ABORT if run.step == "fetch" and not success else self.retry(run)

    def retry(self, run: Run) -> Next:
        """Repeat the current step, or go back to ``adopt`` after a failed restore."""
        # The checkpoint must name the console's port, which may have changed after the failure.
        return self.adopt if run.state is State.BOOT_STOPPED_FAILURE else super().retry(run)


def _check_move(run: Run, host: Host, datastore: Datastore) -> None:
    """Raise ``Failure`` unless the host can bring a stored VM's files into another datastore."""
    moves.check(run.call, run.vm, datastore)
    former = run.call.view(Datastore, run.vm.current_history.ds_id)
    if former.backend.shares_directories and host.cluster_id not in former.clusters:
        raise action_error(
            f"The VM's disks are in system datastore {former.oid}, which host [{host.oid}] lacks."
            " Deploy it on a host that has that datastore, and then migrate it",
            attribute="HOST_ID",
        )


class DeployStopped(_Return):
    """Bring a stopped VM to a host, and continue its guest."""

    KIND = Kind(
        "deploy-stopped",
        begins_in=(State.STOPPED, State.PENDING, State.HOLD),
        ends_in=(State.RUNNING, State.STOPPED, State.SUSPENDED, State.POWEROFF),
    )

    port_changes: int = 0

    fetch = _Return.fetch.shown_as(State.PROLOG_RESUME, fails_to=State.PROLOG_RESUME_FAILURE)
    adopt = _Return.adopt.shown_as(State.PROLOG_RESUME, fails_to=State.PROLOG_RESUME_FAILURE)
    start = _Return.start.shown_as(State.BOOT_STOPPED, fails_to=State.BOOT_STOPPED_FAILURE)
    inspect = _Return.inspect.shown_as(State.BOOT_STOPPED)

    def arrive(self, _run: Run) -> Next:
        """Return the step ``load``, and keep the stored copy until that has succeeded."""
        return self.load

    @step(State.PROLOG_RESUME, seconds=COPY_SECONDS)
    def load(self, run: Run) -> Work:
        """Before `start`, the host loads the guest, paused. The stored copy is still valid."""
        port = run.placement(Role.HOME).port
        return loading.from_checkpoint(run, Role.HOME, self.former_directory, port)

    @load.result
    def loaded(self, run: Run, result: Result) -> Next:
        """Drop the stored copy and continue with ``start``, or with ``unload`` after an error.

        If only the console's port was in use, repeat the step with another.
        """
        if loading.has_succeeded(result):
            storage.drop(run, Role.SOURCE)
            run.stamp("petime", "rstime")
            return self.start
        if self.port_changes < loading.PORT_CHANGES_MAX and power.avoid_busy_port(run, Role.HOME):
            self.port_changes += 1
            return self.load
        run.problem = (
            f"RESUME: Host {run.vm.current_history.hostname} cannot restore the guest:"
            f" {loading.cause(run)}. Try another with 'onevm deploy {run.vm.oid} HOST'"
        )
        suspend.advise_discarding(run, "undeploy")
        return self.unload

    @step(State.PROLOG_RESUME)
    def unload(self, run: Run) -> Work:
        """If `load` fails, the host gives up the VM's volumes, and the VM is stopped again."""
        return run.control("release")

    @unload.result
    def unloaded(self, _run: Run, _result: Result) -> Next:
        """Abort, even after an error: the host's clean-up repeats this work."""
        return ABORT

    def recover(self, run: Run, *, success: bool) -> Next:
        """Return how to continue after ``onevm recover``. A failure gives up loading the guest."""
        if not success and run.step in ("load", "unload"):
            return self.unload if run.step == "load" else ABORT
        return super().recover(run, success=success)


class DeployUndeployed(_Return):
    """Bring an undeployed VM to a host, and boot it."""

    KIND = Kind(
        "deploy-undeployed",
        begins_in=(State.UNDEPLOYED, State.PENDING, State.HOLD),
        ends_in=(State.RUNNING, State.UNDEPLOYED, State.POWEROFF),
    )

    fetch = _Return.fetch.shown_as(State.PROLOG_UNDEPLOY, fails_to=State.PROLOG_UNDEPLOY_FAILURE)
    adopt = _Return.adopt.shown_as(State.PROLOG_UNDEPLOY, fails_to=State.PROLOG_UNDEPLOY_FAILURE)
    start = _Return.start.shown_as(State.BOOT_UNDEPLOY, fails_to=State.BOOT_UNDEPLOY_FAILURE)
    inspect = _Return.inspect.shown_as(State.BOOT_UNDEPLOY)
