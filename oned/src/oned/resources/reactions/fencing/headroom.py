"""Computes whether the other hosts of a cluster could take the VMs of any one host."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.slices import QUERY, Steps
from oned.resources.hosts.model import MONITORED, Host

_BOOKED = (
    "SELECT memory_kb, cpu FROM placements"
    " WHERE vm IN (SELECT value FROM json_each(?)) AND host_id = ? AND role = 'home'"
)


class Size(NamedTuple):
    memory_kb: int
    cpu: int


def without_room(call: Call, hosts: Sequence[Host]) -> Steps[dict[int, int]]:
    """Return, by host ID, how many of a host's VMs would fit on no other host if it failed.

    Only the free CPU and memory of MONITORED ``hosts`` with the same hypervisor count. The
    generator yields the cost of each step, so that the server can pause.
    """
    offers = sorted(
        (
            (Size(other.free.memory_kb, other.free.cpu), other.oid, other.vm_mad)
            for other in hosts
            if other.state == MONITORED
        ),
        reverse=True,
    )
    left = {}
    for host in hosts:
        rows = call.reader.rows(_BOOKED, (str(sorted(host.vms)), host.oid))
        booked = Counter(Size(int(memory_kb or 0), int(cpu or 0)) for memory_kb, cpu in rows)
        others = (free for free, oid, vm_mad in offers if oid != host.oid and vm_mad == host.vm_mad)
        left[host.oid] = pack(booked, others)
        yield QUERY + len(offers)  # In a full cluster, it tries all of them.
    return left


def pack(counts: Mapping[Size, int], free: Iterable[Size]) -> int:
    """Return how many VMs do not fit into the ``free`` capacities, one for each host.

    ``counts`` has the number of VMs of each size. They are packed first-fit, the largest first.
    """
    left = dict(sorted(counts.items(), reverse=True))
    least = Size(*map(min, zip(*left, strict=True))) if left else Size(0, 0)
    for room in free:
        if not left:
            break
        memory_kb, cpu = room
        for size in list(left):
            if memory_kb < least.memory_kb or cpu < least.cpu:
                break
            fitting = min(left[size], memory_kb // size.memory_kb, cpu // max(size.cpu, 1))
            memory_kb = memory_kb - fitting * size.memory_kb
            cpu = cpu - fitting * size.cpu
            left[size] -= fitting
            if not left[size]:
                del left[size]
    return sum(left.values())
