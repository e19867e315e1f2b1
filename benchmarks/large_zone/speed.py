"""Compares how fast two source trees create and start VMs, and how busy their idle leaders are.

Each gets a copy of one zone, and runs alone. So the machine must be quiet. They take several turns,
because the speed of a shared CPU can change by half from one minute to the next.
"""

import os
import shutil
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from statistics import median

from benchmarks.large_zone import stages, workload
from benchmarks.large_zone.stages import Size
from benchmarks.large_zone.workload import Leader
from benchmarks.plan import Values
from benchmarks.run import say
from benchmarks.systems.oned import Oned
from benchmarks.systems.system import SERVERS
from lab.processes import cpu_seconds

TIMED_PART = 10
"""The last tenth of the VMs is timed."""

TURNS = 3

_FILLED_AT_ONCE = 1000


def run(checkouts: Sequence[Path], seed: Path, size: Size) -> list[Values]:
    """Return the median figures of each source tree. The first one fills the zone in ``seed``."""
    before = size.vms - size.vms // TIMED_PART
    with _zone(checkouts[0], seed, servers=1) as zone:
        leader = Leader(zone)
        workload.add_infrastructure(leader, size.hosts)
        first = leader.select(f"count(*) FROM {workload.VMS}")
        for vms in (*range(first + _FILLED_AT_ONCE, before, _FILLED_AT_ONCE), before):
            say(f"growing to {vms} VMs")
            stages.grow(zone, vms)
    turns = [[_measure(checkout, seed, size) for checkout in checkouts] for _ in range(TURNS)]
    return [
        {name: median(figures[name] for figures in runs) for name in runs[0]}
        for runs in zip(*turns, strict=True)
    ]


def _costs(zone: Oned) -> Values:
    """Return the running totals that show where the time of a step goes."""
    pids = zone.pids()
    leader = pids.pop(zone.leader())
    running_ns, waiting_ns, _ = map(int, Path(f"/proc/{leader}/schedstat").read_text().split())
    return {
        "the leader's CPU ms": 1000 * cpu_seconds([leader]),
        "ms that its event loop computes": running_ns / 1e6,
        "ms that its event loop waits for a core": waiting_ns / 1e6,
        "both followers' CPU ms": 1000 * cpu_seconds(list(pids.values())),
        "log entries": Leader(zone).select("max(log_index) FROM logdb"),
    }


def _measure(checkout: Path, seed: Path, size: Size) -> Values:
    say(f"measuring {checkout}")
    with tempfile.TemporaryDirectory(dir=seed.parent) as folder:
        # With that note, the server would take the copy for a restored zone.
        shutil.copytree(
            seed, copy := Path(folder) / "zone", ignore=shutil.ignore_patterns("*.home")
        )
        with _zone(checkout, copy, servers=SERVERS) as zone:
            figures = dict[str, float]()
            time.sleep(size.rest_seconds)  # until the new leader has heard from every host
            for name, step in (("created", stages.create), ("started", stages.start)):
                before = _costs(zone)
                figures[f"VMs {name} a second"] = step(zone, size.vms)["rate"]
                for cost, total in _costs(zone).items():
                    spent = total - before[cost]
                    figures[f"{cost} for each VM {name}"] = spent / (size.vms // TIMED_PART)
            time.sleep(size.rest_seconds)  # until each host has reported with its new VMs
            figures["the leader at rest, % of a core"] = stages.rest(zone, size.rest_seconds)["cpu"]
    return figures


@contextmanager
def _zone(checkout: Path, directory: Path, *, servers: int) -> Iterator[Oned]:
    os.environ["PYTHONPATH"] = str(checkout / "oned" / "src")
    zone = Oned()
    zone.directory = directory
    try:
        zone.up(servers)
        yield zone
    finally:
        zone.stop()
