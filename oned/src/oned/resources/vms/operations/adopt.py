"""Takes over a VM that OpenNebula deployed, when its zone is activated."""

from collections.abc import Mapping
from typing import cast

from oned.agent.protocol import Disk, Location, Result, Work
from oned.agent.protocol.adoption import AdoptVm, Findings
from oned.model import activation
from oned.model.calls.draft import Draft
from oned.model.calls.failures import Failure
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.vms.adoption import imported, imported_disks, imported_hardware
from oned.resources.vms.lifecycle import (
    COMMIT,
    FAIL,
    Kind,
    Next,
    Operation,
    Role,
    Run,
    step,
    store,
    work,
)
from oned.resources.vms.lifecycle.run import OpenOperation
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.steps import power, storage
from oned.resources.vms.steps.snapshots import records
from oned.resources.vms.storage import stored_files, volumes

NAME = "adopt"
_SECONDS = 7 * 24 * 3600
"""A host copies or merges one disk at a time, so an order may wait for many others."""
_FAILED = "ADOPT-VM: "
_REFUSED = "Cannot adopt VM: "


class Adopt(Operation):
    """Take over a VM of OpenNebula. Its state stays, and its guest notices nothing."""

    KIND = Kind(
        NAME,
        begins_in=(
            *power.UP,
            State.POWEROFF,
            State.SUSPENDED,
            *stored_files.STORED,
            *imported.WAITING,
        ),
        checks_quota=False,
        refusal="VM {vm} has not been adopted from OpenNebula yet. See 'onevm show {vm}'",
    )

    def begin(self, run: Run) -> Next:
        """Add the attributes that the imported VM lacks, and continue with ``take_over``.

        Commits immediately if it has no files on a real host. Sets ERROR and fails if it cannot be
        adopted.
        """
        if problem := _obstacle(run):
            return _park(run, problem)
        imported.complete(run.draft, run.vm, is_deployed=run.has(Role.HOME))
        if not run.has(Role.HOME):
            return COMMIT
        home = run.placement(Role.HOME)
        run.revise(home._replace(tm_mad=run.vm.current_history.tm_mad))
        if home.vm_mad == DUMMY:
            return COMMIT
        if run.is_stored:
            _choose_storage_host(run)
        return self.take_over

    @step(None, seconds=_SECONDS)
    def take_over(self, run: Run) -> Work:
        """Mark the VM's volumes, separate its qcow2 layers, and remove its iptables rules."""
        vm = run.vm
        home = run.placement(Role.HOME)
        machine = work.machine(run.call, run.vm)
        origin = activation.read(run.call.reader) or activation.Import()
        order = AdoptVm(
            action="adopt-vm",
            machine=machine,
            disks={disk["TARGET"]: _disk(run, disk) for disk in vm.spec.vectors("DISK")},
            has_directory=bool(home.directory) or not home.is_stored or storage.is_shared(run),
            former_directory=machine["directory"] if home.directory else "",
            front_ends=list(origin.front_ends) if home.directory else [],
            system_snapshots=[
                snapshot["HYPERVISOR_ID"] for snapshot in vm.spec.vectors("SNAPSHOT")
            ],
            memory=vm.spec.get("MEMORY"),
            as_defined=[
                disk["TARGET"]
                for disk in vm.spec.vectors("DISK")
                if _is_saved(run) or not disk.get("DRIVER")
            ],
        )
        if checkpoint := _checkpoint_volume(run):
            order["checkpoint"] = checkpoint
        last_host = vm.current_history.hostname
        if run.is_stored and last_host != home.hostname:
            order["last_host"] = last_host
        return order

    @take_over.result
    def taken_over(self, run: Run, result: Result) -> Next:
        """Copy the host's findings into the VM and commit, or fail if any is unusable."""
        if result["outcome"] != "done":
            return FAIL
        findings = cast("Findings", result["details"])
        if loss := imported_hardware.loss(run.vm, "".join(findings["definition"])):
            run.error(_REFUSED + loss)
            return FAIL
        imported.apply(run.draft, run.vm, findings)
        return COMMIT

    def commit(self, run: Run) -> State:
        """Remove the ERROR of an earlier attempt, and return the state that the VM began in."""
        if any(prefix in run.vm.template.get("ERROR") for prefix in (_FAILED, _REFUSED)):
            run.vm.template.remove("ERROR")
        return run.began_in

    def retry(self, run: Run) -> Next:
        """Begin again if the VM's attributes were never completed, or else repeat ``take_over``."""
        return self.begin(run) if hardware.is_legacy(run.vm) else self.take_over

    def recover(self, run: Run, *, success: bool) -> Next:
        """Retry the adoption, for both ``--success`` and ``--failure``.

        It cannot be skipped, because no other operation works without it.
        """
        del success
        return self.retry(run)

    def may_change_host(self, _run: Run) -> bool:
        """Return False: an adoption cannot continue on another host."""
        return False


