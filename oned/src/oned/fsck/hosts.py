"""Checks what is booked on hosts: VMs, capacity, dedicated resources and VNC ports.

The expected values come from placements, the rows that record what a VM occupies on a host.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Iterator
from typing import Any

from oned.fsck import placements
from oned.fsck.content import Content, Derived
from oned.fsck.findings import Finding, Rows
from oned.fsck.objects import HOST, VM, Key, Object
from oned.fsck.placements import Placement
from oned.model.tables.repairs import AddNumber, Rewrite, SetMember

_USAGE = (
    ("HOST_SHARE", "CPU_USAGE", "cpu"),
    ("HOST_SHARE", "MEM_USAGE", "memory_kb"),
    ("HOST_SHARE/DATASTORES", "DISK_USAGE", "disk_mb"),
)
_OWNED_ROWS = ("addresses", "boots", "fences", "inventories", "leftovers")
_PORT = re.compile(r"VNC_PORT_([0-9]+)_([0-9]+)")

_BOOKINGS = Derived(
    "host_bookings",
    lambda host, vm, body: f"the booking {body} of VM {vm} on host {host}",
    lambda _host, vm, _body: placements.sources(vm),
)
_FILTERS = Derived(
    "firewall_ports",
    lambda vm, host: f"a placement of VM {vm} on host {host}",
    lambda vm, _host: placements.sources(vm),
)
_PORTS = Derived(
    "system_attributes",
    lambda name, vm: _PORT.sub(r"VNC port \2 of host \1", name) + f" for VM {vm.split(' ')[0]}",
    lambda _name, vm: _port_sources(vm.split(" ")[0]),
)


def _port_sources(vm: str) -> tuple[Rows, ...]:
    """Return selectors for the rows that determine a VM's VNC port: the VM and its placements.

    Return an empty tuple if ``vm`` is not a numeric ID.
    """
    return placements.sources(int(vm)) if vm.isdecimal() else ()


def check(content: Content) -> Iterator[Finding]:
    """Yield findings for wrong placements, and for host data that disagrees with placements."""
    yield from placements.check(content)
    placed = placements.on_hosts(content)
    by_host = defaultdict[int, dict[int, Placement]](dict)
    for placement in placed:
        by_host[placement.host_id][placement.vm] = (
            placement  # During a migration within a host, the newer counts.
        )
    for oid, host in content.pools[HOST].items():
        yield from _check_share(host, by_host[oid])
    booked = [
        (placement.host_id, placement.vm, placement.booking)
        for placement in placed
        if placement.booking
    ]
    yield from content.compare(_BOOKINGS, booked)
    filtered = content.select(_FILTERS.table, "vm, host_id")
    yield from content.compare(
        _FILTERS, [row for row in filtered if row[0] in by_host[row[1]]], filtered
    )
    yield from _check_ports(content, placed)
    for table in _OWNED_ROWS:
        yield from content.orphans(f"host_{table}", "host_id", HOST)


def _check_share(host: Object, placed: dict[int, Placement]) -> Iterator[Finding]:
    """Yield findings where a host's VM list, VM count or used capacity is wrong.

    ``placed`` has the placements on this host, by VM ID.
    """
    key = host.key
    listed = host.ids("VMS")
    for oid in sorted(listed ^ placed.keys()):
        vm = Key(VM, oid)
        is_here = oid in placed
        text = f"{key} lacks {vm} in VMS" if is_here else f"{key} lists {vm}, which is not there"
        fix = SetMember(*key, "VMS", oid, is_listed=is_here)
        yield Finding(text, (fix,), (key.existing, *placements.sources(oid)))
    if (running := host.first("HOST_SHARE").number("RUNNING_VMS")) != len(listed):
        text = f"{key} has RUNNING_VMS {running}, but lists {len(listed)}"
        yield Finding(text, (Rewrite(*key),), (key.existing,))
    for path, name, column in _USAGE:
        shown = host.first(path).number(name)
        if shown != (right := sum(getattr(each, column) for each in placed.values())):
            addition = AddNumber(*key, f"{path}/{name}", right - shown)
            text = f"{key} has {name} {shown} instead of {right}"
            yield Finding(text, (addition,), (key.existing,))


def _check_ports(content: Content, placed: list[Placement]) -> Iterator[Finding]:
    """Yield findings for VNC ports that VMs share, or whose reservation rows are wrong."""
    rows = content.select(_PORTS.table, rest="WHERE name GLOB 'VNC_PORT_*'")
    stored: dict[str, Any] = dict(rows)
    users = sorted(
        {
            (f"VNC_PORT_{placement.host_id}_{placement.port}", placement.vm)
            for placement in placed
            if placement.port
        }
    )
    counts = Counter(name for name, _ in users)
    expected = {}
    for name, vm in users:
        # The row also says whether the VM asked for this port, which nothing else records.
        is_right = stored.get(name, "").split(" ")[0] == str(vm)
        if is_right or name not in expected:
            expected[name] = stored[name] if is_right else str(vm)
        if counts[name] > 1:
            yield Finding(f"{_PORTS.describe(name, str(vm))} is also used by another VM")
    # A restore reserves the ports of guests that the zone does not know.
    expected |= {name: body for name, body in stored.items() if body.endswith(" unknown")}
    yield from content.compare(_PORTS, expected.items(), rows)
