"""Collects what happened after a restored point, from later copies of the zone's database.

A ``Future`` holds the result. Its evidence about a VM is a ``Difference`` with the VM's newest
record, or its termination. A ``Footprint`` summarizes what a VM uses.
"""

from dataclasses import dataclass, field
from typing import Any, NamedTuple, Self, cast

from oned.agent.protocol.records import Stamp
from oned.model import comparison, standby
from oned.model.access.callers import SERVER
from oned.model.calls.call import Call, Facts
from oned.model.comparison import Source
from oned.model.federation import membership
from oned.model.tables import counters, zone_history
from oned.model.tables.entry import Reader
from oned.model.vm_states import State
from oned.resources.vms.capacity import vnc_ports
from oned.resources.vms.model import Vm
from oned.resources.vms.records.building import Builder
from oned.resources.zone.restores import baseline, billing, differences, holds, sources
from oned.resources.zone.restores.differences import Difference, Kind

_DONE = State.DONE.value[0]
_END = 2**62
"""Stands for the last entry that a history ever had."""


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
        """Summarize a VM's state, host, console port, addresses and images."""
        addresses = tuple(
            Address(int(nic["NETWORK_ID"]), nic["MAC"], nic.get("IP") or nic.get("IP6", ""))
            for name in ("NIC", "NIC_ALIAS", "PCI")
            for nic in vm.spec.vectors(name)
            if nic.get("NETWORK_ID", "").isdecimal() and nic.get("MAC")
        )
        image_ids = (disk.get("IMAGE_ID", "") for disk in vm.spec.vectors("DISK"))
        used = addresses, tuple(int(oid) for oid in image_ids if oid.isdecimal())
        state = vm.lifecycle_state
        if not (state.is_on_host and (history := vm.record)):
            return cls(vm.oid, vm.name, state.name, -1, "", -1, 0, *used)
        port = vnc_ports.port_of(vm) or 0
        return cls(
            vm.oid, vm.name, state.name, history.hid, history.hostname, history.ds_id, port, *used
        )

    def has_left(self, before: Footprint) -> bool:
        """Return True if the VM is on a host, and its host or datastore differs from ``before``."""
        here, there = ((footprint.host_id, footprint.datastore) for footprint in (self, before))
        return self.host_id >= 0 and here != there