def refuse(draft: Draft, vm: Vm, reason: str) -> None:
    """Give a VM a failed adoption, with ``reason`` in its ERROR.

    That blocks ordinary operations, but not ``onevm recover``.
    """
    with store.editing(draft, vm) as run:
        caller = run.call.caller
        run.open = OpenOperation(
            *(vm.oid, 0, NAME, "", run.state.name, "{}"),
            *(run.call.now, caller.uid, caller.gid, caller.uname),
        )
        _park(run, reason)


def _park(run: Run, reason: str) -> Next:
    """Write the ``reason`` why the VM cannot be adopted into its ERROR, and return ``FAIL``.

    The operation's row gets an ID and the step ``take_over``, so that it can be retried later.
    """
    number = run.current.id or run.draft.new_id(store.OPERATIONS.name)
    run.open = run.current._replace(id=number, step=Adopt.take_over.name)
    run.error(_REFUSED + reason)
    return FAIL


def _obstacle(run: Run) -> str:
    """Return the first reason why the VM cannot be adopted, or "" if it can."""
    return next((problem for problem, _ in imported.obstacles(run.vm, run.call.view)), "")


def _is_saved(run: Run) -> bool:
    """Return True if the VM is suspended or stopped, so that its memory is in a checkpoint."""
    return run.began_in is State.SUSPENDED or stored_files.has_memory(run.vm)


def _checkpoint_volume(run: Run) -> Location | None:
    """Return the volume with the guest's saved memory, or None if there is no separate one.

    With some storage backends, OpenNebula moves the checkpoint out of the VM's directory.
    """
    if not _is_saved(run):
        return None
    system = run.call.view(Datastore, run.vm.current_history.ds_id)
    return system.backend.locate_checkpoint(system, run.vm.oid)


def _disk(run: Run, disk: Mapping[str, str]) -> Disk:
    """Describe a DISK for the host, with the IDs of its snapshots."""
    volume = volumes.reference(run.call, disk)
    if imported_disks.is_plain_cdrom(disk):
        volume["is_cdrom"] = True
    volume["snapshots"] = records.tree(run.vm, int(disk["DISK_ID"])).ids
    return volume


def _choose_storage_host(run: Run) -> None:
    """Set the host and directory for a stopped or undeployed VM's files in its placement.

    OpenNebula keeps these files on its front-end. If no storage host is configured, a hypervisor
    gets them.
    """
    home = run.placement(Role.HOME)._replace(hostname="", directory="")
    if storage.needs_keeper(run, keeps_memory=stored_files.has_memory(run.vm)):
        try:
            home = storage.kept_by(run, home, stored_files.keeper(run.call, run.vm))
        except Failure:
            home = storage.kept_by(run, home, run.call.view(Datastore, home.ds_id))
            home = home._replace(hostname=stored_files.working_host(run.call, run.vm))
    run.revise(home)
