"""Loads a zone of an earlier commit and one of this code at the same time, on one CPU.

On a shared machine speed changes within seconds, and differs between CPUs: runs in turns then
differ by more than the code does. Here both sides have the same noise. Only ratios mean anything.
"""

import os
import tempfile
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from itertools import product
from pathlib import Path

from benchmarks import machine
from benchmarks.generator import Load
from benchmarks.measure import measure
from benchmarks.plan import QUICK, Values
from benchmarks.systems.oned import Oned
from lab import history

LOADS: dict[str, Callable[[Oned], Load]] = {
    "writes oned 1": lambda zone: zone.writes(zone.leader(), 1),
    "writes oned 64": lambda zone: zone.writes(zone.leader(), 64),
    "reads oned": lambda zone: next(iter(zone.reads(zone.leader(), 64).values())),
}


def run(earlier: Path, runs: int) -> tuple[Sequence[Values], Sequence[Values]]:
    """Return the calls per second of the earlier checkout, and of this one."""
    machine.pin(1)
    old: list[dict[str, float]] = [{} for _ in range(runs)]
    new: list[dict[str, float]] = [{} for _ in range(runs)]
    zones = Oned(), Oned()
    with ExitStack() as stack, ThreadPoolExecutor() as pool:
        for zone, checkout in zip(zones, (earlier, history.ROOT), strict=True):
            folder = stack.enter_context(tempfile.TemporaryDirectory(prefix="oned-benchmarks-"))
            os.environ["PYTHONPATH"] = str(checkout / "oned" / "src")
            stack.callback(zone.stop)
            zone.start(Path(folder))
        for (name, load), number in product(LOADS.items(), range(runs)):
            costs = [pool.submit(measure, zone, zone.leader(), load(zone), QUICK) for zone in zones]
            old[number][name], new[number][name] = (cost.result().outcome.rate for cost in costs)
    return old, new
