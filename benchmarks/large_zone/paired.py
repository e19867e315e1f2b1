"""Compares the servers' CPU time for the same work in two large zones, which get it in turns.

Other work on the machine stretches the clock, but adds little CPU time, and the same to both sides.
"""

import os
import tempfile
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path
from statistics import median

from benchmarks.large_zone import workload
from benchmarks.large_zone.workload import Leader
from benchmarks.plan import Values
from benchmarks.systems.oned import Oned

TURNS = 20
"""Short turns, because the speed of a shared CPU changes within seconds."""

_READS: dict[str, Sequence[tuple[int, ...]]] = {
    "vmpool.info": [(-2, -1, -1, -1)] * 2,
    "vm.info": [(0,)] * 100,
    "hostpool.info": [()] * 4,
}


def run(checkouts: Sequence[Path], *, hosts: int, vms: int) -> list[Values]:
    """Return, for each source tree, the median CPU milliseconds of each kind of call."""
    with ExitStack() as stack:
        zones = [stack.enter_context(_zone(checkout, hosts)) for checkout in checkouts]
        costs = [defaultdict[str, list[float]](list) for _ in zones]
        for name, times, work in _turns(vms // TURNS):
            for zone, cost in zip(zones, costs, strict=True):
                leader, before = Leader(zone), _cpu_ms(zone)
                work(leader)
                cost[name].append((_cpu_ms(zone) - before) / times)
        return [{name: median(turns) for name, turns in cost.items()} for cost in costs]


def _turns(vms: int) -> Iterator[tuple[str, int, Callable[[Leader], object]]]:
    for _ in range(TURNS):
        yield "`vm.allocate`", vms, partial(workload.allocate, count=vms)
    for first in range(0, TURNS * vms, vms):
        yield "release to RUNNING", vms, partial(workload.release, ids=range(first, first + vms))
    for method, calls in [*_READS.items()] * TURNS:
        yield f"`{method}`", len(calls), partial(Leader.calls, method=method, arguments=calls)


@contextmanager
def _zone(checkout: Path, hosts: int) -> Iterator[Oned]:
    os.environ["PYTHONPATH"] = str(checkout / "oned" / "src")
    with tempfile.TemporaryDirectory(prefix="oned-benchmarks-") as folder:
        zone = Oned()
        try:
            zone.start(Path(folder))
            workload.add_infrastructure(Leader(zone), hosts)
            yield zone
        finally:
            zone.stop()


def _cpu_ms(zone: Oned) -> float:
    threads = [it for pid in zone.pids().values() for it in Path(f"/proc/{pid}/task").iterdir()]
    return sum(int((it / "schedstat").read_text().split()[0]) for it in threads) / 1e6
