"""Updates a virtual router's ports and members when its VMs and their NICs come and go."""

from collections.abc import Mapping

from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.common import checks
from oned.resources.networks import definitions
from oned.resources.networks.router_ports import PORTS
from oned.resources.vm_sets.vrouters import gateway_rows, interfaces
from oned.resources.vm_sets.vrouters.model import VM_ATTRIBUTES
from oned.resources.vms.model import Vm
from oned.template.types import MAC


def context_items(vm: Vm) -> dict[str, str]:
    """Return the router attributes of a VM, such as VROUTER_ID, as variables for its CONTEXT."""
    return checks.given({name: vm.spec.get(name) for name in VM_ATTRIBUTES})


def refuse_member(vm: Vm) -> None:
    """Raise ``Failure`` if the VM belongs to a virtual router."""
    if "VROUTER_ID" in vm.spec:
        raise action_error("Action is not supported for virtual router VMs. Use onevrouter instead")


def connect(draft: Draft, vm: Vm, nic: Mapping[str, str]) -> dict[str, str] | None:
    """Record a new NIC as a port of the VM's router, if it belongs to one.

    Returns the AR_ID and MAC of a FLOATING_ONLY NIC, which takes no lease, and otherwise None.
    Raises ``Failure`` for a floating address outside a router.
    """
    if not _is_of_router(vm, nic):
        for key in ("FLOATING_IP", "FLOATING_ONLY"):
            if checks.is_yes(nic, key):
                raise action_error(f"{key} is only for the NICs of a virtual router")
        return None
    draft.put(PORTS, interfaces.port(_router_id(vm), nic, vm.oid))
    if not checks.is_yes(nic, "FLOATING_ONLY"):
        return None
    if "VROUTER_AR_ID" not in nic:  # FLOATING_ONLY came from NIC_DEFAULT
        raise action_error("FLOATING_ONLY needs FLOATING_IP = YES in the router's NIC")
    mac = definitions.random_mac(draft.call, nic["TARGET"])
    return {"AR_ID": nic["VROUTER_AR_ID"], "MAC": MAC.format(mac), interfaces.UNCOUNTED: "YES"}


def disconnect(draft: Draft, vm: Vm, nic: Mapping[str, str]) -> None:
    """End the forwards to a removed NIC, and release its port if it belongs to a router."""
    gateway_rows.end_forwards_to(draft, vm.oid, int(nic["NIC_ID"]))
    if _is_of_router(vm, nic):
        interfaces.release(draft, _router_id(vm), nic, vm.oid)


def release(draft: Draft, vm: Vm) -> None:
    """Remove a terminated VM from its virtual router, if it has one, and release its ports."""
    if "VROUTER_ID" in vm.spec:
        for nic in vm.spec.vectors("NIC"):
            disconnect(draft, vm, nic)
        if router := interfaces.edit(draft, _router_id(vm)):
            router.vms.discard(vm.oid)


def _is_of_router(vm: Vm, nic: Mapping[str, str]) -> bool:
    """Return True if the VM got this NIC from its virtual router."""
    return interfaces.ROUTER_NIC_ID in nic and "VROUTER_ID" in vm.spec and "PCI_ID" not in nic


def _router_id(vm: Vm) -> int:
    return int(vm.spec.get("VROUTER_ID"))
