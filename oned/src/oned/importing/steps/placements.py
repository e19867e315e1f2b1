"""Creates an imported VM's placement: the row with its host, datastore, capacity and port.

``draft`` collects the rows that are written with the VM. ``uses`` collects the VM's claims on other
objects.
"""

from oned.importing import bodies
from oned.importing.steps import hosts
from oned.importing.steps.vm_uses import Uses
from oned.importing.workspace import Workspace
from oned.model.calls.draft import Draft
from oned.model.tables import attributes
from oned.resources.datastores import Datastore
from oned.resources.datastores.backends import BY_TM_MAD
from oned.resources.hosts.inventory import BOOKINGS, Booking, BookingRow, Cell
from oned.resources.hosts.model import DRIVERS, Host
from oned.resources.vms.attributes.dedicated import PCI_IDS
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.capacity.dedicated import pci
from oned.resources.vms.lifecycle import derived
from oned.resources.vms.lifecycle.placements import PLACEMENTS
from oned.resources.vms.machine import hardware
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import stored_files, volumes

_NO_HOST = -2


def place(space: Workspace, draft: Draft, vm: Vm, uses: Uses) -> None:
    """Add a placement from the VM's last history record to ``draft``, if the VM needs one.

    A stopped or undeployed VM gets a placement without a host, and loses its console port. A VM on
    a host also reserves its port, NUMA nodes and PCI devices, and its placement is recorded in
    ``uses``. In both cases the VM is updated to match, and becomes read-only if its host, datastore
    or drivers are unsupported.

    In any state, the VM's PCI attributes are marked with the items that select their devices.

    Raises:
        ValueError: its host or system datastore does not exist.
    """
    _record_pci_selectors(vm)
    if vm.lifecycle_state in stored_files.STORED and not stored_files.is_stored(vm):
        is_stopped = vm.lifecycle_state is stored_files.STORED[0]
        vm.current_history.action = stored_files.STOP if is_stopped else stored_files.UNDEPLOY
    if not (vm.lifecycle_state.is_on_host or stored_files.is_stored(vm)):
        return
    record = vm.current_history
    datastore = space.held(Datastore).get(record.ds_id)
    if datastore is None:
        raise ValueError(f"its system datastore {record.ds_id} does not exist")
    host = space.held(Host).get(record.hid) if vm.lifecycle_state.is_on_host else None
    space.depends(vm, datastore)
    space.depends(vm, host)
    for name, driver, known in (
        ("VM_MAD", record.vm_mad, DRIVERS),
        ("TM_MAD", record.tm_mad, BY_TM_MAD),
    ):
        if driver not in known and not vm.read_only:
            space.unsupported(vm, f"It was deployed with {name} {driver}", "Deploy it anew.")
    placement = derived.placement(vm)._replace(booking=_booking(vm))
    if not vm.lifecycle_state.is_on_host:
        nothing = dict.fromkeys(("cpu", "memory_kb", "disk_mb", "port"), 0)
        draft.put(PLACEMENTS, placement._replace(host_id=_NO_HOST, hostname="", **nothing))  # type: ignore[arg-type]
        if placement.port:
            vnc_ports.show(vm, 0)
        return
    if host is None:
        raise ValueError(f"its host {record.hid} does not exist")
    record.hostname = host.name
    record.cid = host.cluster_id
    former_port = placement.port
    placement = placement._replace(
        hostname=host.name,
        cluster_id=host.cluster_id,
        disk_mb=volumes.host_mb(vm.spec.vectors("DISK"), datastore),
        port=_take_port(space, draft, vm),
    )
    draft.put(PLACEMENTS, placement)
    uses.home = placement
    uses.has_new_port = placement.port != former_port
    if placement.booking:
        draft.put(BOOKINGS, BookingRow(host.oid, vm.oid, placement.booking))


def _take_port(space: Workspace, draft: Draft, vm: Vm) -> int:
    """Reserve a console port for the VM on its host, and return it; 0 if it gets none.

    If it has GRAPHICS, and its former port is missing or taken, try to assign a new one. That port
    is written into GRAPHICS, and reported.
    """
    host_id = vm.current_history.hid
    port = vnc_ports.port_of(vm)
    if port is not None and vnc_ports.is_free(draft.call, host_id, port):
        draft.put(
            attributes.ROWS, attributes.Attribute(vnc_ports.row_name(host_id, port), str(vm.oid))
        )
        return port
    if "GRAPHICS" not in vm.spec:
        return 0
    vnc_ports.show(vm, 0)
    if other := vnc_ports.assign(draft, vm, host_id):
        vnc_ports.show(vm, other)
        space.note(vm, f"It had no console port of its own, and gets {other} at its next boot")
    return other


def _record_pci_selectors(vm: Vm) -> None:
    """Add an item to each of the VM's PCI attributes that lists the keys which select its device.

    OpenNebula does not record which keys the owner wrote. The guess is those of VENDOR, DEVICE and
    CLASS that are set, or else SHORT_ADDRESS.
    """
    if devices := [dict(each) for each in vm.spec.vectors("PCI")]:
        for device in devices:
            selectors = [key for key in PCI_IDS if device.get(key)]
            device[pci.SELECTED_BY] = ",".join(selectors or ["SHORT_ADDRESS"])
        bodies.replace(vm.spec, "PCI", devices)


def _booking(vm: Vm) -> str:
    """Return the NUMA nodes and PCI devices that are assigned to a VM as JSON, or "" if none."""
    cells = tuple(
        Cell(
            int(node["NODE_ID"]),
            tuple(int(cpu) for cpu in node.get("CPUS", "").split(",") if cpu),
            int(node["MEMORY"]),
        )
        for node in vm.spec.vectors("NUMA_NODE")
        if node.get("NODE_ID")
    )
    devices = {
        int(device["PCI_ID"]): hosts.device(device)
        for device in vm.spec.vectors("PCI")
        if device.get("ADDRESS")
    }
    if not (cells or devices):
        return ""
    topology = hardware.section(vm, "TOPOLOGY")
    page_kb = int(topology.get("HUGEPAGE_SIZE") or 0) * 1024
    return Booking(topology.get("PIN_POLICY", "NONE"), page_kb, cells, devices).to_json()
