"""Turns a host's report into monitoring samples."""

from itertools import islice

from oned.agent.protocol import Report
from oned.model.calls.call import Call
from oned.model.samples import Sample, VmSample
from oned.model.tables.orders import DUMMY
from oned.model.vm_states import ACTIVE
from oned.resources.hosts import reports
from oned.resources.hosts.model import Host
from oned.resources.usage import simulation
from oned.resources.vms.lifecycle.placements import Role

DISKS_MAX = 64

_LOAD_MAX = 2**31
_SHORTEST_MS = 500
"""CPU time is too coarse to give a load over less time than this."""

_GUESTS = """SELECT oid, cpu, memory_kb
FROM vm_pool INDEXED BY vm_pool_access CROSS JOIN placements ON vm = oid AND role = ?
WHERE oid IN (SELECT value FROM json_each(?)) AND state = ? AND host_id = ?"""


def take(call: Call, host: Host, report: Report) -> list[Sample]:
    """Return samples for a host and its active VMs; none if the report has no usage data.

    VMs that are only migrating to the host, or that a real host does not report, are left out. The
    usage of a dummy host and its VMs is simulated. No body of a real host's VM is read.
    """
    if (usage := report.get("usage")) is None:
        return []
    host_id = host.oid
    host_sample = reports.sample(host_id, call.now, report)
    wanted = Role.HOME.value, str(sorted(host.vms)), ACTIVE, host_id
    guests = [[int(value or 0) for value in row] for row in call.reader.rows(_GUESTS, wanted)]
    if host.vm_mad == DUMMY:
        guests = [[oid, simulation.usable_cpu(call, oid, cpu), kb] for oid, cpu, kb in guests]
        return simulation.samples(host_sample, guests, call.reader.observed.samples)
    clock_ms = usage["clock_ms"]
    samples: list[Sample] = [host_sample]
    for oid, _, _ in guests:
        last = call.reader.observed.samples.vms.get(oid)
        used = usage["domains"].get(f"one-{oid}")
        if used is None:
            continue
        disks = islice(used["disks"].items(), DISKS_MAX)
        samples.append(
            VmSample(
                *(oid, call.now - usage["age_seconds"], host_id, clock_ms),
                _load(last, host_id, clock_ms, used["cpu_ms"]),
                *(used["cpu_ms"], used["memory_kb"], used["received"], used["sent"]),
                *(used["read_bytes"], used["reads"], used["written_bytes"], used["writes"]),
                tuple((int(key[:9]), size_mb) for key, size_mb in disks if key.isdecimal()),
            )
        )
    return samples


def _load(last: VmSample | None, host_id: int, clock_ms: int, cpu_ms: int) -> int:
    """Return a VM's CPU load since its ``last`` sample, where 10,000 is one full core.

    An earlier leader may have taken that sample. Returns ``last.load`` if the VM has changed hosts,
    its CPU counter was reset, or under half a second has passed. Returns 0 without a sample.
    """
    if last is None:
        return 0
    elapsed = clock_ms - last.clock_ms
    used = cpu_ms - last.cpu_ms
    if last.host_id != host_id or elapsed < _SHORTEST_MS or used < 0:
        return last.load
    return min(10_000 * used // elapsed, _LOAD_MAX)
