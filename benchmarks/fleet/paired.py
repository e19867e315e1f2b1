"""Compares the leaders' CPU time in two fleets: at rest at once, and for VMs' starts in turns."""

import os
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing, contextmanager
from pathlib import Path
from statistics import median

from benchmarks.fleet.hosts import Hosts
from benchmarks.fleet.workload import Fleet
from benchmarks.large_zone.workload import Leader, peak_mb
from benchmarks.run import say
from benchmarks.systems.oned import Oned
from benchmarks.tables import Table
from lab import history

TURNS, VMS = 7, 192
"""Each turn starts so many VMs."""
SETTLE_SECONDS = 4.0
"""A turn includes this time, in which the hosts report their new VMs and the leader compares."""


def measure(commit: str, *, hosts: int, vms_per_host: int, seconds: float) -> Table:
    with ExitStack() as stack:
        earlier = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="oned-earlier-")))
        history.extract(commit, earlier)
        zones, fleets = zip(
            *(
                stack.enter_context(_fleet(it, hosts, vms_per_host))
                for it in (earlier, history.ROOT)
            ),
            strict=True,
        )
        pids = [zone.pids()[zone.leader()] for zone in zones]
        say("measuring at rest")
        time.sleep(seconds)
        before = [*map(_cpu_seconds, pids)]
        time.sleep(2 * seconds)
        rest = [
            (_cpu_seconds(pid) - was) / 2 / seconds for pid, was in zip(pids, before, strict=True)
        ]
        memory = [*map(peak_mb, pids)]
        say("starting VMs")
        turns = [[*map(_start, zones, fleets, rest, strict=False)] for _ in range(TURNS)]
    table = Table(
        f"{hosts:,} hosts over SSH, with {hosts * vms_per_host:,} VMs",
        ("the leader", commit, "this code", "ratio"),
        f"Starts are medians of {TURNS} turns with {VMS} VMs, less the CPU time at rest.",
    )
    _add(table, "at rest, % of a core", [[100 * share for share in rest]])
    _add(table, "peak memory, MB", [memory])
    _add(table, "a VM's start, ms of CPU", [[ms for ms, _ in turn] for turn in turns])
    _add(table, "a VM's start, log entries", [[entries for _, entries in turn] for turn in turns])
    return table


def _add(table: Table, name: str, pairs: Sequence[Sequence[float]]) -> None:
    sides = (f"{median(side):.3g}" for side in zip(*pairs, strict=True))
    table.add(name, *sides, f"{median(new / old for old, new in pairs):.2f}")


@contextmanager
def _fleet(checkout: Path, hosts: int, vms_per_host: int) -> Iterator[tuple[Oned, Fleet]]:
    os.environ["PYTHONPATH"] = str(checkout / "oned" / "src")
    with ExitStack() as stack:
        folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="oned-benchmarks-"))
        stack.callback((zone := Oned()).stop)
        simulated = stack.enter_context(closing(Hosts(hosts, checkout)))
        zone.start(Path(folder))
        (fleet := Fleet(zone, simulated, vms_per_host)).fill()
        yield zone, fleet


def _start(zone: Oned, fleet: Fleet, rest: float) -> tuple[float, float]:
    """Start VMs, and return the leader's CPU milliseconds and the log entries for each."""
    pid, leader, last = zone.pids()[zone.leader()], Leader(zone), "max(log_index) FROM logdb"
    index, began, before = leader.select(last), time.monotonic(), _cpu_seconds(pid)
    fleet.start_vms(VMS)
    time.sleep(SETTLE_SECONDS)
    used = _cpu_seconds(pid) - before - rest * (time.monotonic() - began)
    return 1000 * used / VMS, (leader.select(last) - index) / VMS


def _cpu_seconds(pid: int) -> float:
    """Return a process's CPU time, more exactly than /proc gives it."""
    return time.clock_gettime(~pid << 3 | 2)
