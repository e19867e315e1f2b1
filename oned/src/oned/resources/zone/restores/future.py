"""What happened to VMs after the restored point, as far as later copies of the zone tell."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import NamedTuple, Self

from oned.model.federation import membership
from oned.model.tables import counters
from oned.model.tables.entry import Reader
from oned.model.vm_states import State
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.model import Vm

_DONE = State.DONE.value[0]


class Address(NamedTuple):
    """A NIC's lease. ``ip`` is only shown."""

    network: int
    mac: str
    ip: str


class Footprint(NamedTuple):
    """What a VM uses. Without a host, ``host_id`` and ``datastore`` are -1 and ``port`` is 0."""

    oid: int
    name: str
    state: str
    host_id: int
    host: str
    datastore: int
    port: int
    addresses: tuple[Address, ...]
    images: tuple[int, ...]

    @classmethod
    def of(cls, vm: Vm) -> Self:
        addresses = tuple(
            Address(int(nic["NETWORK_ID"]), nic["MAC"], nic.get("IP") or nic.get("IP6", ""))
            for name in ("NIC", "NIC_ALIAS", "PCI")
            for nic in vm.spec.vectors(name)
            if nic.get("NETWORK_ID", "").isdecimal() and nic.get("MAC")
        )
        given = (disk.get("IMAGE_ID", "") for disk in vm.spec.vectors("DISK"))
        used = addresses, tuple(int(each) for each in given if each.isdecimal())
        state = vm.lifecycle_state
        if not (state.is_on_host and (at := vm.record)):
            return cls(vm.oid, vm.name, state.name, -1, "", -1, 0, *used)
        port = vnc_ports.port_of(vm) or 0
        return cls(vm.oid, vm.name, state.name, at.hid, at.hostname, at.ds_id, port, *used)

    def has_left(self, before: Footprint) -> bool:
        """Whether it is on a host or datastore where it was not ``before``."""
        here, there = ((each.host_id, each.datastore) for each in (self, before))
        return self.host_id >= 0 and here != there


@dataclass(slots=True)
class Future:
    """The last that is known of each VM.

    Attributes:
        counters: the highest ID that was given, by table.
        ended: the VMs that were terminated.
        block: the last block of shared IDs that the zone began.
        federation: its later members and expulsions.
    """

    counters: dict[str, int] = field(default_factory=dict)
    vms: dict[int, Footprint] = field(default_factory=dict)
    ended: set[int] = field(default_factory=set)
    block: int = 0
    federation: membership.Later | None = None

    def add(self, reader: Reader) -> None:
        """Read a copy of the zone that is later than those before."""
        self.block = max(self.block, membership.read(reader).block)
        self.federation = membership.Later.read(reader) or self.federation
        for table, oid in reader.rows("SELECT tablename, last_oid FROM pool_control"):
            if table != counters.ZONE_SERVER:
                self.counters[str(table)] = max(int(oid or 0), self.counters.get(str(table), -1))
        if Vm.KIND.table not in self.counters:
            return  # the zone is of a level without VMs
        for (oid,) in reader.scan("SELECT oid FROM vm_pool WHERE state = ?", (_DONE,)):
            self.ended.add(int(oid or 0))
            self.vms.pop(int(oid or 0), None)
        for (body,) in reader.scan("SELECT body FROM vm_pool WHERE state != ?", (_DONE,)):
            found = Footprint.of(Vm.parse(str(body)))
            self.ended.discard(found.oid)
            self.vms[found.oid] = found
