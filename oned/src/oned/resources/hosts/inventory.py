"""A host's NUMA nodes and PCI devices, and what VMs have booked of them.

They have their own tables, because a host's body is written again for every VM that it gets.

The nodes and devices are the *host inventory*.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterable
from typing import NamedTuple

import msgspec

from oned.agent.protocol.inventory import DEVICES_MAX, Device, Inventory, Node
from oned.model.calls.call import Call
from oned.model.calls.draft import Draft
from oned.model.tables.table import Table
from oned.resources.hosts.model import Host
from oned.resources.settings.dedication_settings import Settings, short_address

NODES_MAX = 64
_ADDRESS = re.compile(r"[0-9a-f]{4,8}:[0-9a-f]{2}:[01][0-9a-f]\.[0-7]")
_IDS = re.compile(r"[0-9a-f]{4}:[0-9a-f]{4}:[0-9a-f]{4}")


class InventoryRow(NamedTuple):
    """The last reported inventory as JSON, unfiltered so that a new filter applies at once."""

    host_id: int
    body: str


class BookingRow(NamedTuple):
    """The booking of a VM's placements on a host. Only ``placements.rebook`` writes it."""

    host_id: int
    vm: int
    body: str


INVENTORIES = Table("host_inventories", InventoryRow, shared=False)
BOOKINGS = Table("host_bookings", BookingRow, key=2, shared=False)


class Cell(msgspec.Struct, frozen=True):
    """The part of a host's node that backs one NUMA node of a guest."""

    node: int
    cpus: tuple[int, ...]
    memory_kb: int


class Booking(msgspec.Struct, frozen=True):
    """The dedicated resources of one VM on one host.

    Attributes:
        policy: the VM's PIN_POLICY. With NONE, it runs on the CPUs of its cells but books none.
        page_kb: the size of its huge pages; 0 for ordinary memory.
        devices: by PCI_ID.
    """

    policy: str = "NONE"
    page_kb: int = 0
    cells: tuple[Cell, ...] = ()
    devices: dict[int, Device] = msgspec.field(default_factory=dict)

    @staticmethod
    def parse(text: str) -> Booking:
        """Decode a booking from JSON. An empty text gives an empty booking."""
        return msgspec.json.decode(text or "{}", type=Booking)

    def to_json(self) -> str:
        return msgspec.json.encode(self).decode()


class Occupancy:
    """A host's inventory under its settings, with the VMs that use each part.

    Attributes:
        devices: those that the filters allow, by address.
        holders: each booked device and its VM, by address. It may have left the inventory.
        pinned: the VMs on each CPU.
        used_kb: by node and page size, which is 0 for ordinary memory.
    """

    def __init__(self, inventory: str, settings: Settings, rows: Iterable[BookingRow]) -> None:
        """Combine a host's inventory (JSON, or "" for none) with the bookings of its VMs."""
        parsed = Inventory(nodes=[], devices=[])
        if inventory:
            parsed = msgspec.json.decode(inventory, type=Inventory)
        self.settings = settings
        self.nodes = {node["id"]: node for node in parsed["nodes"]}
        self.devices = {it["address"]: it for it in parsed["devices"] if settings.allows(it)}
        self.holders: dict[str, tuple[Device, int]] = {}
        self.pinned = defaultdict[int, list[int]](list)
        self.used_kb = Counter[tuple[int, int]]()
        self._whole_cores: set[int] = set()
        # IOMMU groups may be renumbered when the host boots.
        present = {it["address"]: it for it in parsed["devices"]}
        for row in rows:
            booking = Booking.parse(row.body)
            for device in booking.devices.values():
                self.holders[device["address"]] = present.get(device["address"], device), row.vm
            for cell in booking.cells:
                self.add(row.vm, cell, booking.policy, booking.page_kb)

    def add(self, vm: int, cell: Cell, policy: str, page_kb: int) -> None:
        """Count a cell's memory as used, and pin the VM to its CPUs unless ``policy`` is NONE."""
        self.used_kb[cell.node, page_kb] += cell.memory_kb
        for cpu in () if policy == "NONE" else cell.cpus:
            self.pinned[cpu].append(vm)
        if policy == "CORE":
            self._whole_cores.update(cell.cpus)

    def is_dedicated(self, core: list[int]) -> bool:
        """Return True if a VM with PIN_POLICY CORE has this core, given as its CPU numbers."""
        return not self._whole_cores.isdisjoint(core)

    def vacancies(self, core: list[int], cpu: int) -> int:
        """How many more VMs can be pinned to one CPU of a core."""
        if self.is_dedicated(core) or self.settings.is_isolated(cpu):
            return 0
        return max(self.settings.vms_per_thread - len(self.pinned[cpu]), 0)

    def free_kb(self, node: Node, page_kb: int) -> int:
        """Return a node's unbooked memory in huge pages of ``page_kb``; ordinary memory for 0."""
        pools = {size: size * count for size, count in node["pages"]}
        total = pools.get(page_kb, 0) if page_kb else node["memory_kb"] - sum(pools.values())
        return total - self.used_kb[node["id"], page_kb]

    def free_devices(self) -> list[Device]:
        """Return the allowed PCI devices that are in an IOMMU group which no VM uses.

        VFIO needs an IOMMU group, and gives each group to a single VM.
        """
        taken = {"", *(device["group"] for device, _ in self.holders.values())}
        return [device for device in self.devices.values() if device["group"] not in taken]


def load(call: Call, oid: int) -> str:
    """Return a host's inventory as JSON; empty until it has reported one."""
    row = INVENTORIES.get(call.reader, oid)
    return row.body if row else ""


def record(call: Call, oid: int, reported: Inventory) -> None:
    """Store a host's inventory if it has changed.

    Invalid devices are dropped, as are nodes and devices beyond the limits.
    """
    devices = list(filter(_is_valid, reported["devices"][:DEVICES_MAX]))
    kept = Inventory(nodes=reported["nodes"][:NODES_MAX], devices=devices)
    body = msgspec.json.encode(kept).decode()
    if body != load(call, oid):
        with Draft(call) as draft:
            draft.put(INVENTORIES, InventoryRow(call.load(Host, oid).oid, body))


def _is_valid(device: Device) -> bool:
    """Return True if a reported device's address, IDs, node and SR-IOV role are well-formed.

    These values end up in the templates and libvirt domains of VMs.
    """
    has_node = re.fullmatch(r"[0-9]{0,4}", device["node"]) and device["sriov"] in ("pf", "vf", "no")
    return bool(
        has_node
        and _ADDRESS.fullmatch(device["address"])
        and _IDS.fullmatch(":".join(device["ids"]))
    )


def device_items(device: Device) -> dict[str, str]:
    """Return a device's attributes, such as ADDRESS and VENDOR, for a host's or VM's ``PCI``."""
    address = device["address"].replace(".", ":")
    return {
        **dict(zip(("DOMAIN", "BUS", "SLOT", "FUNCTION"), address.split(":"), strict=True)),
        **dict(zip(("VENDOR", "DEVICE", "CLASS"), device["ids"], strict=True)),
        "ADDRESS": address,
        "SHORT_ADDRESS": short_address(device["address"]),
        "NUMA_NODE": device["node"] or "-",
        "SRIOV": device["sriov"],
    }
