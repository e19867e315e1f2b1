"""Takes over a VM that OpenNebula deployed, when its zone is activated."""

from __future__ import annotations

from collections.abc import Mapping
from typing import cast

from oned.agent.actions.adoption import AdoptVm, Findings
from oned.agent.protocol import Disk, Result, Work
from oned.model import activation
from oned.model.calls.failures import Failure
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import State
from oned.resources.datastores import Datastore
from oned.resources.vms import imported, storing, volumes, work
from oned.resources.vms.lifecycle import COMMIT, FAIL, Kind, Next, Operation, Role, Run, step
from oned.resources.vms.snapshots import records
from oned.resources.vms.steps import power, storage

NAME = "adopt"
_SECONDS = 7 * 24 * 3600
"""A host copies or merges one disk at a time, so an order may wait for many others."""
_FAILED = "ADOPT-VM: "


class Adopt(Operation):
    """Take over a VM of OpenNebula. Its state stays, and its guest notices nothing."""

    KIND = Kind(
        NAME,
        begins_in=(*power.UP, State.POWEROFF, State.SUSPENDED, *storing.STORED, *imported.WAITING),
        checks_quota=False,
        refusal="VM {vm} has not been adopted from OpenNebula yet. See 'onevm show {vm}'",
    )

    def begin(self, run: Run) -> Next:
        imported.complete(run.draft, run.vm, is_deployed=run.has(Role.HOME))
        if not run.has(Role.HOME) or run.placement(Role.HOME).vm_mad == DUMMY:
            return COMMIT
        if run.is_stored:
            _choose_storage_host(run)
        return self.take_over

    @step(None, seconds=_SECONDS)
    def take_over(self, run: Run) -> Work:
        """Mark the VM's volumes, separate its qcow2 layers, and remove its iptables rules."""
        vm, home, machine = run.vm, run.placement(Role.HOME), work.machine(run.call, run.vm)
        origin = activation.read(run.call.reader) or activation.Import()
        return AdoptVm(
            action="adopt-vm",
            machine=machine,
            disks={it["TARGET"]: _disk(run, it) for it in vm.spec.vectors("DISK")},
            has_directory=bool(home.directory) or not home.is_stored or storage.is_shared(run),
            former_directory=machine["directory"] if home.directory else "",
            front_ends=list(origin.front_ends) if home.directory else [],
            system_snapshots=[it["HYPERVISOR_ID"] for it in vm.spec.vectors("SNAPSHOT")],
            memory=vm.spec.get("MEMORY"),
        )

    @take_over.result
    def taken_over(self, run: Run, result: Result) -> Next:
        if result["outcome"] != "done":
            return FAIL
        imported.apply(run.draft, run.vm, cast("Findings", result["details"]))
        if _FAILED in run.vm.template.get("ERROR"):
            run.vm.template.remove("ERROR")
        return COMMIT

    def recover(self, run: Run, *, success: bool) -> Next:
        """No verdict skips the step: no other operation could work."""
        del success
        return self.retry(run)

    def may_change_host(self, _run: Run) -> bool:
        return False


def _disk(run: Run, disk: Mapping[str, str]) -> Disk:
    found = volumes.reference(run.call, disk)
    found["snapshots"] = records.tree(run.vm, int(disk["DISK_ID"])).ids
    return found


def _choose_storage_host(run: Run) -> None:
    """OpenNebula keeps these files on its front-end. Without a storage host, a host gets them."""
    home = run.placement(Role.HOME)._replace(hostname="", directory="")
    if storage.needs_keeper(run, keeps_memory=storing.has_memory(run.vm)):
        try:
            home = storage.kept_by(run, home, storing.keeper(run.call, run.vm))
        except Failure:
            home = storage.kept_by(run, home, run.call.view(Datastore, home.ds_id))
            home = home._replace(hostname=storing.working_host(run.call, run.vm))
    run.revise(home)
