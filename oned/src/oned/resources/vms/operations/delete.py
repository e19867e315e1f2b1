"""``recover --delete`` and ``--delete-db``, which interrupt any operation."""

from oned.model import activation
from oned.model.calls.failures import action_error
from oned.model.vm_states import State
from oned.resources.hosts.model import DISABLED, MONITORED, Host
from oned.resources.vms.lifecycle import COMMIT, Kind, Next, Operation, Role, Run
from oned.resources.vms.model import Vm
from oned.resources.vms.steps import power, teardown
from oned.resources.vms.steps.teardown import PLACED, UNPLACED, Teardown
from oned.resources.vms.storage import disks, forgotten_guests, volumes
from oned.resources.vms.storage.stored_files import STORED

_HISTORY_ACTION = 13
_WITHOUT_GUEST = (State.POWEROFF, State.SUSPENDED, State.UNKNOWN, State.EPILOG, State.DONE, *STORED)
"""The states, besides the failures, in which no guest runs unless a host reports it."""


class Delete(Teardown):
    """Destroy a guest, and delete the VM without saving its disks.

    Attributes:
        is_terminate: its owner terminates a VM whose disks could not be created.
    """

    KIND = Kind(
        "delete",
        begins_in=(*UNPLACED, *STORED, *PLACED),
        ends_in=(State.DONE,),
        actions={name: {"is_terminate": True} for name in ("terminate", "terminate-hard")},
        replaces=power.HIDDEN,
        checks_quota=False,
    )

    is_terminate: bool = False

    def may_begin(self, run: Run) -> bool:
        """Return True unless the VM has ended.

        If the request is a ``terminate`` action (``is_terminate``), return True only in the state
        PROLOG_FAILURE.
        """
        return run.state is State.PROLOG_FAILURE if self.is_terminate else run.state.exists

    def begin(self, run: Run) -> Next:
        """Return the first step that removes the VM from its hosts, or commit if it has no
        placement.

        The deletion is recorded as the ACTION of its history record.
        """
        if not run.has(Role.HOME):
            return COMMIT
        run.set_reason(_HISTORY_ACTION)
        return self.tear_down(run)

    release = Teardown.release.shown_as(State.CLEANUP_DELETE, fails_to=State.EPILOG_FAILURE)
    delete = Teardown.delete.shown_as(State.CLEANUP_DELETE, fails_to=State.EPILOG_FAILURE)

    def commit(self, run: Run) -> State:
        """Release the VM's resources and return DONE. Unsaved persistent images become failed."""
        return teardown.end_vm(run, damaged=_has_unsaved_writes(run.vm))


class Forget(Operation):
    """Delete a VM from the database only. Its hosts are not contacted."""

    KIND = Kind(
        "delete-db",
        begins_in=(*UNPLACED, *STORED, *PLACED),
        ends_in=(State.DONE,),
        replaces=power.HIDDEN,
    )

    def may_begin(self, run: Run) -> bool:
        """Return True if the VM has not ended, or still waits for a former host to clean up."""
        return run.state.exists or run.has(Role.RETIRED)

    def begin(self, run: Run) -> Next:
        """Commit immediately, without contacting a host.

        Raises ``Failure`` if a reachable host may run the guest, which would keep the addresses
        that are released here. That does not apply where ``--delete`` is impossible: to a read-only
        VM, and in a zone that is not active.
        """
        is_active = activation.phase(run.call.reader) is activation.Phase.ACTIVE
        if is_active and not run.vm.read_only and (host := _host_with_guest(run)):
            raise action_error(
                f"Host {host.oid} is reachable, and may still run the guest. Use 'onevm recover"
                f" --delete {run.vm.oid}'. If the host is gone, first run 'onehost offline"
                f" {host.oid}'"
            )
        return COMMIT

    def commit(self, run: Run) -> State:
        """Release the VM's resources and all of its placements, and return DONE."""
        if run.began_in is not State.DONE:
            _note_guests(run)
            was_deleting = run.began_in is State.CLEANUP_DELETE
            teardown.end_vm(run, damaged=was_deleting and _has_unsaved_writes(run.vm))
        for retired in run.placements:
            run.end(retired)
        return State.DONE


def _host_with_guest(run: Run) -> Host | None:
    """Return a reachable host that reports the VM's guest or should have it, if there is one."""
    is_expected = not (run.began_in.is_failure or run.began_in in _WITHOUT_GUEST)
    for placement in run.placements:
        host = None if placement.is_stored else Host.load(run.call.reader, placement.host_id)
        if host is None or host.state not in (MONITORED, DISABLED):
            continue
        if host.state == DISABLED and host.template.get("ERROR"):
            continue
        _, report = run.call.reader.observed.hosts.get(host.oid, (0, None))
        domains = (report and report["domains"]) or {}
        is_reported = f"one-{run.vm.oid}" in domains or run.vm.deploy_id in domains.values()
        if is_reported or (is_expected and placement.role != Role.RETIRED):
            return host
    return None


def _note_guests(run: Run) -> None:
    """Record that the VM's guest may still be writing to the images that it uses directly.

    ``--delete-db`` does not stop the guest, so it can outlive the VM.
    """
    written = [
        int(disk["IMAGE_ID"])
        for disk in run.vm.spec.vectors("DISK")
        if "IMAGE_ID" in disk and volumes.is_in_place(disk) and not disks.is_read_only(disk)
    ]
    is_off = run.began_in.is_failure or run.began_in in (State.POWEROFF, State.SUSPENDED)
    time = None if is_off else run.call.now
    guests = (
        forgotten_guests.Guest(run.vm.oid, placement.host_id, time) for placement in run.placements
    )
    forgotten_guests.record(run.draft, written, guests)


def _has_unsaved_writes(vm: Vm) -> bool:
    """Return True if the VM has run, and has a persistent disk that is still marked SAVE = YES.

    Its image may then lack the guest's writes, and needs checking.
    """
    return bool(vm.deploy_id) and any(it.get("SAVE") == "YES" for it in vm.spec.vectors("DISK"))
