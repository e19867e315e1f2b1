"""Reads the placements of VMs, and checks each home against its VM."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from typing import NamedTuple

from oned.fsck import sizes
from oned.fsck.content import Content
from oned.fsck.findings import Finding, Rows
from oned.fsck.objects import DATASTORE, DISK, HOST, RECORD, VM, Key, Object
from oned.model.tables.repairs import Delete, Put, SetText

TABLE = "placements"
HOME = "home"
TARGET = "target"
RETIRED = "retired"


class Placement(NamedTuple):
    """A row. One with a negative ``host_id`` only keeps the files of a VM without a host."""

    vm: int
    epoch: int
    role: str
    host_id: int
    hostname: str
    cluster_id: int
    vm_mad: str
    ds_id: int
    tm_mad: str
    cpu: int
    memory_kb: int
    disk_mb: int
    port: int
    remaining: str = ""
    directory: str = ""
    booking: str = ""


def sources(vm: int) -> tuple[Rows, ...]:
    """Return the rows that decide where a VM is."""
    return Key(VM, vm).unchanged, Rows(TABLE, (vm,))


def _stored(content: Content) -> dict[int, list[Placement]]:
    found = defaultdict[int, list[Placement]](list)
    for row in content.select(TABLE, rest="ORDER BY vm, epoch"):
        found[row[0]].append(Placement(*row))
    return found


def on_hosts(content: Content) -> list[Placement]:
    """Return the placements that take capacity. Below level 4, a VM implies its own."""
    stored = _stored(content)
    found = [each for rows in stored.values() for each in rows if each.host_id >= 0]
    lacking = (vm for oid, vm in content.live_vms.items() if oid not in stored)
    return found + [_implied(vm) for vm in lacking if vm.state.is_on_host]


def _implied(vm: Object) -> Placement:
    at = vm.first(RECORD)
    files = [disk for disk in vm.each(DISK) if sizes.disk_type(disk).is_in_directory]
    return Placement(
        *(vm.oid, 0, HOME, at.number("HID"), at.text("HOSTNAME"), at.number("CID")),
        *(at.text("VM_MAD"), at.number("DS_ID"), at.text("TM_MAD")),
        *(sizes.cpu(vm), 1024 * sizes.memory_mb(vm), sum(map(sizes.disk_mb, files))),
        vm.first("TEMPLATE/GRAPHICS").number("PORT", 0),
    )


def check(content: Content) -> Iterator[Finding]:
    stored = _stored(content)
    for oid, rows in stored.items():
        vm = content.pools[VM].get(oid)
        for each in rows:
            if vm is None or (each.role != RETIRED and not _may_have(vm, each)):
                state = f"is {vm.state.name}" if vm else "does not exist"
                text = f"VM {oid} {state}, but has a placement on {each.hostname or 'no host'}"
                yield Finding(text, (Delete(TABLE, each[:2]),), sources(oid))
                continue
            for needed in (Key(HOST, each.host_id), Key(DATASTORE, each.ds_id)):
                if needed.oid >= 0 and needed.oid not in content.pools[needed.table]:
                    yield Finding(f"VM {oid} is placed on {needed}, which does not exist")
    for oid, vm in content.live_vms.items():
        if vm.state.is_on_host and (oid in stored or content.has_rows):
            yield from _check_home(content, vm, stored.get(oid, []))


def _may_have(vm: Object, placement: Placement) -> bool:
    return vm.state.is_on_host or (vm.state.exists and placement.host_id < 0)


def _check_home(content: Content, vm: Object, rows: list[Placement]) -> Iterator[Finding]:
    right = _implied(vm)
    homes = [each for each in rows if each.role == HOME]
    if not rows:
        # No order of this VM had a later epoch than the counter, so hosts accept this one.
        counter = content.select("pool_control", "last_oid", f"WHERE tablename = '{TABLE}'")
        where = f"WHERE host_id = {right.host_id} AND vm = {vm.oid}"
        bookings = [body for (body,) in content.select("host_bookings", "body", where)]
        right = right._replace(epoch=counter[0][0] if counter else 0, booking="".join(bookings))
        fixes = (Put(TABLE, right),) if counter else ()
        yield Finding(f"{vm.key} is {vm.state.name}, but has no placement", fixes, sources(vm.oid))
    elif len(homes) != 1:
        yield Finding(f"{vm.key} has {len(homes)} home placements")
    elif (home := homes[0]).host_id < 0:
        return  # It is leaving a host, or arriving on one.
    elif (home.host_id, home.ds_id) != (right.host_id, right.ds_id):
        yield Finding(
            f"{vm.key} is placed on host {home.host_id} and datastore {home.ds_id}, but its last"
            f" history record has host {right.host_id} and datastore {right.ds_id}"
        )
    elif (home.cpu, home.memory_kb) != (right.cpu, right.memory_kb):
        text = (
            f"{vm.key} has booked CPU {home.cpu} and {home.memory_kb} KB instead of {right.cpu}"
            f" and {right.memory_kb} KB"
        )
        resized = home._replace(cpu=right.cpu, memory_kb=right.memory_kb)
        yield Finding(text, (Put(TABLE, resized),), sources(vm.oid))
    elif home.port and home.port != right.port:
        text = f"{vm.key} shows VNC port {right.port} instead of {home.port}"
        fix = SetText(*vm.key, "TEMPLATE/GRAPHICS/PORT", str(home.port))
        yield Finding(text, (fix,), sources(vm.oid))
