"""Declares the metrics of ``/metrics/cloud``, and takes their values from objects.

Those named ``opennebula_*`` have the labels and units of OpenNebula's exporters, whose dashboards
and alerts depend on them. So even the counters are gauges.

A ``Row`` is a group of metrics, one set of labels, and the value of each metric in the group.
"""

import math
from collections.abc import Iterator

from msgspec import Struct

from oned.model.observed import Observed
from oned.model.samples import VmSample
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import ACTIVE
from oned.resources.datastores.model import Datastore, Type
from oned.resources.hosts.model import Host
from oned.resources.vms.capacity import sizing
from oned.resources.vms.model import Vm
from oned.telemetry.series import Gauges, Values

KB = 2**10
MB = 2**20

TOTALS = Gauges(
    (),
    {
        "opennebula_host_total": "Hosts of the zone.",
        "opennebula_datastore_total": "Datastores of the zone.",
        "opennebula_vm_total": "VMs of the zone that are not DONE.",
    },
)
HOSTS = Gauges(
    ("one_host_id",),
    {
        "opennebula_host_state": "STATE: 0 init, 2 monitored, 3 error, 4 disabled, 8 offline.",
        "opennebula_host_mem_total_bytes": "Physical memory.",
        "opennebula_host_mem_maximum_bytes": "Memory that VMs may get, after RESERVED_MEM.",
        "opennebula_host_mem_usage_bytes": "Memory allocated to VMs.",
        "opennebula_host_cpu_total_ratio": "Physical CPU, in percent of a core.",
        "opennebula_host_cpu_maximum_ratio": "CPU that VMs may get, after RESERVED_CPU.",
        "opennebula_host_cpu_usage_ratio": "CPU allocated to VMs, in percent of a core.",
        "opennebula_host_vms": "VMs that hold capacity on the host.",
        "oned_host_disk_total_bytes": "Size of the file system of its local system datastores.",
        "oned_host_disk_free_bytes": "Free space of that file system, to within 5%.",
    },
)
HOST_NAMES = Gauges(
    ("one_host_id", "one_host_name", "one_cluster_name"),
    {"oned_host_info": "Always 1. Join on one_host_id to show a host's name or cluster."},
)
HOST_LOADS = Gauges(
    ("one_host_id",),
    {
        "oned_host_cpu_used_ratio": "Measured CPU use, in percent of a core.",
        "oned_host_mem_used_bytes": "Measured memory use.",
    },
)
HYPERVISORS = Gauges(
    ("one_host_id",),
    {"opennebula_libvirt_daemon_up": "0 if the host answers but its libvirt does not, else 1."},
)
DATASTORES = Gauges(
    ("one_datastore_id", "one_datastore_type", "one_datastore_name"),
    {
        "opennebula_datastore_total_bytes": "Size; 0 if unmeasured, or a local system datastore.",
        "opennebula_datastore_used_bytes": "Used space.",
        "opennebula_datastore_free_bytes": "Free space.",
        "opennebula_datastore_images": "Images and backups in the datastore.",
    },
)
VMS = Gauges(
    ("one_vm_id",),
    {
        "opennebula_vm_host_id": "The host of the last history record; -1 without one.",
        "opennebula_vm_state": "STATE, as in one.vm.info.",
        "opennebula_vm_lcm_state": "LCM_STATE, as in one.vm.info.",
        "opennebula_vm_mem_total_bytes": "The VM's MEMORY.",
        "opennebula_vm_cpu_ratio": "The VM's CPU, in cores.",
        "opennebula_vm_cpu_vcpus": "The VM's VCPU.",
        "opennebula_vm_disks": "Disks, without the context's CD-ROM.",
        "opennebula_vm_nics": "NICs, including PCI devices that are NICs.",
    },
)
DISKS = Gauges(("one_vm_id", "disk_id"), {"opennebula_vm_disk_size_bytes": "The disk's SIZE."})
DOMAINS = Gauges(
    ("domain", "one_vm_id", "one_host_id"),
    {
        "opennebula_libvirt_vcpu_maximum": "vCPUs that the running VM can grow to.",
        "opennebula_libvirt_memory_total_bytes": "Memory of the running VM.",
        "opennebula_libvirt_memory_maximum_bytes": "Memory that its balloon can grow to.",
        "opennebula_libvirt_net_devices": "Its NICs, without PCI devices.",
        "opennebula_libvirt_block_devices": "Its disks, with the context's CD-ROM.",
        "opennebula_libvirt_cpu_seconds_total": "CPU time since it started on this host.",
        "opennebula_libvirt_memory_rss_bytes": "Resident memory of its QEMU process.",
        "opennebula_libvirt_net_rx_total_bytes": "Bytes received by all its NICs.",
        "opennebula_libvirt_net_tx_total_bytes": "Bytes sent by all its NICs.",
        "opennebula_libvirt_block_rd_bytes": "Bytes read from all its disks.",
        "opennebula_libvirt_block_rd_requests": "Reads from all its disks.",
        "opennebula_libvirt_block_wr_bytes": "Bytes written to all its disks.",
        "opennebula_libvirt_block_wr_requests": "Writes to all its disks.",
    },
)
ALL = (TOTALS, HOSTS, HOST_NAMES, HOST_LOADS, HYPERVISORS, DATASTORES, VMS, DISKS, DOMAINS)

