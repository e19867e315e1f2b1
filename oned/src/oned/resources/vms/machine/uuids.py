"""Keeps OS/UUID unique among the VMs that have not ended.

Hosts address a domain by its UUID, so a VM with another's could block it, or be taken for it.
"""

from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft, derive
from oned.model.calls.failures import internal_error
from oned.model.tables.table import Table
from oned.model.vm_states import State
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm

_WITHOUT_DOMAIN = (State.PENDING, State.HOLD, State.POWEROFF, State.UNDEPLOYED)


class VmUuid(NamedTuple):
    """A VM's OS/UUID. Only imported VMs can share one."""

    oid: int
    uuid: str


UUIDS = Table("vm_uuids", VmUuid, indexes=(("uuid",),), shared=False)


def claim(draft: Draft, vm: Vm, uuid: str) -> None:
    """Set a VM's OS/UUID to one that its owner chose, and add it to the index.

    Raises ``Failure`` if another VM has it.
    """
    call = draft.call
    for other in draft.find(UUIDS, uuid=uuid):
        if other.oid != vm.oid:
            holder = f"VM {other.oid}" if call.author.is_admin else "another VM"
            raise internal_error(f"OS/UUID {uuid} is in use by {holder}", attribute="OS/UUID")
    hardware.set_item(vm, "OS", "UUID", uuid)
    draft.put(UUIDS, VmUuid(vm.oid, uuid))  # for further VMs of this call


def change(draft: Draft, vm: Vm, uuid: str) -> None:
    """Replace the UUID of an existing VM, and its DEPLOY_ID if it has one.

    Raises ``Failure`` if the UUID is taken, or the VM may have a domain or has system snapshots.
    """
    if vm.lifecycle_state not in _WITHOUT_DOMAIN or "SNAPSHOT" in vm.spec:
        raise internal_error(
            "OS/UUID cannot be changed while the VM runs or has system snapshots. Power it off",
            attribute="OS/UUID",
        )
    claim(draft, vm, uuid)
    vm.deploy_id = vm.deploy_id and uuid


def row_of(_call: Call, vm: Vm) -> VmUuid | None:
    """Return the VM's row for the UUID index, or None if it has ended or has no UUID."""
    uuid = hardware.section(vm, "OS").get("UUID", "")
    return VmUuid(vm.oid, uuid.lower()) if uuid and vm.lifecycle_state is not State.DONE else None


derive(Vm, UUIDS, row_of, unless=Vm.keeps_spec)
