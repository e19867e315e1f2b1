"""Makes up the usage of dummy hosts, their VMs and their datastores, from the zone's objects.

A VM's load depends only on its ID, its size and the time, so a new leader continues the same curve.
"""

from collections.abc import Iterable
from math import sin

from msgspec.structs import replace

from oned.agent.protocol import Space
from oned.model import simulated_space
from oned.model.calls.call import Call
from oned.model.pools import objects
from oned.model.pools.paths import BodyPath
from oned.model.samples import HostSample, Sample, Samples, VmSample
from oned.resources.datastores.model import LIMIT, Datastore
from oned.resources.images.model import Image
from oned.resources.vms.history.spans import OPEN_SCALE
from oned.resources.vms.lifecycle.placements import Role
from oned.resources.vms.model import Vm
from oned.template import types

_MEAN_LOADS = (0.7, 0.08, 0.35, 0.18, 0.55, 0.05, 0.12)
"""The part of its CPU that a VM uses on average. Consecutive IDs take consecutive values."""

_CORE = 100
_VCPU = BodyPath(Vm.KIND, "TEMPLATE/VCPU")
_IMAGE_SIZE = BodyPath(Image.KIND, "SIZE")
_IMAGES = "SELECT body FROM image_pool WHERE oid IN (SELECT value FROM json_each(?))"
_SHARED_DISKS = """SELECT sum(max(account.disk_mb - home.disk_mb, 0))
FROM vm_accounting AS account CROSS JOIN placements AS home USING (vm)
WHERE scale = ? AND role = ? AND ds_id = ?"""


def usable_cpu(call: Call, oid: int, reserved: int) -> int:
    """Return how much of its ``reserved`` CPU (100 is a core) a VM's vCPUs can keep busy."""
    stored = objects.read_body(call.reader, Vm.KIND, oid) if reserved > _CORE else None
    vcpus = types.Integer(1).read(_VCPU.text(stored[1]), 1) if stored else 1
    return min(reserved, _CORE * vcpus)


def samples(idle: HostSample, guests: Iterable[list[int]], previous: Samples) -> list[Sample]:
    """Return a dummy host's sample, followed by one for each of its VMs.

    The host uses the sum of what its VMs use, up to its capacity.

    Args:
        idle: the host's sample without any VM.
        guests: the ID, CPU (100 is a core) and memory in KB of each active VM.
        previous: has the last samples, whose counters are continued.
    """
    last_host = previous.hosts.get(idle.oid, idle)
    received = last_host.received
    sent = last_host.sent
    vms = []
    for oid, cpu, memory_kb in guests:
        last = previous.vms.get(oid)
        vms.append(vm := _vm_sample(idle, oid, cpu, memory_kb, last))
        if last:
            received += vm.received - last.received
            sent += vm.sent - last.sent
    used_cpu = min(round(sum([vm.load for vm in vms]) / 100), idle.free_cpu)
    used_kb = min(sum([vm.memory_kb for vm in vms]), idle.free_memory_kb)
    node_kb = used_kb // max(len(idle.nodes), 1)
    host = replace(
        idle,
        used_cpu=used_cpu,
        free_cpu=idle.free_cpu - used_cpu,
        used_memory_kb=used_kb,
        free_memory_kb=idle.free_memory_kb - used_kb,
        received=received,
        sent=sent,
        nodes=tuple(
            replace(node, used_kb=node_kb, free_kb=node.free_kb - node_kb) for node in idle.nodes
        ),
    )
    return [host, *vms]


def _vm_sample(
    host: HostSample, oid: int, cpu: int, memory_kb: int, last: VmSample | None
) -> VmSample:
    """Return a VM's sample at the time of its host's, with counters that continue ``last``.

    The load swings around the VM's mean in waves of about 2 and 11 minutes. Memory, traffic and
    disk I/O follow the load.
    """
    now = host.time
    swing = 0.12 * sin(now / 21 + oid) + 0.22 * sin(now / 107 + 2 * oid)
    busy_part = _MEAN_LOADS[oid % len(_MEAN_LOADS)] * (1 + swing)
    load = round(100 * cpu * busy_part)
    cpu_ms = last.cpu_ms + max(now - last.time, 0) * load // 10 if last else 0
    return VmSample(
        oid=oid,
        time=now,
        host_id=host.oid,
        clock_ms=1000 * now,
        load=load,
        cpu_ms=cpu_ms,
        memory_kb=int(memory_kb * (0.3 + 0.6 * busy_part)),
        received=200 * cpu_ms,
        sent=100 * cpu_ms,
        read_bytes=400 * cpu_ms,
        reads=cpu_ms // 10,
        written_bytes=200 * cpu_ms,
        writes=cpu_ms // 20,
        disks=(),
    )


def space(call: Call, datastore: Datastore) -> tuple[Space, int]:
    """Return the space of a datastore that the dummy driver measures, and its number of images.

    Images and backups count at their full size, as do the disks of VMs in a system datastore.
    """
    if datastore.is_system:
        return _system_space(call, datastore), 0
    bodies = call.reader.rows(_IMAGES, (str([*datastore.images]),))
    used_mb = sum(_IMAGE_SIZE.number(str(body), 0) for (body,) in bodies)
    return simulated_space.holding(used_mb), len(bodies)


def _system_space(call: Call, datastore: Datastore) -> Space:
    """Return the space of a shared system datastore whose hosts are all dummies.

    It has a real driver, so capacity checks believe its figures. To keep it from filling up, the
    disks of deployed VMs are added to its total, and are not counted at all if it has a LIMIT_MB.
    """
    used_mb = 0
    if LIMIT.read(datastore.template.get("LIMIT_MB"), -1) < 0:
        sums = call.reader.rows(_SHARED_DISKS, (OPEN_SCALE, Role.HOME.value, datastore.oid))
        used_mb = int(sums[0][0] or 0)
    free_mb = simulated_space.SIZE_MB
    return Space(total_mb=free_mb + used_mb, used_mb=used_mb, free_mb=free_mb)
