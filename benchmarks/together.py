"""Loads a zone of an earlier commit and one of this code at the same time, on one CPU.

On a shared machine speed changes within seconds, and differs between CPUs: runs in turns then
differ by more than the code does. Here both sides have the same noise. Only ratios mean anything.
"""

import os
import tempfile
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import replace
from itertools import product
from pathlib import Path

from benchmarks import machine
from benchmarks.generator import Load
from benchmarks.measure import measure
from benchmarks.plan import QUICK, Values
from benchmarks.systems.oned import Oned
from lab import history


def _forwarded(zone: Oned) -> Load:
    return zone.writes(next(name for name in zone.listed() if name != zone.leader()), 64)


def _keyed(zone: Oned) -> Load:
    """Return writes that each have a new ``Idempotency-Key``."""
    load = zone.writes(zone.leader(), 64)
    header = b"\r\nIdempotency-Key: %b-%b\r\n" % (os.urandom(8).hex().encode(), load.serial)
    return replace(load, calls=tuple(call.replace(b"\r\n", header, 1) for call in load.calls))


LOADS: dict[str, Callable[[Oned], Load]] = {
    "writes oned 1": lambda zone: zone.writes(zone.leader(), 1),
    "writes oned 64": lambda zone: zone.writes(zone.leader(), 64),
    "writes oned 64, forwarded": _forwarded,
    "writes oned 64, keyed": _keyed,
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
