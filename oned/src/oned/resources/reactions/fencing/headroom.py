"""Computes whether the other hosts of a cluster could take the VMs of any one host."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Sequence
from itertools import compress
from typing import NamedTuple

from oned.model.calls.call import Call
from oned.model.calls.slices import OBJECT, QUERY, Steps
from oned.model.pools.paths import BodyPath
from oned.resources.hosts.model import MONITORED, Host
from oned.resources.vms.machine import cpus
from oned.resources.vms.model import Vm

_BOOKED = (
    "SELECT vm, memory_kb, cpu FROM placements"
    " WHERE vm IN (SELECT value FROM json_each(?)) AND host_id = ? AND role = 'home'"
)
_CPU_MODEL = BodyPath(Vm.KIND, "TEMPLATE/CPU_MODEL")


class Size(NamedTuple):
    memory_kb: int
    cpu: int


def without_room(call: Call, hosts: Sequence[Host]) -> Steps[dict[int, int]]:
    """Return, by host ID, how many of a host's VMs would fit on no other host if it failed.

    Only the free CPU and memory of MONITORED ``hosts`` with the same hypervisor count, and only
    of those that have a VM's CPU model. The generator yields the cost of each step, so that the
    server can pause.
    """
    offers = sorted(
        (
            (Size(other.free.memory_kb, other.free.cpu), other.oid, other.vm_mad)
            for other in hosts
            if other.state == MONITORED
        ),
        reverse=True,
    )
    alike: defaultdict[object, list[Host]] = defaultdict(list)
    for host in hosts:
        alike[cpus.kind(host)].append(host)
    left = {}
    for host in hosts:
        booked = yield from _by_unsuitable_hosts(call, host, list(alike.values()))
        left[host.oid] = 0
        for excluded in booked:
            # All VMs that cannot use these hosts compete for the remaining ones.
            rivals = (sizes for unsuitable, sizes in booked.items() if unsuitable >= excluded)
            others = (
                free
                for free, oid, vm_mad in offers
                if oid != host.oid and vm_mad == host.vm_mad and oid not in excluded
            )
            left[host.oid] = max(left[host.oid], pack(sum(rivals, Counter[Size]()), others))
            yield QUERY + len(offers)  # In a full cluster, it tries all of them.
    return left


def _by_unsuitable_hosts(
    call: Call, host: Host, kinds: Sequence[Sequence[Host]]
) -> Steps[dict[frozenset[int], Counter[Size]]]:
    """Count a host's VMs by size, grouped by the IDs of the hosts that lack their CPU.

    ``kinds`` are the cluster's hosts, grouped by their CPU. To stay cheap, only one VM for each
    CPU_MODEL is parsed, and none if all hosts are alike. The empty set is always a key.
    """
    rows = call.reader.rows(_BOOKED, (str(sorted(host.vms)), host.oid))
    unsuitable: dict[str | None, frozenset[int]] = {None: frozenset()}
    booked: dict[frozenset[int], Counter[Size]] = {frozenset(): Counter()}
    for oid, memory_kb, cpu in rows:
        cpu_model = None
        if len(kinds) > 1 and (row := Vm.KIND.rows.read(call.reader, (oid,))):
            cpu_model = "".join(_CPU_MODEL.elements(str(row[2])))
            yield QUERY
        if cpu_model not in unsuitable:
            refusal = cpus.boot_refusals(call, call.load(Vm, int(oid or 0)))
            # A VM's own host is judged more leniently, so it does not represent its kind.
            samples = (kind[-1] if kind[0] is host else kind[0] for kind in kinds)
            refused = compress(kinds, map(refusal, samples))
            unsuitable[cpu_model] = frozenset(other.oid for kind in refused for other in kind)
            booked.setdefault(unsuitable[cpu_model], Counter())
            yield OBJECT * len(kinds)
        booked[unsuitable[cpu_model]][Size(int(memory_kb or 0), int(cpu or 0))] += 1
    return booked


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
