"""Derives the placement of a VM that has none stored, such as one of OpenNebula."""

from oned.resources.vms.capacity import demand, vnc_ports
from oned.resources.vms.lifecycle.placements import Placement, Role
from oned.resources.vms.model import Vm


def placement(vm: Vm) -> Placement:
    """Derive a VM's placement from its last history record, its size and its console port."""
    record = vm.current_history
    return Placement(
        vm.oid,
        0,
        Role.HOME.value,
        record.hid,
        record.hostname,
        record.cid,
        record.vm_mad,
        record.ds_id,
        record.tm_mad,
        *demand.capacity(vm),
        vnc_ports.port_of(vm) or 0,
    )
