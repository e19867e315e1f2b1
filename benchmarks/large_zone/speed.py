"""Compares how fast two source trees create and start VMs, and how busy their idle leaders are.

Each gets a copy of one zone, and runs alone. So the machine must be quiet.
"""

from __future__ import annotations

import os
import shutil
import tempfile
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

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

_FILLED_AT_ONCE = 1000


def run(checkouts: Sequence[Path], seed: Path, size: Size) -> list[Values]:
    """Return the figures of each source tree. The first fills the zone in ``seed``, or goes on."""
    before = size.vms - size.vms // TIMED_PART
    with _zone(checkouts[0], seed, servers=1) as zone:
        leader = Leader(zone)
        workload.add_infrastructure(leader, size.hosts)
        first = leader.select(f"count(*) FROM {workload.VMS}")
        for vms in (*range(first + _FILLED_AT_ONCE, before, _FILLED_AT_ONCE), before):
            say(f"growing to {vms} VMs")
            stages.grow(zone, vms)
    return [_measure(checkout, seed, size) for checkout in checkouts]


def _measure(checkout: Path, seed: Path, size: Size) -> Values:
    say(f"measuring {checkout}")
    with tempfile.TemporaryDirectory(dir=seed.parent) as folder:
        # With that note, the server would take the copy for a restored zone.
        shutil.copytree(
            seed, copy := Path(folder) / "zone", ignore=shutil.ignore_patterns("*.home")
        )
        with _zone(checkout, copy, servers=SERVERS) as zone:
            leader, figures = [zone.pids()[zone.leader()]], dict[str, float]()
            time.sleep(size.rest_seconds)  # until the new leader has heard from every host
            for name, step in (("created", stages.create), ("started", stages.start)):
                before = cpu_seconds(leader)
                figures[f"VMs {name} a second"] = step(zone, size.vms)["rate"]
                each = (cpu_seconds(leader) - before) / (size.vms // TIMED_PART)
                figures[f"the leader's CPU ms for each VM {name}"] = 1000 * each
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