@dataclass(slots=True)
class Future:
    """The last that is known of each VM. Copies may be added in any order.

    Attributes:
        counters: the highest ID that was given, by table.
        vms: a summary of each VM that has a record in ``evidence``.
        ended: the VMs that were terminated.
        ends: when they were, as far as that is known.
        block: the last block of shared IDs that the zone began.
        federation: its later members and expulsions.
        point: that of the restored database, if it is known.
        time: when that database last changed, or 0.
        known: the last entry of each history that the restored database or a copy has.
        evidence: by VM, its newest record or termination, and where a comparison has seen it.
        hosts: the hypervisors of the newest copy, and those that its comparison had added.
    """

    counters: dict[str, int] = field(default_factory=dict)
    vms: dict[int, Footprint] = field(default_factory=dict)
    ended: set[int] = field(default_factory=set)
    ends: dict[int, billing.End] = field(default_factory=dict)
    block: int = 0
    federation: membership.Later | None = None
    point: Stamp | None = None
    time: int = 0
    known: dict[str, int] = field(default_factory=dict)
    evidence: dict[int, Difference] = field(default_factory=dict)
    hosts: list[Source] = field(default_factory=list)
    _newest: Stamp | None = None

    @classmethod
    def after(cls, restored: Reader, applied: int) -> Self:
        """Return an empty ``Future`` for a restored database whose last Raft index is
        ``applied``.
        """
        point = baseline.stamp_of(restored, applied)
        return cls(point=point, known={baseline.short_name(point.history): applied})

    @property
    def has_later_copy(self) -> bool:
        """Whether any added copy was newer than the restored point."""
        return self._newest is not None

    def add(self, reader: Reader, applied: int = _END) -> None:
        """Merge the ID counters, federation membership, VMs and hosts of a later copy into
        ``self``.

        ``reader`` reads the copy, and ``applied`` is its last Raft index. A copy that is not newer
        than the restored point contributes at most its counters. A standby's copy contributes no
        VMs or hosts.
        """
        stamp = baseline.stamp_of(reader, applied)
        if self.point and zone_history.is_older(stamp.history, self.point.history):
            return
        self.block = max(self.block, membership.read(reader).block)
        last_ids = reader.rows("SELECT tablename, last_oid FROM pool_control")
        for table, oid in last_ids:
            if table != counters.ZONE_SERVER:
                self.counters[str(table)] = max(int(oid or 0), self.counters.get(str(table), -1))
        if self.point and stamp <= self.point:
            return
        is_newest = self._newest is None or stamp >= self._newest
        if is_newest or self.federation is None:
            self.federation = membership.Later.read(reader) or self.federation
        if is_newest:
            self._newest = stamp
        has_vm_pool = any(table == Vm.KIND.table for table, _ in last_ids)
        # A standby's stamp does not tell how old its content is.
        if not has_vm_pool or standby.read(reader) is not None:
            return
        self._add_vms(reader, stamp)
        if is_newest:
            hosts = sources.Sites(reader).sources.values()
            self.hosts = [
                host for host in (*hosts, *sources.unregistered(reader)) if host.hypervisor
            ]
        name = baseline.short_name(stamp.history)
        self.known[name] = max(applied, self.known.get(name, 0))

    def _add_vms(self, reader: Reader, stamp: Stamp) -> None:
        """Add a copy's records, terminations and differences to ``evidence``.

        A copy that was restored itself gives no new record for a VM that its hosts have not
        confirmed, and no termination for one whose end it has only presumed.
        """
        for difference in differences.ROWS.values(reader):
            self._offer(difference, difference.record.vm() if difference.record else None)
        presumed = set(map(int, comparison.PRESUMED.keys(reader)))
        for row in reader.scan("SELECT oid, body FROM vm_pool WHERE state = ?", (_DONE,)):
            if (oid := int(row[0] or 0)) not in presumed:
                end = billing.End.of(str(row[1]))
                self.ends[oid] = min(end, self.ends.get(oid, end))
                self._offer(Difference(vm=oid, kind=Kind.ENDED, newest=stamp, is_terminated=True))
        unconfirmed = {oid for oid, _ in comparison.unconfirmed(reader)}
        builder = Builder(_reading(reader), stamp.applied)
        for (body,) in reader.scan("SELECT body FROM vm_pool WHERE state != ?", (_DONE,)):
            vm = Vm.parse(str(body))
            if vm.oid not in unconfirmed and not holds.is_locked(vm):
                record = builder.build(vm)
                self._offer(
                    Difference(vm=vm.oid, kind=Kind.CHANGED, record=record, newest=stamp), vm
                )

    def _offer(self, new: Difference, vm: Vm | None = None) -> None:
        """Keep ``new`` as the evidence about its VM, unless the present evidence is newer.

        Present evidence of the same age also stays if it includes what hosts have reported.
        ``self.vms`` and ``self.ended`` are updated to match. ``vm`` is the VM in the new record.
        """
        old = self.evidence.get(new.vm)
        if old and old.newest and (new.newest is None or new.newest < old.newest):
            return
        if old and old.newest == new.newest and old.sightings:
            return
        self.evidence[new.vm] = new
        (self.ended.add if new.is_terminated else self.ended.discard)(new.vm)
        self.vms.pop(new.vm, None)
        if vm:
            self.vms[new.vm] = Footprint.of(vm)


def _reading(reader: Reader) -> Call:
    """Return a call that can only read tables."""
    absent = cast("Any", None)
    facts = cast("Facts", reader)
    return Call(method="", caller=SERVER, facts=facts, servers=absent, config=absent, now=0)