type Row = tuple[Gauges, str, Values]

_TYPES = {it.value: it.name.removesuffix("_DS") for it in Type}


def of_host(host: Host, observed: Observed) -> Iterator[Row]:
    """Yield a host's rows: capacity and name, and load and libvirt's state if they are known."""
    labels = HOSTS.labelled(host.oid)
    share = host.share
    memory = [share[key] * KB for key in ("TOTAL_MEM", "MAX_MEM", "MEM_USAGE")]
    cpu = [share[key] for key in ("TOTAL_CPU", "MAX_CPU", "CPU_USAGE")]
    disk = [share[key] * MB for key in ("MAX_DISK", "FREE_DISK")]
    yield HOSTS, labels, (host.state, *memory, *cpu, len(host.vms), *disk)
    yield HOST_NAMES, HOST_NAMES.labelled(host.oid, host.name, host.cluster), (1,)
    if sample := observed.samples.hosts.get(host.oid):
        yield HOST_LOADS, labels, (sample.used_cpu, sample.used_memory_kb * KB)
    if reported := observed.hosts.get(host.oid):
        is_up = reported[1]["domains"] is not None or host.vm_mad == DUMMY  # It lists no domains.
        yield HYPERVISORS, labels, (int(is_up),)


def of_datastore(store: Datastore, images: int) -> Row:
    """Return a datastore's row: its total, used and free bytes, and its number of images."""
    labels = DATASTORES.labelled(store.oid, _TYPES.get(store.type, "UNKNOWN"), store.name)
    return DATASTORES, labels, (store.total_mb * MB, store.used_mb * MB, store.free_mb * MB, images)


class VmRows(Struct, frozen=True, gc=False):
    """What a VM's body contributes, which is kept between scrapes.

    Attributes:
        stored: the rows of ``VMS`` and ``DISKS``.
        devices: the first values of ``DOMAINS``; None unless the VM is ACTIVE.
    """

    oid: int
    stored: tuple[Row, ...]
    devices: Values | None

    @classmethod
    def of(cls, vm: Vm) -> VmRows:
        """Extract the metrics of a stored VM: its state, host, capacity and devices."""
        spec = vm.spec
        disks = spec.vectors("DISK")
        nics = len(spec.vectors("NIC"))
        memory = int(_number(spec.get("MEMORY"))) * MB
        vcpus = int(_number(spec.get("VCPU"))) or 1
        values = (
            *(vm.record.hid if vm.record else -1, vm.state, vm.lcm_state),
            *(memory, _number(spec.get("CPU")), vcpus, len(disks)),
            nics + sum("NIC_ID" in it for it in spec.vectors("PCI")),
        )
        stored: list[Row] = [(VMS, VMS.labelled(vm.oid), values)]
        for disk in disks:
            size = int(_number(disk.get("SIZE", ""))) * MB
            stored.append((DISKS, DISKS.labelled(vm.oid, disk.get("DISK_ID", "")), (size,)))
        if vm.state != ACTIVE:
            return cls(vm.oid, tuple(stored), None)
        balloon = _maximum(vm, "MEMORY") * MB
        devices = (
            *(max(vcpus, _maximum(vm, "VCPU")), memory),
            balloon if balloon > memory and not sizing.plugs_memory(vm) else memory,
            *(nics, len(disks) + ("CONTEXT" in spec)),
        )
        return cls(vm.oid, tuple(stored), devices)

    def with_sample(self, it: VmSample | None) -> tuple[Row, ...]:
        """Return the VM's rows, plus one of libvirt's metrics if it is ACTIVE and has a sample.

        The argument is the VM's latest monitoring sample. A sample outlasts a poweroff, but
        libvirt's series must not.
        """
        if it is None or self.devices is None:
            return self.stored
        values = (
            *(*self.devices, it.cpu_ms / 1000, it.memory_kb * KB, it.received, it.sent),
            *(it.read_bytes, it.reads, it.written_bytes, it.writes),
        )
        labels = DOMAINS.labelled(f"one-{self.oid}", self.oid, it.host_id)
        return (*self.stored, (DOMAINS, labels, values))


def _maximum(vm: Vm, name: str) -> int:
    """Return the VM's ``<name>_MAX``, for MEMORY or VCPU; 0 if it is unset or not an integer."""
    return sizing.maximum(vm, name) if vm.spec.get(f"{name}_MAX").isdecimal() else 0


def _number(text: str) -> float:
    """Parse a finite number, and return 0 for any other text, which an imported VM may have."""
    try:
        value = float(text)
    except ValueError:
        return 0
    return value if math.isfinite(value) else 0
