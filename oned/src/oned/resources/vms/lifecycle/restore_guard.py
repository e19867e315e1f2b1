"""Keeps a restored zone from acting on a VM that differs, or that a silent host may run."""

from __future__ import annotations

from oned.model import comparison
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import UNLOCKED, Draft
from oned.model.calls.failures import action_error
from oned.model.calls.json_rows import JsonRows
from oned.model.comparison import Source, Standing
from oned.resources.networks.model import Network
from oned.resources.vms.model import Vm

ENDINGS = ("terminate", "delete", "delete-db")
"""The operations that a VM accepts if it was terminated after the restored point."""

RECOVERABLE = JsonRows(f"{comparison.PREFIX}RECOVERABLE_", bool)
"""Marks the VMs that differ only in that their open operation has gone on."""

_HARMLESS = ("inspect", "hold", "release")


def objection(call: Call, vm: Vm, kind: str) -> str:
    """Say why an operation of this kind must neither begin nor go on; empty if it may."""
    standing = comparison.standing(call.reader, vm.oid)
    if standing is Standing.CONFIRMED or kind in _HARMLESS:
        return ""
    command = f"onezone reclaim --vm {vm.oid}"
    if standing is Standing.DIFFERS:
        return f"VM {vm.oid} has changed since the zone's restored point. See: {command}"
    if standing is Standing.ENDED:
        text = f"VM {vm.oid} has ended since the zone's restored point. See: {command}"
        return "" if kind in ENDINGS else text
    if not comparison.is_open(call.reader):
        return ""
    hosts = _awaited_for(call, vm, standing)
    if standing is Standing.UNSEEN and vm.record and not hosts:
        # Its home has answered without it, so only the answers of all can tell where it is.
        if comparison.source(call.reader, vm.record.hostname):
            return ""
        hosts = comparison.awaited(call.reader)
    elif not hosts:
        return ""
    return (
        f"VM {vm.oid} may be on a host that is not compared yet. {comparison.describe_wait(hosts)}"
    )


def _awaited_for(call: Call, vm: Vm, standing: Standing) -> list[Source]:
    """Return the awaited sources that may have the VM, or a newer record of it."""
    clusters: set[int] | None = None
    for nic in vm.spec.vectors("NIC"):
        if "AR_ID" in nic and (network := call.peek(Network, int(nic["NETWORK_ID"]))):
            clusters = set(network.clusters) if clusters is None else clusters & network.clusters

    def matters(source: Source) -> bool:
        if vm.record and source.host_id == vm.record.hid:
            return True
        if standing is Standing.RECORDED:
            return False
        if source.hypervisor:
            return source.may_run(clusters)
        is_own = vm.record is not None and source.name.endswith(f"/{vm.record.ds_id}")
        return is_own or standing is Standing.UNSEEN

    return list(filter(matters, comparison.awaited(call.reader)))


def check(call: Call, vm: Vm, kind: str) -> None:
    """Raise the ``objection`` as a ``Failure``. A client first waits for the hosts that answer."""
    if reason := objection(call, vm, kind):
        comparison.wait_for_answers(call)
        raise action_error(reason)


def check_start(draft: Draft, vm: Vm, kind: str) -> None:
    """Like ``check``, unless the draft itself has confirmed the VM."""
    if comparison.drafted_standing(draft, vm.oid) is not Standing.CONFIRMED:
        check(draft.call, vm, kind)


def load_for_recovery(draft: Draft, vm_id: int, right: Right) -> Vm:
    """Load a VM for ``onevm recover``, by which an administrator may settle an old operation."""
    call = draft.call
    if comparison.standing(call.reader, vm_id).is_undecided:
        comparison.wait_for_answers(call)
    settles = call.caller.is_admin and RECOVERABLE.get(call.reader, vm_id)
    vm = draft.update(call.load_authorized(Vm, vm_id, right, lock=not settles))
    if settles:
        UNLOCKED.run(draft, vm)
    return vm


def note_action(draft: Draft, vm_id: int) -> None:
    """Confirm a VM on which a host has acted: what silent hosts have of it is outdated now."""
    if comparison.standing(draft.call.reader, vm_id).is_undecided:
        comparison.set_standing(draft, vm_id, Standing.CONFIRMED)
