"""Migrates a running guest.

Only the source host's record of the handover says where the VM is.
"""

from oned.agent.protocol import Result, Work
from oned.agent.protocol.migration import Arrival
from oned.model.calls.call import Call
from oned.model.calls.failures import Failure, action_error
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.hosts.model import Host
from oned.resources.vms.lifecycle import COPY_SECONDS, FAIL, Kind, Next, Role, Run, step
from oned.resources.vms.machine import firmware
from oned.resources.vms.model import Vm
from oned.resources.vms.steps.migration import orders
from oned.resources.vms.steps.migration.move import Move
from oned.resources.vms.storage import file_images

_REASON = 2
"""The ACTION of the history record."""


class LiveMigrate(Move):
    """Moves a running guest to another host, its disks to another datastore, or both.

    Attributes:
        has_probed: the target has said whether the guest runs there.
        is_evicted: the target has confirmed that it has no domain.
    """

    KIND = Kind("live-migrate", begins_in=(State.RUNNING,), ends_in=(State.POWEROFF,))

    has_probed: bool = False
    is_evicted: bool = False

    def begin(self, run: Run) -> Next:
        """Reserve the target, and continue with ``receive``. Refuse a VM that cannot move live."""
        self.reserve(run, keeps_memory=True)
        return self.receive

    def check(
        self, call: Call, vm: Vm, host: Host, datastore: Datastore, *, keeps_memory: bool
    ) -> None:
        """Raise ``Failure`` as ``Move.check`` does, and if the VM cannot move while it runs."""
        super().check(call, vm, host, datastore, keeps_memory=keeps_memory)
        backend = datastore.backend
        changes_datastore = datastore.oid != vm.current_history.ds_id
        if changes_datastore and not backend.can_migrate_live:
            raise action_error(
                "This datastore's driver cannot move the disks of a running VM", attribute="LIVE"
            )
        if "SNAPSHOT" in vm.spec and (changes_datastore or not backend.shares_directories):
            raise _not_live(
                "A live migration that copies disks would lose the system snapshots inside them",
                ", or delete them first",
            )
        if host.oid == vm.current_history.hid:  # Only a new QEMU can use new paths for these.
            way = ", or live to another host"
            if firmware.state_files(vm):
                raise _not_live(
                    "UEFI variables and TPM state cannot move to another datastore while the guest"
                    " runs on the same host",
                    way,
                )
            if file_images.boot_records(vm):
                raise _not_live(
                    "A kernel from KERNEL_DS cannot move to another datastore while the guest runs"
                    " on the same host",
                    way,
                )

    @step(State.MIGRATE, on=Role.TARGET, seconds=COPY_SECONDS)
    def receive(self, run: Run) -> Work:
        """The target prepares its networks, and empty files for the disks that move."""
        return orders.receive(run, self.migration)

    @receive.result
    def received(self, run: Run, result: Result) -> Next:
        """Continue with ``send``, or after an error give up and clean up the target."""
        return self.send if result["outcome"] == "done" else self.leave(run)

    @step(State.MIGRATE, seconds=lambda call: call.config.migration.timeout_seconds)
    def send(self, run: Run) -> Work:
        """The source sends the guest, records the handover, and resumes it on the target."""
        return orders.send(run, self.migration)

    @send.result
    def sent(self, run: Run, result: Result) -> Next:
        """Hand the VM over on success, or give up after a definite failure.

        If the outcome is uncertain, continue with ``recall``.
        """
        if result["outcome"] != "done" and "details" not in result:
            return self.recall
        return self._conclude(run, result, has_moved=result["outcome"] == "done")

    @step(State.MIGRATE)
    def recall(self, run: Run) -> Work:
        """The source aborts the transfer, unless it has recorded the handover."""
        return orders.send(run, self.migration, recall=True)

    @recall.result
    def recalled(self, run: Run, result: Result) -> Next:
        """Hand the VM over or give up, according to the source's record.

        Repeat the step if its outcome is unknown, and fail after any other error.
        """
        if result["outcome"] != "done":
            return self.recall if result["outcome"] == "unknown" else FAIL
        return self._conclude(run, result, has_moved=_has_moved(result))

    @step(State.MIGRATE, on=Role.TARGET)
    def probe(self, run: Run) -> Work:
        """After recover --success or a fenced source, the target reports if it has the guest."""
        machine = orders.machine(run, Role.TARGET)
        return Arrival(action="probe", machine=machine, migration=self.migration)

    @probe.result
    def probed(self, run: Run, result: Result) -> Next:
        """Hand the VM over if the target has the guest, and otherwise continue with ``recall``."""
        self.has_probed = result["outcome"] == "done"
        return self._conclude(run, result, has_moved=True) if _has_moved(result) else self.recall

    @step(State.MIGRATE, on=Role.TARGET)
    def evict(self, run: Run) -> Work:
        """If the source is fenced, the target destroys its paused copy, which may be outdated."""
        return run.control("release", Role.TARGET)

    @evict.result
    def evicted(self, _run: Run, result: Result) -> Next:
        """Remember that the target has no domain, and continue with ``recall``.

        Fail on an error.
        """
        if result["outcome"] != "done":
            return FAIL
        self.is_evicted = True
        return self.recall

    def _conclude(self, run: Run, result: Result, *, has_moved: bool) -> Next:
        """Record the outcome of the transfer, and return how to continue.

        If ``has_moved``, the target becomes the VM's host, and the step ``adopt`` lets it take over
        the volumes. Otherwise note from ``result`` whether the guest still runs, and give up the
        migration.
        """
        if has_moved:
            run.set_reason(_REASON)
            self.hand_over(run)
            run.stamp("rstime")
            return self.adopt
        self.is_running = result.get("running", True)
        return self.leave(run)

    def redirect(self, run: Run, fenced: set[Role], is_portable: bool) -> Next | None:
        """Return how to continue without the ``fenced`` hosts, or None to keep waiting.

        If only the target is fenced, set ERROR and cancel the migration. If the source is fenced
        during the transfer, first ask the target whether it has the guest. If no host is left with
        the guest, treat the guest as powered off, but only if another host can take over its files
        (``is_portable``), and the target cannot have newer ones.
        """
        if Role.HOME not in fenced:
            if Role.TARGET not in fenced or run.step == "recall":
                return None
            run.error("MIGRATE: The target host was fenced")
            return self.leave(run) if run.step == "receive" else self.recall
        # Only the source knows which of two copies is the latest.
        is_portable &= not self._may_have_switched(run)
        if self.has_moved or self.is_evicted or run.step == "receive" or Role.TARGET in fenced:
            return self.give_up_guest(run) if is_portable else None
        if run.step in ("probe", "evict"):
            return None
        if not self.has_probed:
            return self.probe
        return self.evict if is_portable else None

    def may_change_host(self, run: Run) -> bool:
        """Return False while the guest may have switched to copies on the host's own disk."""
        return not self._may_have_switched(run) or orders.is_shared(run, Role.TARGET)

    def _may_have_switched(self, run: Run) -> bool:
        """Return True if the guest may have written to the target's copies, without a known
        handover.
        """
        is_open = run.step in ("send", "recall", "probe", "evict")
        return is_open and orders.has_two_copies(run)

    def recover(self, run: Run, *, success: bool) -> Next:
        """Return how to continue after ``onevm recover --success`` or ``--failure``.

        While the target prepares, ``success`` repeats that step, and a failure gives up. Once the
        transfer has begun, continue with ``probe`` or ``recall``, which ask a host where the guest
        is. Any later step is repeated.
        """
        if run.step == "receive":
            return self.receive if success else self.leave(run)
        if run.step in ("send", "recall", "probe"):
            can_probe = success and not orders.is_same_host(run, Role.TARGET)
            return self.probe if can_probe else self.recall
        return self.retry(run)


def _has_moved(result: Result) -> bool:
    """Return True if a host's result confirms the handover."""
    return result.get("details", {}).get("moved") is True


def _not_live(cause: str, otherwise: str) -> Failure:
    """Build the error that advises a cold migration. ``otherwise`` appends an alternative."""
    text = f"{cause}. Migrate it without --live{otherwise}"
    reason = f"{cause}. Migrate it with a pause{otherwise}"
    return action_error(text, attribute="LIVE", reason=reason)
