"""Refuses operations on a VM whose data may be outdated after a restore of the zone.

A restored zone compares its database with its sources: hosts and shared datastores. A VM's standing
is the result so far. It is confirmed if it matches, differs if it has changed since the restored
point, and is undecided while a source that may have it has not answered. ``kind`` is the name of an
operation.
"""

from oned.model import comparison
from oned.model.access.permissions import Right
from oned.model.calls.call import Call
from oned.model.calls.draft import UNLOCKED, Draft
from oned.model.calls.failures import action_error
from oned.model.calls.json_rows import JsonRows
from oned.model.comparison import Source, Standing
from oned.model.tables import attributes
from oned.resources.networks import ranges
from oned.resources.networks.model import Network
from oned.resources.vms.model import Vm

ENDINGS = ("terminate", "delete", "delete-db")
"""The operations that a VM accepts if it was terminated after the restored point."""

RECOVERABLE = JsonRows(f"{comparison.PREFIX}RECOVERABLE_", bool)
"""Marks the VMs that differ only in that their open operation has progressed on the host."""

_HARMLESS = ("inspect", "hold", "release")
_STARTS = (
    *("deploy", "deploy-stopped", "deploy-undeployed", "resume", "restore"),
    *("restart", "relocate", "rebuild"),
)


def objection(call: Call, vm: Vm, kind: str) -> str:
    """Return why an operation of this kind must not begin or continue, or "" if it may."""
    return _standing_refusal(call, vm, kind) or _clash(call, vm, kind)


def passed_on(call: Call, vm: Vm) -> str:
    """Return one of this VM's resources that a VM which differs now uses, or "" if there is none.

    The result is a text such as "address 10.0.0.5" or "persistent image 7".
    """
    for nic in (nic for name in ("NIC", "NIC_ALIAS", "PCI") for nic in vm.spec.vectors(name)):
        if "AR_ID" in nic and (network := call.peek(Network, int(nic["NETWORK_ID"]))):
            for lease in ranges.matching(network.ranges, {"MAC": nic["MAC"]}):
                key = comparison.address_key(network.oid, lease.range.id, lease.offset)
                if set(comparison.CLAIMS.get(call.reader, key) or ()) - {vm.oid}:
                    return f"address {nic.get('IP') or nic['MAC']}"
    for disk in vm.spec.vectors("DISK"):
        hold = f"{comparison.IMAGE_HOLD}{disk.get('IMAGE_ID')}"
        if disk.get("PERSISTENT") == "YES" and attributes.read(call.reader, hold):
            return f"persistent image {disk['IMAGE_ID']}"
    return ""


def _clash(call: Call, vm: Vm, kind: str) -> str:
    """Return a refusal if ``kind`` starts a VM whose address or image another VM now uses, or "".

    The VM may have released it after the restored point, without leaving a record of that.
    """
    if kind in _STARTS and comparison.was_restored(call.reader) and (used := passed_on(call, vm)):
        return (
            f"Another VM has got the {used} of VM {vm.oid} since the zone's restored point."
            " See: onezone reclaim"
        )
    return ""


def _standing_refusal(call: Call, vm: Vm, kind: str) -> str:
    """Return why the VM's standing forbids the operation ``kind``, or "" if it does not.

    It does if the VM differs, has ended since the restored point, or may be on a host that has not
    answered. Inspect, hold and release are always allowed, and a VM that has ended may be
    terminated or deleted.
    """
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
        # If its own host has answered without it, only the answers of all sources can locate it.
        if comparison.source(call.reader, vm.record.hostname):
            return ""
        hosts = comparison.awaited(call.reader)
    elif not hosts:
        return ""
    return (
        f"VM {vm.oid} may be on a host that is not compared yet. {comparison.describe_wait(hosts)}"
    )


def _awaited_for(call: Call, vm: Vm, standing: Standing) -> list[Source]:
    """Return the sources that have not answered, and may have the VM or a newer record of it."""
    clusters: set[int] | None = None
    for nic in vm.spec.vectors("NIC"):
        if "AR_ID" in nic and (network := call.peek(Network, int(nic["NETWORK_ID"]))):
            clusters = set(network.clusters) if clusters is None else clusters & network.clusters

    def matters(source: Source) -> bool:
        """Return True if this source's answer could change the VM's standing."""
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
    """Raise ``Failure`` if the restore makes this kind of operation unsafe for the VM.

    A client's call first waits for a comparison in progress, and is then evaluated again.
    """
    if reason := objection(call, vm, kind):
        comparison.wait_for_answers(call)
        raise action_error(reason)


def check_start(draft: Draft, vm: Vm, kind: str) -> None:
    """Raise ``Failure`` if the restore makes it unsafe to start the operation ``kind`` on the VM.

    A VM that the uncommitted transaction ``draft`` marks as confirmed already counts as such. For
    an unconfirmed VM, a client's call waits for a comparison in progress before it is refused.
    """
    if comparison.drafted_standing(draft, vm.oid) is not Standing.CONFIRMED:
        check(draft.call, vm, kind)
    elif reason := _clash(draft.call, vm, kind):
        raise action_error(reason)


def load_for_recovery(draft: Draft, vm_id: int, right: Right) -> Vm:
    """Load and return a VM for editing by ``onevm recover``. Refuse a caller without ``right``.

    If its standing is undecided, wait for the comparison first. A VM that differs is locked. If it
    differs only because its operation has progressed on the host, and the caller is an
    administrator, ignore that lock and dismiss the difference permanently.
    """
    call = draft.call
    if comparison.standing(call.reader, vm_id).is_undecided:
        comparison.wait_for_answers(call)
    settles = call.caller.is_admin and RECOVERABLE.get(call.reader, vm_id)
    vm = draft.update(call.load_authorized(Vm, vm_id, right, lock=not settles))
    if settles:
        UNLOCKED.run(draft, vm)
    return vm


def note_action(draft: Draft, vm_id: int) -> None:
    """Mark an undecided VM as confirmed, because a host has acted on it.

    Any copy on a host that has not answered is outdated now.
    """
    if comparison.standing(draft.call.reader, vm_id).is_undecided:
        comparison.set_standing(draft, vm_id, Standing.CONFIRMED)
