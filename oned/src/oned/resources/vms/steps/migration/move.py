"""The beginning and the end that all migrations share.

Of a migrating VM's two placements, the *spare* is whichever is not its home.

The *migration route* is the row that names a migration's two hosts for the scheduler.
"""

from oned.agent.protocol import Result, Work
from oned.agent.protocol.migration import Adopt, Arrival, Vacate
from oned.model.calls.call import Call
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.lifecycle import ABORT, COMMIT, FAIL, Next, Operation, Role, Run, step
from oned.resources.vms.machine import booted
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.migration import checks, orders
from oned.resources.vms.steps.migration.tables import ROUTES, Route
from oned.resources.vms.storage import moves


class Move(Operation):
    """Base of the operations that give a VM another placement.

    Attributes:
        enforce: check the target's capacity.
        force: keep the guest's memory although the target has another CPU.
        migration: names this migration in the files of both hosts.
        has_moved: the handover has happened, so the former target is the VM's home.
        is_running: whether the guest runs in its home, as far as is known.
    """

    host_id: int = -1
    datastore_id: int = -1
    enforce: bool = False
    force: bool = False
    migration: str = ""
    has_moved: bool = False
    is_running: bool = False
    has_checkpoint: bool = False

    def check(
        self, call: Call, vm: Vm, host: Host, datastore: Datastore, *, keeps_memory: bool
    ) -> None:
        """Raise ``Failure`` if the VM cannot migrate to this host and system datastore.

        Nothing is changed, so the preview of a flush calls this too. Quotas, ports and dedicated
        resources are checked only by ``reserve``. ``keeps_memory`` means a move without a reboot.
        """
        checks.check_target(
            call, vm, host, datastore, keeps_memory=keeps_memory, any_cpu=self.force
        )
        checks.check_hypervisor(vm, host, keeps_memory=keeps_memory)
        if keeps_memory:
            pci.check_memory_can_be_saved(vm)
        if self.enforce:
            checks.check_capacity(vm, host, datastore)

    def reserve(self, run: Run, *, keeps_memory: bool) -> None:
        """Validate the target host and datastore, add the target placement, and store the route.

        The disks' size is also deducted from the free space of a new shared datastore.
        ``keeps_memory`` means that the guest moves without a reboot. Raises ``Failure`` if the VM
        cannot move there.
        """
        call = run.call
        vm = run.vm
        if self.datastore_id == -1:
            self.datastore_id = vm.current_history.ds_id
        host = call.load(Host, self.host_id)
        datastore = call.load(Datastore, self.datastore_id)
        self.check(call, vm, host, datastore, keeps_memory=keeps_memory)
        moves.reserve_space(run.draft, vm, datastore)
        new_cluster = -1 if host.cluster_id == vm.current_history.cid else host.cluster_id
        with checks.counting_arrivals(run.draft, vm, host, datastore):
            run.place(Role.TARGET, host, datastore, keeps_memory=keeps_memory)
        run.draft.put(ROUTES, Route(vm.oid, vm.current_history.hid, host.oid, new_cluster))
        run.log("I", f"Migrating to host {host.name}, datastore {datastore.name}")
        vm.template.remove("SCHED_MESSAGE")
        # The time is part of it because a restored zone repeats epochs.
        self.migration = f"{run.placement(Role.TARGET).epoch}-{call.now}"
        self.is_running = run.began_in is State.RUNNING

    def hand_over(self, run: Run) -> None:
        """Make the target the VM's home, and open a history record there. This is never undone."""
        if keeps_memory := self.is_running or self.has_checkpoint:
            booted.keep_cpu(run.call, run.vm)
        run.switch()
        moves.record(run.vm, run.placement(Role.SOURCE).tm_mad)
        self.has_moved = True
        if keeps_memory and self.force:
            booted.accept_host(run.call, run.vm)

    @step(None)
    def adopt(self, run: Run) -> Work:
        """The target takes over the VM's volumes."""
        return Adopt(
            action="adopt",
            machine=orders.machine(run, Role.HOME),
            former_directory=orders.machine(run, Role.SOURCE)["directory"],
            port=orders.new_port(run, Role.SOURCE, Role.HOME),
        )

    @adopt.result
    def adopted(self, run: Run, result: Result) -> Next:
        """Remember whether the guest runs, and clean up the source. Fail after an error."""
        if result["outcome"] != "done":
            return FAIL
        self.is_running = result.get("running", self.is_running)
        return self.leave(run)

    def leave(self, run: Run) -> Next:
        """Delete the route, start to remove the spare placement, and return how to continue.

        If the spare is on the home's host, continue with ``clean_up``. Otherwise its host stops any
        domain and deletes its own files in the background, and the migration goes on to its end.
        """
        run.draft.delete(ROUTES, run.vm.oid)
        if orders.is_same_host(run, self._spare):
            return self.clean_up
        self._retire_spare(run)
        return self.finish(run)

    def give_up_guest(self, run: Run) -> Next:
        """End a migration whose home is fenced, treating the guest and its memory as lost.

        Deletes the route, and has the spare's host clean up in the background. Commit after the
        handover, and abort before it. The VM's HA_POLICY then applies.
        """
        self.is_running = self.has_checkpoint = False
        self.abandon(run)
        self._retire_spare(run)
        return self.ending

    def _retire_spare(self, run: Run) -> None:
        """Order the spare's host to stop its domain and delete its own files, in the background."""
        works = [run.control("release", self._spare)]
        if not orders.is_same_directory(run, self._spare):
            works.append(self._deletion(run))
        run.retire(self._spare, *works)

    @step(None, on=lambda self: self._spare)
    def clean_up(self, run: Run) -> Work:
        """After a move within one host, delete the directory that is no longer used."""
        return self._deletion(run)

    @clean_up.result
    def cleaned_up(self, run: Run, _result: Result) -> Next:
        """End the spare placement, even after an error, and continue with ``finish``."""
        # A directory that could not be deleted is named in the VM's ERROR.
        run.unplace(self._spare)
        return self.finish(run)

    def finish(self, _run: Run) -> Next:
        """Return how to continue once the spare placement is dealt with.

        By default, commit after the handover, and abort before it.
        """
        return self.ending

    def commit(self, run: Run) -> State:
        """Return RUNNING if the guest runs, SUSPENDED if its memory is saved, or else POWEROFF.

        Unless it runs, record the end of its run time in the history.
        """
        if self.is_running:
            return State.RUNNING
        if (record := run.vm.current_history).rstime and not record.retime:
            run.stamp("retime")
        return State.SUSPENDED if self.has_checkpoint else State.POWEROFF

    def goal(self, run: Run) -> State:
        """Return the VM's former state: a move that loses the running guest has failed."""
        return run.began_in

    def abort(self, run: Run) -> State:
        """Delete the route, and return RUNNING, SUSPENDED or POWEROFF to match the guest.

        Unless it runs, record the end of its run time in the history.
        """
        self.abandon(run)
        return self.commit(run)

    def abandon(self, run: Run) -> None:
        """Delete the migration's route, the row that names its two hosts for the scheduler."""
        run.draft.delete(ROUTES, run.vm.oid)

    @property
    def ending(self) -> Next:
        """The operation's outcome: ``COMMIT`` after the handover, and ``ABORT`` before it."""
        return COMMIT if self.has_moved else ABORT

    @property
    def _spare(self) -> Role:
        """The role of the placement to remove: the source after the handover, else the target."""
        return Role.SOURCE if self.has_moved else Role.TARGET

    def _deletion(self, run: Run) -> Work:
        """Build the work that deletes the VM's files at the spare placement."""
        machine = orders.machine(run, self._spare)
        if self.has_moved:
            return Vacate(action="vacate", machine=machine)
        return Arrival(action="discard", machine=machine, migration=self.migration)
