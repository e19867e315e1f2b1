"""Computes a VM's booking: the pinned CPUs, NUMA memory and PCI devices it gets on a host.

A booking is passed around as JSON, and stored with the VM's placement, its reservation on that
host. A running guest and a checkpoint both carry their domain XML to the next host. So while a VM
keeps its memory, it needs the same nodes and CPUs there.
"""

from collections.abc import Callable, Iterable

from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.calls.failures import action_error
from oned.model.tables.orders import DUMMY
from oned.resources.clusters import Cluster
from oned.resources.hosts import inventory
from oned.resources.hosts.inventory import BOOKINGS, Booking, BookingRow, Occupancy
from oned.resources.hosts.model import Host
from oned.resources.settings.dedication_settings import Settings, is_for_pinned_vms
from oned.resources.vms.capacity.dedicated import fitting, numa, pci
from oned.resources.vms.model import Vm
from oned.resources.vms.storage import stored_files


def is_needed(vm: Vm) -> bool:
    """Return True if the VM needs a booking, because it has NUMA nodes or PCI devices."""
    return numa.is_bound(vm) or "PCI" in vm.spec


def make(draft: Draft, vm: Vm, host: Host, former: str = "", *, keeps_memory: bool = False) -> str:
    """Return a VM's booking on a host as JSON, or "" if it needs none. The caller stores it.

    Args:
        draft: has the bookings that were made earlier in this change.
        vm: keeps the devices that it already has on the host.
        host: the host of the new placement.
        former: the booking of the placement that the VM comes from.
        keeps_memory: its running guest moves without a reboot.

    Raises:
        Failure: the VM does not fit. Unlike capacity, this cannot be overridden.
    """
    if not is_needed(vm):
        return ""
    rows = draft.find(BOOKINGS, host_id=host.oid)
    fixed = _fixed(vm, former, keeps_memory)
    try:
        return _fit(draft.call, vm, host, rows, fixed).to_json()
    except fitting.NoFit as reason:
        raise action_error(
            f"virtual machine [{vm.oid}] does not fit in host [{host.oid}]. {reason}",
            attribute="HOST_ID",
        ) from None


def refusals(call: Call, vm: Vm, former: str, *, keeps_memory: bool) -> Callable[[Host], str]:
    """Return a function that gives the reason why a host cannot take the VM, or "" if it can.

    It checks the host's PIN_POLICY, NUMA nodes and PCI devices, for the scheduler. ``former`` is
    the VM's booking on the host that it comes from, or "". ``keeps_memory`` is True if the guest
    moves without a reboot.
    """
    is_pinned = numa.is_pinned(vm)
    needs_booking = is_needed(vm)

    def refusal(host: Host) -> str:
        """Return why the host's PIN_POLICY or free resources do not suit the VM, or ""."""
        cluster = call.view(Cluster, host.cluster_id)
        if is_for_pinned_vms(host.template, cluster.template) != is_pinned:
            return "PIN_POLICY is not PINNED" if is_pinned else "Only pinned VMs may run"
        if needs_booking:
            rows = BOOKINGS.find(call.reader, host_id=host.oid)
            try:
                _fit(call, vm, host, rows, _fixed(vm, former, keeps_memory))
            except fitting.NoFit as reason:
                return str(reason)
        return ""

    return refusal


def show(vm: Vm, text: str) -> None:
    """Write the JSON booking ``text`` into the VM's NUMA_NODE and PCI attributes; "" clears it.

    The VM's domain XML is built from these attributes.
    """
    booking = Booking.parse(text)
    numa.show(vm, booking.cells)
    pci.show(vm, booking.devices)


def _fixed(vm: Vm, former: str, keeps_memory: bool) -> Booking | None:
    """Return the parsed ``former`` booking if the VM needs the same nodes and CPUs on its next
    host.

    It does if ``keeps_memory`` is set or it may have a checkpoint, unless it has PCI devices.
    Otherwise return None.
    """
    has_memory = keeps_memory or stored_files.may_have_checkpoint(vm)
    return Booking.parse(former) if former and has_memory and "PCI" not in vm.spec else None


def _fit(
    call: Call, vm: Vm, host: Host, rows: Iterable[BookingRow], fixed: Booking | None
) -> Booking:
    """Return a booking for the VM beside the host's existing ``rows``, or raise ``NoFit``.

    If ``fixed`` is given, only that booking is tried.
    """
    others = {row.vm: row for row in rows}
    wanted = numa.topology(vm)
    own = Booking.parse(others.pop(vm.oid).body if vm.oid in others else "")
    settings = Settings.read(host.template, call.view(Cluster, host.cluster_id).template)
    if host.vm_mad == DUMMY and not settings.filters:  # It has no device of its own to protect.
        settings = settings._replace(filters=((),))
    free = Occupancy(inventory.load(call, host.oid), settings, others.values())
    if fixed:
        fitting.claim_cells(free, wanted, fixed.cells)
        return fixed
    devices = fitting.choose_devices(free, pci.selectors(vm), own.devices, wanted.affinity)
    cells = fitting.choose_cells(free, wanted, {it["node"] for it in devices.values()})
    return Booking(wanted.policy, wanted.page_kb, cells, devices)
