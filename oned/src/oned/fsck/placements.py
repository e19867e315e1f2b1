"""Reads the placements of VMs, and checks them against the VMs.

A placement's role is home where the VM is, target where it is moving to, or retired where it has
yet to be cleaned up.
"""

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
    """Return the rows that a fix about a VM's location depends on: the VM and its placements."""
    return Key(VM, vm).unchanged, Rows(TABLE, (vm,))


def _stored(content: Content) -> dict[int, list[Placement]]:
    """Return all stored placements by VM ID, oldest first."""
    by_vm = defaultdict[int, list[Placement]](list)
    for row in content.select(TABLE, rest="ORDER BY vm, epoch"):
        by_vm[row[0]].append(Placement(*row))
    return by_vm


def on_hosts(content: Content) -> list[Placement]:
    """Return the placements that take capacity on a host.

    If a VM is on a host but has no stored placement, as with older storage formats, one is derived
    from the VM's XML.
    """
    stored = _stored(content)
    placed = [placement for rows in stored.values() for placement in rows if placement.host_id >= 0]
    lacking = (vm for oid, vm in content.live_vms.items() if oid not in stored)
    return placed + [_implied(vm) for vm in lacking if vm.state.is_on_host]


def _implied(vm: Object) -> Placement:
    """Derive a VM's home placement from its template and its current history record."""
    record = vm.first(RECORD)
    files = [disk for disk in vm.each(DISK) if sizes.disk_type(disk).is_in_directory]
    return Placement(
        *(vm.oid, 0, HOME, record.number("HID"), record.text("HOSTNAME"), record.number("CID")),
        *(record.text("VM_MAD"), record.number("DS_ID"), record.text("TM_MAD")),
        *(sizes.cpu(vm), 1024 * sizes.memory_mb(vm), sum(map(sizes.disk_mb, files))),
        vm.first("TEMPLATE/GRAPHICS").number("PORT", 0),
    )


def check(content: Content) -> Iterator[Finding]:
    """Yield findings for placements that are missing, name missing objects or contradict a VM."""
    stored = _stored(content)
    for oid, rows in stored.items():
        vm = content.pools[VM].get(oid)
        for placement in rows:
            if vm is None or (placement.role != RETIRED and not _may_have(vm, placement)):
                state = f"is {vm.state.name}" if vm else "does not exist"
                text = f"VM {oid} {state}, but has a placement on {placement.hostname or 'no host'}"
                yield Finding(text, (Delete(TABLE, placement[:2]),), sources(oid))
                continue
            for needed in (Key(HOST, placement.host_id), Key(DATASTORE, placement.ds_id)):
                if needed.oid >= 0 and needed.oid not in content.pools[needed.table]:
                    yield Finding(f"VM {oid} is placed on {needed}, which does not exist")
    for oid, vm in content.live_vms.items():
        if vm.state.is_on_host and (oid in stored or content.has_rows):
            yield from _check_home(content, vm, stored.get(oid, []))


def _may_have(vm: Object, placement: Placement) -> bool:
    """Return True if the VM's state allows this placement.

    A VM on a host may have any placement, and a terminated VM none. Other VMs may only have a
    placement without a host, which records where their files are.
    """
    return vm.state.is_on_host or (vm.state.exists and placement.host_id < 0)


def _check_home(content: Content, vm: Object, rows: list[Placement]) -> Iterator[Finding]:
    """Yield a finding unless ``rows`` has exactly one home placement, which agrees with the VM.

    A home placement without a host is not compared, because the VM is leaving or arriving.
    """
    expected = _implied(vm)
    homes = [each for each in rows if each.role == HOME]
    if not rows:
        # No order of this VM had a later epoch than the counter, so hosts accept this one.
        counter = content.select("pool_control", "last_oid", f"WHERE tablename = '{TABLE}'")
        where = f"WHERE host_id = {expected.host_id} AND vm = {vm.oid}"
        bookings = [body for (body,) in content.select("host_bookings", "body", where)]
        expected = expected._replace(
            epoch=counter[0][0] if counter else 0, booking="".join(bookings)
        )
        fixes = (Put(TABLE, expected),) if counter else ()
        yield Finding(f"{vm.key} is {vm.state.name}, but has no placement", fixes, sources(vm.oid))
    elif len(homes) != 1:
        yield Finding(f"{vm.key} has {len(homes)} home placements")
    elif (home := homes[0]).host_id < 0:
        return  # It is leaving a host, or arriving on one.
    elif (home.host_id, home.ds_id) != (expected.host_id, expected.ds_id):
        yield Finding(
            f"{vm.key} is placed on host {home.host_id} and datastore {home.ds_id}, but its last"
            f" history record has host {expected.host_id} and datastore {expected.ds_id}"
        )
    elif (home.cpu, home.memory_kb) != (expected.cpu, expected.memory_kb):
        text = (
            f"{vm.key} has booked CPU {home.cpu} and {home.memory_kb} KB instead of {expected.cpu}"
            f" and {expected.memory_kb} KB"
        )
        resized = home._replace(cpu=expected.cpu, memory_kb=expected.memory_kb)
        yield Finding(text, (Put(TABLE, resized),), sources(vm.oid))
    elif home.port and home.port != expected.port and any(vm.each("TEMPLATE/GRAPHICS")):
        # A port stays reserved after GRAPHICS is removed, since the guest may still use it.
        text = f"{vm.key} shows VNC port {expected.port} instead of {home.port}"
        fix = SetText(*vm.key, "TEMPLATE/GRAPHICS/PORT", str(home.port))
        yield Finding(text, (fix,), sources(vm.oid))
